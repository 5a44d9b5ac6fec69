package batchlog

import "context"

// Search does a binary search for the first batch up to last for which match returns true. It returns last if no
// earlier batch matches. match should be true for all batches after the first matching one. Otherwise Search
// returns some matching batch whose predecessor does not match.
func Search(ctx context.Context, get func(context.Context, int64) (*Batch, error), last *Batch, match func(*Batch) (bool, error)) (*Batch, error) {
	found := last
	for low := int64(0); found.Number-low > 1; {
		middle := low + (found.Number-low+1)/2
		l, err := get(ctx, middle)
		if err != nil {
			return nil, err
		}
		ok, err := match(l)
		if err != nil {
			return nil, err
		}
		if ok {
			found = l
		} else {
			low = middle
		}
	}
	return found, nil
}

// BeforeUnfinishedPush returns the batch that precedes an unfinished push, or nil if no push is unfinished at batch
// last. A push is unfinished if it has added only chunks, because it is still running or was killed.
func BeforeUnfinishedPush(ctx context.Context, get func(context.Context, int64) (*Batch, error), last *Batch) (*Batch, error) {
	end := last.After.WithoutChunks()
	finished, err := Search(ctx, get, last, func(l *Batch) (bool, error) { return l.After.IsAtLeast(end), nil })
	if err != nil || finished.After.Chunk >= last.After.Chunk {
		return nil, err
	}
	return finished, nil
}

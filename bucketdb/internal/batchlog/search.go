package batchlog

import "context"

// Search returns the first batch up to last for which a condition holds, or last if it holds for
// none before. The condition should hold for all batches after the first one for which it does. If
// it does not, Search returns some batch for which it holds, and not for the one before.
func Search(ctx context.Context, get func(context.Context, int64) (*Batch, error), last *Batch, holds func(*Batch) (bool, error)) (*Batch, error) {
	found := last
	for low := int64(0); found.Number-low > 1; {
		middle := low + (found.Number-low+1)/2
		l, err := get(ctx, middle)
		if err != nil {
			return nil, err
		}
		ok, err := holds(l)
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

package batchlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// Head returns a batch that was the last in the log at some moment during the call, or nil if the log was empty. It
// returns damage.Err if it finds a gap in the batch numbers.
func (l *Log) Head(ctx context.Context) (*Batch, error) { return l.HeadFrom(ctx, 0) }

// HeadFrom is like Head, but starts its search at batch known, which the log must have reached.
func (l *Log) HeadFrom(ctx context.Context, known int64) (*Batch, error) {
	for isRetry := false; ; isRetry = true {
		n, head, err := l.findEnd(ctx, known)
		if err != nil && !errors.Is(err, damage.Err) && !errors.Is(err, objectstore.ErrNotFound) {
			return nil, err
		}
		// The search may have stopped at the deleted tombstones of the trim instead of the log's real end.
		trimmed, other := l.IsTrimmed(ctx, n+1, head)
		switch trim := l.CachedTrim(); {
		case other != nil:
			return nil, other
		case trimmed || trim.Covers(n):
			known = trim.UpTo + 1
		case isRetry && n == known && errors.Is(err, objectstore.ErrNotFound):
			return nil, l.EndsInTrimError()
		default:
			return head, err
		}
	}
}

// findEnd searches from batch known for a batch without a successor, and returns its number and the batch. With an
// error, it still returns the number at which the search stopped.
func (l *Log) findEnd(ctx context.Context, known int64) (int64, *Batch, error) {
	if known > 0 { // it mostly is the last, which takes one round trip to confirm
		var head *Batch
		var failed error
		isLast := l.isLastBeside(ctx, known, func() { head, failed = l.Get(ctx, known) })
		if isLast && failed == nil && head.Expired == nil {
			return known, head, nil
		}
	}
	for {
		n, err := l.headNumber(ctx, known)
		if err != nil {
			return n, nil, err
		}
		if err := l.checkNoGapAfter(ctx, n); err != nil || n == 0 {
			return n, nil, err
		}
		head, err := l.Get(ctx, n)
		if err != nil || head.Expired == nil {
			return n, head, err
		}
		// The batch is a tombstone, so a GC has since appended a batch with a new base, unless the tombstone is
		// forged.
		if more, err := l.Has(ctx, n+1); err != nil || !more {
			return n, nil, cmp.Or(err, damage.ObjectErrorf("%q in %s is a tombstone, but no batch after it names a base", Path(n), l.store))
		}
		known = n + 1
	}
}

// isLastBeside reports whether the log has no batch after number n, and meanwhile calls work. After an error it reports
// false, which leaves the error to the full search.
func (l *Log) isLastBeside(ctx context.Context, n int64, work func()) bool {
	var hasNext bool
	var listed int64
	var errNext, errList error
	var requests sync.WaitGroup
	requests.Go(func() { hasNext, errNext = l.Has(ctx, n+1) })
	requests.Go(func() { listed, errList = l.firstNumberAfter(ctx, n) })
	work()
	requests.Wait()
	return !hasNext && listed == 0 && errNext == nil && errList == nil
}

// IsStillHead reports whether an earlier result of Head is still the log's last batch, without downloading it. After an
// error it reports false.
func (l *Log) IsStillHead(ctx context.Context, b *Batch) bool {
	var isSame bool
	isLast := b.ETag != "" && l.isLastBeside(ctx, b.Number, func() {
		meta, err := objectstore.Head(ctx, l.store, Path(b.Number))
		isSame = err == nil && meta.ETag == b.ETag
	})
	return isLast && isSame // a GC turns a batch into a tombstone before it trims the next one
}

// checkNoGapAfter returns an error if batch n+1 is missing although the log has later batches.
func (l *Log) checkNoGapAfter(ctx context.Context, n int64) error {
	next, err := l.firstNumberAfter(ctx, n)
	if err != nil || next == 0 {
		return err
	}
	var restarts Restarts
	for restarts.Allow(n) {
		justWritten, err := l.Has(ctx, n+1)
		if err != nil || justWritten {
			return err
		}
		if next != n+1 {
			return damage.ObjectErrorf("%q in %s is missing, although %q is there: somebody deleted it", Path(n+1), l.store, Path(next))
		}
		next, err = l.firstNumberAfter(ctx, n)
		if err != nil || next == 0 {
			return err
		}
	}
	return restarts.GiveUpError(fmt.Errorf("%s lists %q, but does not find it", l.store, Path(next)))
}

// HeadWithHint is like Head, but starts its search at batch n, which the log probably has. If that batch is
// missing, it searches from the beginning.
func (l *Log) HeadWithHint(ctx context.Context, n int64) (*Batch, error) {
	head, err := l.HeadFrom(ctx, n)
	if n > 0 && errors.Is(err, objectstore.ErrNotFound) {
		return l.Head(ctx)
	}
	return head, err
}

// Has reports whether the log has a batch of that number.
func (l *Log) Has(ctx context.Context, n int64) (bool, error) {
	_, err := objectstore.Head(ctx, l.store, Path(n))
	if errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// maxBatches is more than any log can have. It ends a search that gets "found" for every number, as from a maintenance page.
const maxBatches = 1 << 40

// headNumber finds the number of the last batch by an exponential and then a binary search. It starts from known,
// which is an existing batch or zero.
func (l *Log) headNumber(ctx context.Context, known int64) (int64, error) {
	low, high := known, known+1
	for ; ; high += high - known {
		ok, err := l.Has(ctx, high)
		if err != nil {
			return 0, err
		}
		if !ok {
			break
		}
		if high-known >= maxBatches {
			return 0, fmt.Errorf("%s has an answer for every name; something other than the store may be answering", l.store)
		}
		low = high
	}
	for high-low > 1 {
		middle := low + (high-low)/2
		ok, err := l.Has(ctx, middle)
		if err != nil {
			return 0, err
		}
		if ok {
			low = middle
		} else {
			high = middle
		}
	}
	return low, nil
}

// firstNumberAfter lists the log and returns the first batch number greater than n, or zero.
func (l *Log) firstNumberAfter(ctx context.Context, n int64) (int64, error) {
	options := &objectstore.ListOptions{Prefix: Prefix, Offset: string(Path(n))}
	for meta, err := range l.store.List(ctx, options) {
		if err != nil {
			return 0, err
		}
		if number, ok := ParsePath(meta.Path); ok { // skip unrelated objects, such as desktop.ini
			return number, nil
		}
	}
	return 0, nil
}

// CheckNoGaps returns damage.Err if a batch strictly between after and before is missing and not covered by the
// trim. It lists the log.
func (l *Log) CheckNoGaps(ctx context.Context, after, before int64) error {
	n := after + 1
	if n >= before {
		return nil
	}
	for meta, err := range l.store.List(ctx, &objectstore.ListOptions{Prefix: Prefix, Offset: string(Path(after))}) {
		if err != nil {
			return err
		}
		if meta.Path != Path(n) {
			break
		}
		n++
	}
	return l.ProbeNoGaps(ctx, n-1, before) // check the rest with HEAD requests, since the listing may be stale
}

// ProbeNoGaps is like CheckNoGaps, but sends one HEAD request for each batch instead of listing the log.
func (l *Log) ProbeNoGaps(ctx context.Context, after, before int64) error {
	for n := after + 1; n < before; n++ {
		there, err := l.Has(ctx, n)
		if err != nil {
			return err
		}
		if there {
			continue
		}
		trimmed, err := l.IsTrimmed(ctx, n, nil)
		if trimmed {
			return l.CheckNoGaps(ctx, max(n, l.CachedTrim().UpTo), before)
		}
		return cmp.Or(err, damage.ObjectErrorf("the log has a gap: %q in %s is missing", Path(n), l.store))
	}
	return nil
}

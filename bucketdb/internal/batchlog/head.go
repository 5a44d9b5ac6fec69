package batchlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// Head returns a batch that was the last at some moment during the call, or nil if there was none.
// A gap that it meets is damage.Err.
func (l *Log) Head(ctx context.Context) (*Batch, error) { return l.HeadFrom(ctx, 0) }

// HeadFrom is Head when the log is known to have at least the given number of batches.
func (l *Log) HeadFrom(ctx context.Context, known int64) (*Batch, error) {
	for passed := false; ; passed = true {
		n, head, err := l.end(ctx, known)
		if err != nil && !errors.Is(err, damage.Err) && !errors.Is(err, objectstore.ErrNotFound) {
			return nil, err
		}
		// The search may have ended just before the trim, or in it.
		trimmed, other := l.IsTrimmed(ctx, n+1, head)
		switch trim := l.SeenTrim(); {
		case other != nil:
			return nil, other
		case trimmed || trim.Covers(n):
			known = trim.UpTo + 1
		case passed && n == known && errors.Is(err, objectstore.ErrNotFound):
			return nil, l.EndsInTrim()
		default:
			return head, err
		}
	}
}

// end returns a batch from known on that no other followed. With an error, it still says where it looked.
func (l *Log) end(ctx context.Context, known int64) (int64, *Batch, error) {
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
		// A base has been committed since, unless the tombstone is forged.
		if more, err := l.Has(ctx, n+1); err != nil || !more {
			return n, nil, cmp.Or(err, damage.Objectf("%q in %s is a tombstone, but no batch after it names a base", Path(n), l.store))
		}
		known = n + 1
	}
}

// checkNoGapAfter returns an error if the log has later batches, but not the one after n.
func (l *Log) checkNoGapAfter(ctx context.Context, n int64) error {
	next, err := l.after(ctx, n)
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
			return damage.Objectf("%q in %s is missing, although %q is there: somebody deleted it", Path(n+1), l.store, Path(next))
		}
		next, err = l.after(ctx, n)
		if err != nil || next == 0 {
			return err
		}
	}
	return restarts.GaveUp(fmt.Errorf("%s lists %q, but does not find it", l.store, Path(next)))
}

// HeadNear is Head for a log that probably has batch n.
func (l *Log) HeadNear(ctx context.Context, n int64) (*Batch, error) {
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

// headNumber finds the end of the log by doubling and halving the distance to a batch
// that is there, or to its beginning.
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

// after returns the first number in the log after n, or zero.
func (l *Log) after(ctx context.Context, n int64) (int64, error) {
	options := &objectstore.ListOptions{Prefix: Prefix, Offset: string(Path(n))}
	for meta, err := range l.store.List(ctx, options) {
		if err != nil {
			return 0, err
		}
		if number, ok := Number(meta.Path); ok { // or a stray object, such as desktop.ini
			return number, nil
		}
	}
	return 0, nil
}

// CheckBetween returns damage.Err if a batch between two numbers is missing, and not trimmed.
func (l *Log) CheckBetween(ctx context.Context, after, before int64) error {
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
	return l.ProbeBetween(ctx, n-1, before) // the listing may be stale
}

// ProbeBetween is CheckBetween by one HEAD for each batch.
func (l *Log) ProbeBetween(ctx context.Context, after, before int64) error {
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
			return l.CheckBetween(ctx, max(n, l.SeenTrim().UpTo), before)
		}
		return cmp.Or(err, damage.Objectf("the log has a gap: %q in %s is missing", Path(n), l.store))
	}
	return nil
}

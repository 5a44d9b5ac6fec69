package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// A poll looks for gaps among up to maxProbed batches one by one. More of them take a listing, which costs as
// much as a write. So that waits until there are minListed, or the log has paused.
const maxProbed, minListed = 8, 128

// rollbackCheck notices that a bucket has gone back under a live database, as when somebody restores it from an
// older copy. A create-only PUT succeeds even if the batch before it is gone (decision 0072).
type rollbackCheck struct {
	bucket  *bucket.Bucket
	lost    atomic.Pointer[error] // why writes are refused, or nil
	gapless atomic.Int64          // the batch up to which the poll has seen no gap
	polled  *batchlog.Batch       // the file's last one at the previous poll; only the poll uses it
}

// refusal returns why writes are refused, or nil.
func (c *rollbackCheck) refusal() error {
	lost := c.lost.Load()
	if lost == nil {
		return nil
	}
	return *lost
}

// poll checks the batch that was the last at the previous poll, and looks for gaps up to the present one.
// It allows writes again once the log is whole.
func (c *rollbackCheck) poll(ctx context.Context, last *batchlog.Batch) (err error) {
	lost, log := c.lost.Load(), c.bucket.Log
	from, to := c.gapless.Load(), batchlog.NumberOf(last)
	if c.polled != nil {
		err = log.Confirm(ctx, c.polled)
	}
	switch {
	case err != nil:
	case to-from <= maxProbed:
		err = log.ProbeBetween(ctx, from, to)
	case to-from >= minListed, last == c.polled, lost != nil:
		err = log.CheckBetween(ctx, from, to)
	default:
		to = from
	}
	if err == nil && last != nil && lost != nil {
		err = log.Confirm(ctx, last)
	}
	if err != nil {
		return c.noteLoss(err)
	}
	c.lost.CompareAndSwap(lost, nil) // unless a write has just found more
	c.gapless.Store(to)
	c.polled = last
	return nil
}

// confirm checks that the log has the batch that a write builds on, which may be nil. The bucket may have gone back
// just before that one was written, so it also checks the batch before, unless the poll has done that.
func (c *rollbackCheck) confirm(ctx context.Context, last *batchlog.Batch) error {
	if last == nil {
		return nil
	}
	b := c.bucket
	var before errgroup.Group
	if last.Number > max(1, c.gapless.Load()) {
		before.Go(func() error {
			return b.Retry(ctx, func() error { return b.Log.ProbeBetween(ctx, last.Number-2, last.Number) })
		})
	}
	errLast := b.Retry(ctx, func() error { return b.Log.Confirm(ctx, last) })
	errBefore := c.noteLoss(before.Wait())
	return cmp.Or(c.noteLoss(errLast), errBefore)
}

// confirmDuring is confirm while fn runs, which saves a round trip.
func (c *rollbackCheck) confirmDuring(ctx context.Context, last *batchlog.Batch, fn func()) error {
	confirmed := make(chan error, 1)
	go func() { confirmed <- c.confirm(ctx, last) }()
	fn()
	return <-confirmed
}

// noteLoss refuses writes from now on if an error says that a batch is gone. It returns what to tell.
func (c *rollbackCheck) noteLoss(err error) error {
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		err = damage.Errorf("%s was emptied, or restored from an older copy: %s", c.bucket.Store, err.Error())
		c.lost.Store(&err)
	}
	return err
}

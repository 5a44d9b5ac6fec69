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

// A poll checks up to maxProbedBatches new batches for gaps with one request each. More batches need a listing,
// which costs as much as a write. So the poll defers that listing until there are minListedBatches, or the log has
// paused.
const maxProbedBatches, minListedBatches = 8, 128

// rollbackDetector detects that the bucket of a live database was rolled back, as when somebody restores it from an
// older copy. This needs its own check, because a create-only PUT succeeds even if the previous batch is gone
// (docs/design/decisions/bucket-log.md).
type rollbackDetector struct {
	bucket      *bucket.Bucket
	rollbackErr atomic.Pointer[error] // the detected rollback, for which writes are refused, or nil
	gaplessUpTo atomic.Int64          // the poll has found no gap in the log up to this batch
	lastPolled  *batchlog.Batch       // the file's last batch at the previous poll; used only by the poll
}

// errIfRolledBack returns the error with which writes are refused after a rollback was detected, or nil.
func (c *rollbackDetector) errIfRolledBack() error {
	lost := c.rollbackErr.Load()
	if lost == nil {
		return nil
	}
	return *lost
}

// poll checks that the log still has the batch that was the last at the previous poll, and has no gap from there to
// batch last. It allows writes again once the log is complete.
func (c *rollbackDetector) poll(ctx context.Context, last *batchlog.Batch) (err error) {
	lost, log := c.rollbackErr.Load(), c.bucket.Log
	from, to := c.gaplessUpTo.Load(), batchlog.NumberOf(last)
	if c.lastPolled != nil {
		err = log.ConfirmStillStored(ctx, c.lastPolled)
	}
	switch {
	case err != nil:
	case to-from <= maxProbedBatches:
		err = log.ProbeNoGaps(ctx, from, to)
	case to-from >= minListedBatches, last == c.lastPolled, lost != nil:
		err = log.CheckNoGaps(ctx, from, to)
	default:
		to = from
	}
	if err == nil && last != nil && lost != nil {
		err = log.ConfirmStillStored(ctx, last)
	}
	if err != nil {
		return c.recordRollback(err)
	}
	c.rollbackErr.CompareAndSwap(lost, nil) // unless a write has just detected a new loss
	c.gaplessUpTo.Store(to)
	c.lastPolled = last
	return nil
}

// checkBatchStillInLog checks that the log still has last, the batch that a write builds on, which may be nil. The
// bucket may have been rolled back just before last was written, so confirm also checks the preceding batch, unless
// the poll has done so.
func (c *rollbackDetector) checkBatchStillInLog(ctx context.Context, last *batchlog.Batch) error {
	if last == nil {
		return nil
	}
	b := c.bucket
	var before errgroup.Group
	if last.Number > max(1, c.gaplessUpTo.Load()) {
		before.Go(func() error {
			return b.Retry(ctx, func() error { return b.Log.ProbeNoGaps(ctx, last.Number-2, last.Number) })
		})
	}
	errLast := b.Retry(ctx, func() error { return b.Log.ConfirmStillStored(ctx, last) })
	errBefore := c.recordRollback(before.Wait())
	return cmp.Or(c.recordRollback(errLast), errBefore)
}

// checkBatchConcurrently runs confirm concurrently with fn, which saves a round trip, and returns confirm's result.
func (c *rollbackDetector) checkBatchConcurrently(ctx context.Context, last *batchlog.Batch, fn func()) error {
	confirmed := make(chan error, 1)
	go func() { confirmed <- c.checkBatchStillInLog(ctx, last) }()
	fn()
	return <-confirmed
}

// recordRollback makes all further writes fail if err means that a batch is gone. It returns the error to report.
func (c *rollbackDetector) recordRollback(err error) error {
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		err = damage.Errorf("%s was emptied, or restored from an older copy, so open it again: %s", c.bucket.Store, err.Error())
		c.rollbackErr.Store(&err)
	}
	return err
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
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
		err = damage.Errorf("%s was emptied, or restored from an older copy: %s", c.bucket.Store, err.Error())
		c.rollbackErr.Store(&err)
	}
	return err
}

// # The problem
//
// During a deployment two machines run with the same state, and a retention policy lets each forget by itself. If
// one machine pushes its forget, the other's next commit diverges from the log, although only one of them has
// written.
//
// # Invariants
//
//   - The head records how many machines are running with the state that it ends in. A machine with a policy
//     appends an empty batch when it starts, and when it stops. A commit leaves all other machines behind, so its
//     batch counts one machine.
//   - A machine pushes forgets without a commit only if no other machine is counted. Otherwise the forgets are
//     pushed with its next commit.
//
// A machine that is killed remains counted until the next commit. That only delays forgets.

// machineRegistration tracks, for the pushes of one [Replicate], which other machines are running on the same bucket.
// Other pushes use a nil *machineRegistration.
type machineRegistration struct {
	now func() time.Time
	// hasRetentionPolicy is true if the file has a retention policy. isStopping is true once the service has ended.
	hasRetentionPolicy, isStopping bool
	// registeredAt is the end position of the batches whose machine count includes this machine, or nil.
	registeredAt *replica.Position

	leaseBatchNumber int64     // number of the last batch that was found to be a lease
	leaseSeenAt      time.Time // when that lease was first seen
}

// otherMachines returns how many machines the head counts as running, not including this one.
func (p *machineRegistration) otherMachines(head *batchlog.Batch) int {
	if p.registeredAt != nil && *p.registeredAt == head.After {
		return max(0, head.MachineCount()-1)
	}
	return head.MachineCount()
}

// shouldSkipPush reports whether the file and the log differ only by forgets that should not be pushed now, or that
// only the log has.
func (p *machineRegistration) shouldSkipPush(r *bucketComparison) bool {
	switch {
	case p == nil, r.log.Head() == nil, r.Local.Transaction != r.LogEnd.Transaction:
		return false
	case r.Order == lineage.Behind:
		return r.NeedsReload || r.Local.Forgets != r.LogEnd.Forgets
	}
	return p.hasRetentionPolicy && r.Local.Payload == r.LogEnd.Payload && r.Local.Forgets != r.LogEnd.Forgets && p.otherMachines(r.log.Head()) > 0
}

// errLeaseHeldElsewhere makes a push fail temporarily, while another machine holds a lease.
var errLeaseHeldElsewhere = errors.New("another machine is about to add its commits")

// checkNotLeased returns errLeaseHeldElsewhere while the head is an unexpired lease. Without this check, a machine
// that replays could never get its commits in while another machine pushes constantly.
func (p *machineRegistration) checkNotLeased(head *batchlog.Batch) error {
	if p == nil || p.isStopping || head == nil || head.LeaseTerm() == 0 {
		return nil
	}
	if p.leaseBatchNumber != head.Number {
		p.leaseBatchNumber, p.leaseSeenAt = head.Number, p.now()
	}
	if p.now().Sub(p.leaseSeenAt).Abs() < head.LeaseTerm() {
		return errLeaseHeldElsewhere
	}
	return nil
}

// register adds this machine to the log's count of running machines. It returns ErrBehind if the log has advanced
// since the file was made ready.
func (p *machineRegistration) register(ctx context.Context, db database, log *bucket.Writer) error {
	return retryOnRace(log.HeadHint, func() error {
		r, err := compareWithBucket(ctx, db, log.Bucket)
		switch {
		case err != nil, r.log.Head() == nil:
			return err
		case r.Order == lineage.Behind:
			return behindError(log.Store.String(), r.Local, r.LogEnd)
		}
		log.Last = r.log.Head()
		return p.appendMachineCount(ctx, log, p.otherMachines(log.Last)+1)
	})
}

// deregister removes this machine from the log's count of running machines, if it is counted.
func (p *machineRegistration) deregister(ctx context.Context, log *bucket.Writer) error {
	return retryOnRace(log.HeadHint, func() (err error) {
		log.Last, err = log.Head(ctx)
		if err != nil || log.Last == nil || p.otherMachines(log.Last) == log.Last.MachineCount() {
			return err
		}
		return p.appendMachineCount(ctx, log, p.otherMachines(log.Last))
	})
}

// appendMachineCount appends an empty batch that records the number of running machines.
func (p *machineRegistration) appendMachineCount(ctx context.Context, log *bucket.Writer, machines int) error {
	b := log.Next()
	b.SetMachineCount(machines)
	err := log.Append(ctx, b)
	if err == nil {
		p.registeredAt = &b.After
	}
	return err
}

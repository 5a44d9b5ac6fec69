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

// A poll looks for gaps among up to maxProbed batches one by one. More of them take a listing, which costs as
// much as a write. So that waits until there are minListed, or the log has paused.
const maxProbed, minListed = 8, 128

// rollbackCheck notices that a bucket has gone back under a live database, as when somebody restores it from an
// older copy. A create-only PUT succeeds even if the batch before it is gone (docs/design/decisions/bucket-log.md).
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

// # The problem
//
// During a deployment two machines run with the same state, and a policy lets each forget by itself.
// If one pushes that, the other's next commit no longer follows the log, although only one has written.
//
// # Invariants
//
//   - The head says how many machines run with the state that it ends in. A machine with a policy writes an
//     empty batch when it arrives, and when it leaves. A commit leaves all others behind, and so says one.
//   - A machine pushes forgets without a commit only if no other is counted. Otherwise they go with its next commit.
//
// A machine that is killed stays counted until the next commit. That only delays forgets.

// presence is what the pushes of one [Replicate] know of other machines. A nil one is that of any other push.
type presence struct {
	now func() time.Time
	// expires says that the file has a policy, and stopping that the service has ended.
	expires, stopping bool
	// counted is the position of the batches that count this machine, or nil.
	counted *replica.Position

	lease  int64     // the number of the last batch that was found to be a lease
	waited time.Time // when that was
}

// others returns how many other machines a head counts.
func (p *presence) others(head *batchlog.Batch) int {
	if p.counted != nil && *p.counted == head.After {
		return max(0, head.Present()-1)
	}
	return head.Present()
}

// withholds reports whether a push has nothing to do, since only forgets set the file and the log apart.
func (p *presence) withholds(r *relation) bool {
	switch {
	case p == nil, r.log.Head() == nil, r.Local.Transaction != r.End.Transaction:
		return false
	case r.Order == lineage.Behind:
		return r.Reload || r.Local.Forgets != r.End.Forgets
	}
	return p.expires && r.Local.Payload == r.End.Payload && r.Local.Forgets != r.End.Forgets && p.others(r.log.Head()) > 0
}

// errLeased fails a push for now.
var errLeased = errors.New("another machine is about to add its commits")

// yield returns errLeased while the head asks writers to wait. Otherwise a machine that replays could
// never get its commits in beside a busy one.
func (p *presence) yield(head *batchlog.Batch) error {
	if p == nil || p.stopping || head == nil || head.Lease() == 0 {
		return nil
	}
	if p.lease != head.Number {
		p.lease, p.waited = head.Number, p.now()
	}
	if p.now().Sub(p.waited).Abs() < head.Lease() {
		return errLeased
	}
	return nil
}

// arrive counts this machine in. It returns ErrBehind if the log has gone on since the file was made ready.
func (p *presence) arrive(ctx context.Context, db database, log *bucket.Writer) error {
	return untilAlone(log.Known, func() error {
		r, err := relate(ctx, db, log.Bucket)
		switch {
		case err != nil, r.log.Head() == nil:
			return err
		case r.Order == lineage.Behind:
			return behind(log.Store.String(), r.Local, r.End)
		}
		log.Last = r.log.Head()
		return p.count(ctx, log, p.others(log.Last)+1)
	})
}

// leave counts this machine out, if it is counted.
func (p *presence) leave(ctx context.Context, log *bucket.Writer) error {
	return untilAlone(log.Known, func() (err error) {
		log.Last, err = log.Head(ctx)
		if err != nil || log.Last == nil || p.others(log.Last) == log.Last.Present() {
			return err
		}
		return p.count(ctx, log, p.others(log.Last))
	})
}

func (p *presence) count(ctx context.Context, log *bucket.Writer, machines int) error {
	b := log.Next()
	b.SetPresent(machines)
	err := log.Append(ctx, b)
	if err == nil {
		p.counted = &b.After
	}
	return err
}

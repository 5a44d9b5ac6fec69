package bucketdb

import (
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
)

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

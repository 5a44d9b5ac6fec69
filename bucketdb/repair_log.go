package bucketdb

import (
	"context"
	"errors"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// mendLog lets a state stand for a log that cannot be replayed: the file's if that has all commits,
// or else the best that the check has found. That one is also preferred to a file that has forgotten
// more than the log, since a repair is to repeat no forget.
func (r *repairer) mendLog(ctx context.Context) error {
	c := r.check
	// Only the check's own state says how a log ends whose last readable batch lies before a snapshot.
	afterHead := c.Head == nil && c.LastNumber > 0 || c.Head != nil && c.Head.Number < min(c.LastNumber, c.State.Number())
	fromFile := r.db != nil
	if fromFile {
		at, err := r.db.Position(ctx)
		if err != nil {
			return err
		}
		fromFile = !c.Gapless || at.Forgets <= c.State.Position.Forgets
		r.done.Forgot = !c.Gapless && c.Head != nil && at.Forgets > c.Head.After.Forgets
	}
	if fromFile && !(afterHead && c.Gapless) {
		err := r.rebase(ctx)
		if !errors.Is(err, ErrBehind) || !c.Gapless {
			return err
		}
	}
	return r.withBestState(ctx, func(best database) error {
		if afterHead {
			if err := r.endWith(ctx, best); err != nil {
				return err
			}
		}
		if afterHead && fromFile {
			if err := r.rebase(ctx); !errors.Is(err, ErrBehind) {
				return err
			}
		}
		given := r.db
		defer func() { r.db = given }()
		r.db = best
		return r.rebase(ctx, given)
	})
}

// withBestState calls fn with a temporary partial file that has the state of the check.
func (r *repairer) withBestState(ctx context.Context, fn func(database) error) error {
	dir, err := os.MkdirTemp("", "stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p := newPuller(nil, (*PullOptions)(nil).normalize())
	p.keep, p.partial = KeepRead, true
	err = p.makeFile(replicaIn(dir), p.keysOf(r.log.Store), func(string) error {
		if err := p.setKeep(ctx); err != nil || r.check.State.Position == p.local {
			return err
		}
		return p.takeState(ctx, r.check.State.State, nil)
	})
	if err != nil {
		return err
	}
	return withContent(ctx, r.log.Store, replicaIn(dir), func(db *stardust.DB) error { return fn(rowsOfFile(db)) })
}

// endWith has the next batch go on from the state of a file.
func (r *repairer) endWith(ctx context.Context, file database) error {
	log, err := lineage.AsLog(ctx, file)
	if err != nil {
		return err
	}
	end := r.log.Next()
	end.Number-- // it stands for the last batch that can be read
	end.After, end.Tip = log.Head().After, log.Head().Tip
	r.log.Last = &batchlog.Batch{Batch: end}
	return nil
}

// passBrokenEnd appends an empty batch after the last objects of the log, if those are damaged or
// tombstones. Their numbers stay taken, and the base that follows stands for them.
func (r *repairer) passBrokenEnd(ctx context.Context) error {
	c, next := r.check, r.log.Next()
	if next.Number > c.LastNumber {
		return nil
	}
	last, err := r.log.Log.Get(ctx, c.LastNumber)
	switch {
	case errors.Is(err, ErrDamaged), errors.Is(err, bucketformat.ErrNewer):
		next.Previous = digest.Of(nil) // no reader compares it with the tombstone of a lost batch
	case err != nil:
		return err
	case !next.Before.Reaches(last.After.WithoutChunks()):
		return damage.Errorf("%s had revision %d, and no snapshot of that is left; push a complete file to another place", r.log.Store, last.After.Transaction)
	default:
		next.Previous = last.Sum
	}
	next.Number, next.Expiring = c.LastNumber+1, true
	// A lost batch may have moved the horizon, and its GC may still be deleting what lies before that.
	next.Horizon = max(next.Horizon, next.Time.UnixMilli())
	r.done.Unread = max(0, c.LastNumber-c.State.Number())
	return r.append(ctx, next)
}

// foreignBatches returns the batches before the head that the file is known not to have had, ascending. One
// writer can refill a log that went back, while another's batch lands beyond. If the file's state stood for
// those batches, their writer would take it, and drop its own commits.
func (r *repairer) foreignBatches(ctx context.Context) (foreign []int64, _ error) {
	head := r.check.Head
	if head == nil {
		return nil, nil
	}
	for l, err := range r.log.Log.Scan(ctx, head.Base.Number+1, head.Number-1) {
		if errors.Is(err, ErrDamaged) || batchlog.IsExpired(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if l.After.Forgets != r.goal.Forgets {
			continue // the file may have forgotten the proof
		}
		had, err := lineage.HadTip(ctx, r.db, r.goal, l)
		if err != nil {
			return nil, err
		}
		if !had {
			foreign = append(foreign, l.Number)
		}
	}
	return foreign, nil
}

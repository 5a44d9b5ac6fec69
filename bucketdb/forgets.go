package bucketdb

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/objectstore"
)

// Forget describes a batch of a bucket's log that forgot history. Forgets that were pushed together appear as one.
type Forget struct {
	Batch int64 `json:"batch"`
	// Time is when the batch was written, by its writer's clock. Revision is the latest revision after the batch.
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
	// Purge is true if the forget removed paths from all revisions.
	Purge bool `json:"purge,omitempty"`
	// Whole is true if the forget was pushed as a whole new state, so that no details are known.
	Whole bool `json:"whole,omitempty"`
	// Ranges has the first and the last revision of each forgotten range in which this forget removed something.
	Ranges [][2]int64 `json:"ranges,omitempty"`
	// Payloads is the number of file contents that the forget removed.
	Payloads int `json:"payloads"`
}

func newForget(l *batchlog.Batch) Forget {
	removal := l.Rows.Removal
	f := Forget{Batch: l.Number, Time: l.Time, Revision: l.After.Transaction, Whole: removal == nil || removal.DeletesAllTransactions}
	if removal != nil {
		f.Purge, f.Ranges, f.Payloads = removal.Purge, removal.Ranges(), len(removal.Payloads)
	}
	return f
}

// Forgets returns the forgets in a store that no [GC] has made final, oldest first. If last is positive, it returns
// at most that many of the newest. It reads a few batches for each forget, writes nothing, and may run concurrently
// with anything else. It returns ErrNoDatabase and ErrDamaged.
func Forgets(ctx context.Context, store objectstore.Store, last int) (list []Forget, err error) {
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return nil, err
	}
	l, err := b.Log.Head(ctx)
	for err == nil && l != nil && l.Expired == nil && l.After.Forgets > 0 && (last <= 0 || len(list) < last) {
		count := l.After.Forgets
		l, err = batchlog.Search(ctx, b.Log.GetRequired, l, func(l *batchlog.Batch) (bool, error) { return l.After.Forgets >= count, nil })
		if err != nil || l.Expired != nil || l.Number == 1 { // the first batch had no history to remove
			break
		}
		if l.ForgetsHistory() {
			list = append(list, newForget(l))
		}
		l, err = b.Log.GetRequired(ctx, l.Number-1)
	}
	slices.Reverse(list)
	return list, err
}

// UndoPoints returns the last revision before each forget that [GC] has not freed yet, ascending. A [Clone] with
// such a revision as At has the database as it was before that forget. The clone can then resolve a forgotten point
// in time to its revision.
//
// It returns ErrNoDatabase and ErrDamaged.
func UndoPoints(ctx context.Context, store objectstore.Store) (revisions []int64, err error) {
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return nil, withReadErrorHint(err)
	}
	err = b.RetryOnGCRace(func() error {
		revisions = nil
		head, err := b.Head(ctx)
		if err != nil || head == nil {
			return err
		}
		for l, err := range b.Log.Range(ctx, head.Base.Number+1, head.Number) {
			if err != nil {
				return err
			}
			if l.Before.Forgets != l.After.Forgets && l.Before.Transaction > 0 {
				revisions = append(revisions, l.Before.Transaction)
			}
		}
		return nil
	})
	return slices.Compact(revisions), withReadErrorHint(err)
}

package bucketdb

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/objectstore"
)

// UndoPoints returns the last revision before each forget that [GC] has not freed yet, ascending. A
// [Clone] with such a revision as At has the database as it was before that forget, and so can tell
// which revision a forgotten time stands for.
//
// It returns ErrNoDatabase and ErrDamaged.
func UndoPoints(ctx context.Context, store objectstore.Store) (revisions []int64, err error) {
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return nil, adviseReader(err)
	}
	err = b.BesideGC(func() error {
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
	return slices.Compact(revisions), adviseReader(err)
}

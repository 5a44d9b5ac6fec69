package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Annotation returns the note with a name that a revision shows. Its Value is nil if there is none.
func (d *DB) Annotation(ctx context.Context, name string, revision int64) (catalog.AttributeRow, error) {
	return ask(ctx, d, func(v *catalog.View) (catalog.AttributeRow, error) { return v.At(revision).Annotation(name) })
}

// CommitStamp makes a commit with nothing but the [commit.ReplayMetadata] of a context, and returns its revision.
func (d *DB) CommitStamp(ctx context.Context) (revision int64, err error) {
	err = d.queued(ctx, func(ctx context.Context, q *commit.Queue) (err error) {
		revision, err = q.Commit(ctx, commit.Write{Plan: func(*commit.Plan) error { return nil }})
		return err
	})
	return revision, err
}

// DescribeReplay tells the run that ctx carries, if there is one, about the run that it replays: see
// [commit.Run.RecordReplay], [commit.Run.SetAddOnlyDestinations] and [commit.Run.RecordExclusions].
func (d *DB) DescribeReplay(ctx context.Context, original *tree.RunInfo, addOnly func(path string) bool) {
	run := d.parts.Queue.RunOf(ctx)
	if run != nil {
		run.RecordReplay(original)
		run.SetAddOnlyDestinations(addOnly)
		run.RecordExclusions(original.Excluded)
	}
}

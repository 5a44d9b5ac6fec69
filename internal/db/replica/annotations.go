package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/commit"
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

// SetAddOnlyDestinations is [commit.Run.SetAddOnlyDestinations] for the run that ctx carries, if there is one.
func (d *DB) SetAddOnlyDestinations(ctx context.Context, destinations func(path string) bool) {
	run := d.parts.Queue.RunOf(ctx)
	if run != nil {
		run.SetAddOnlyDestinations(destinations)
	}
}

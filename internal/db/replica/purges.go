package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// PendingWipe returns the purge whose bytes may still be in the file, or the zero value.
func (d *DB) PendingWipe(ctx context.Context) (catalog.PendingWipe, error) {
	return ask(ctx, d, (*catalog.View).PendingWipe)
}

// IsWipeDue reports whether the file may have bytes of a purge that does not defer its wipe.
func (d *DB) IsWipeDue(ctx context.Context) (bool, error) {
	return ask(ctx, d, func(v *catalog.View) (bool, error) {
		pending, err := v.PendingWipe()
		if err != nil || pending.Revision == 0 {
			return false, err
		}
		dueUpTo, _, err := tree.DeferredWipe(v)
		return pending.LastWiped < dueUpTo || dueUpTo == pending.Revision, err
	})
}

// PurgedSince returns the paths of the purges after a revision.
func (d *DB) PurgedSince(ctx context.Context, revision int64) (*tree.PurgedPaths, error) {
	return ask(ctx, d, func(v *catalog.View) (*tree.PurgedPaths, error) { return tree.PurgedSince(v, revision) })
}

// Imports tells which moves may be only inferred.
func (d *DB) Imports(ctx context.Context) (tree.Imports, error) {
	return ask(ctx, d, func(v *catalog.View) (tree.Imports, error) {
		runs, err := tree.RunRows(v)
		if err != nil {
			return nil, err
		}
		return tree.FindImports(v, runs)
	})
}

// FindPurge returns what Purge would take.
func (d *DB) FindPurge(ctx context.Context, of *tree.Selection) (*tree.Purge, error) {
	return ask(ctx, d, func(v *catalog.View) (*tree.Purge, error) {
		p, err := tree.FindPurge(v, of, nil)
		if tree.ReasonOf(err) == tree.Missing {
			return &tree.Purge{Entities: make(map[int64]bool), Cut: make(map[catalog.VersionID]bool)}, nil
		}
		return p, err
	})
}

// Purge purges a selection, which need not match anything.
func (d *DB) Purge(ctx context.Context, of *tree.Selection) error {
	return d.queued(ctx, func(ctx context.Context, _ *commit.Queue) error { return d.parts.Purge(ctx, of) })
}

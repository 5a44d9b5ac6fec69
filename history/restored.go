package history

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// restoring returns the context for edits that restore some paths to a revision. If a path was complete at that
// revision, the edits end the warning about an unfinished run at or beneath it.
func restoring(ctx context.Context, db *stardust.DB, revision int64, paths []string) (context.Context, error) {
	now, err := db.Snapshot()
	if err != nil {
		return ctx, err
	}
	runs, err := db.UnfinishedRuns(now.Revision())
	if err != nil {
		return ctx, err
	}
	for _, run := range runs {
		if slices.ContainsFunc(paths, func(top string) bool { return isWithin(run.Destination, top) }) {
			paths = append(paths, run.Destination)
		}
	}
	var restored []string
	for _, path := range paths {
		whole, err := isWhole(db, revision, path)
		if err != nil {
			return ctx, err
		}
		if whole {
			restored = append(restored, cmp.Or(absolute(path), "/"))
		}
	}
	slices.Sort(restored)
	return tree.WithRestored(ctx, slices.Compact(restored)), nil
}

// undoing returns such a context for the undo of the run of a revision. before is the last kept revision before that run.
// It leaves out destinations that are undone only in part, and those that another run has written to since.
func undoing(ctx context.Context, db *stardust.DB, before, revision int64, o *UndoOptions) (context.Context, error) {
	named, err := transaction(db, revision)
	undone := named.Run()
	if err != nil || !o.Run || undone == nil {
		return ctx, err
	}
	paths := slices.DeleteFunc(undone.Destinations, func(path string) bool { return !isWithin(path, o.Scope.Path+"/"+o.Path) })
	for t, err := range db.Transactions(before + 1) {
		if err != nil {
			return ctx, err
		}
		run := t.Run()
		if run == nil || run.ID == undone.ID {
			continue
		}
		for _, other := range run.Destinations {
			paths = slices.DeleteFunc(paths, func(path string) bool { return isWithin(other, path) || isWithin(path, other) })
		}
	}
	return restoring(ctx, db, before, paths)
}

func isWithin(path, top string) bool {
	_, within := Scope{Path: top}.beneath(absolute(path))
	return within
}

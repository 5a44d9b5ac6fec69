package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
)

// Previous returns the last readable revision that has a path as it was before its latest change.
// For a file that is the last one with other content, or the last one with the file if it is gone. For
// a directory it is the last one before the run that last changed something in it, and not in the
// middle of another run.
//
// It also returns the path to read at that revision. That is another one if the file has not changed
// since it was moved.
//
// It returns StatusNotFound if the history has no such revision, and the errors of reading a tree.
// It is safe for concurrent use.
func Previous(ctx context.Context, db *stardust.DB, path string) (revision int64, then string, err error) {
	err = db.ReadHistory(ctx, func() (err error) {
		revision, then, err = previous(ctx, db, path)
		return err
	})
	return revision, then, err
}

func previous(ctx context.Context, db *stardust.DB, path string) (revision int64, then string, err error) {
	now, err := db.Tree().WithContext(ctx).Resolve(path)
	then = path
	switch {
	case err == nil && now.Kind == stardust.KindDirectory:
		revision, err = beforeLastRun(ctx, db, path)
	case err == nil || errors.Is(err, stardust.StatusNotFound):
		revision, err = lastOtherVersion(ctx, db, path, &now)
	}
	if err == nil && revision == 0 && now.Kind == stardust.KindFile {
		revision, then, err = beforeMove(ctx, db, path, &now)
	}
	if err == nil && revision == 0 {
		err = &stardust.Error{Status: stardust.StatusNotFound, Message: fmt.Sprintf("the history has no earlier version of %q", "/"+trimmed(path))}
	}
	return revision, then, err
}

// beforeMove is lastOtherVersion among the versions that a file had under its earlier paths.
func beforeMove(ctx context.Context, db *stardust.DB, path string, now *stardust.Record) (revision int64, then string, err error) {
	versions, err := Versions(ctx, db, path, Scope{})
	if err != nil {
		return 0, "", err
	}
	for _, v := range slices.Backward(versions) {
		if v.Kind != stardust.KindFile || v.Digest == now.Digest {
			continue
		}
		first, err := db.KeptFrom(v.Since)
		if err != nil {
			return 0, "", err
		}
		if v.Until == 0 || first.Revision() < v.Until {
			return first.Revision(), trimmed(v.Path), nil
		}
	}
	return 0, "", nil
}

func trimmed(path string) string {
	if whole := absolute(path); whole != "" {
		return whole[1:]
	}
	return ""
}

// lastOtherVersion returns the last readable revision at which a path had something else than now, or zero.
func lastOtherVersion(ctx context.Context, db *stardust.DB, path string, now *stardust.Record) (int64, error) {
	past, err := db.Tree().WithContext(ctx).PathHistory(0, trimmed(path))
	if err != nil {
		return 0, err
	}
	for _, v := range slices.Backward(past.Versions()) {
		if v.Until == 0 || v.Record.Kind == now.Kind && v.Record.Digest == now.Digest {
			continue
		}
		last, err := db.KeptBefore(v.Until)
		if err != nil {
			return 0, err
		}
		if last.Revision() >= v.Since {
			return last.Revision(), nil
		}
	}
	return 0, nil
}

// beforeLastRun returns the last readable revision before the latest run that changed a directory, or zero.
func beforeLastRun(ctx context.Context, db *stardust.DB, path string) (int64, error) {
	latest, err := db.Snapshot()
	if err != nil {
		return 0, err
	}
	var first int64 // the earliest commit that is to be taken back
	var lastRun *stardust.Run
	for c, err := range Commits(ctx, db, latest.Revision()+1, &ChangesOptions{Scope: Scope{Path: path}, Limit: 1}) {
		if err != nil {
			return 0, err
		}
		run := c.Transaction.Run()
		switch {
		case c.Changes.Total == 0:
			continue
		case first == 0:
			lastRun = run
		case run != nil && lastRun != nil && run.ID == lastRun.ID:
		default:
			before, err := db.KeptBefore(first)
			if err != nil {
				return 0, err
			}
			if whole, err := isWhole(db, before.Revision(), path); whole || err != nil {
				return before.Revision(), err
			}
			lastRun = run // it was cut short, so it goes too
		}
		first = c.Transaction.ID
	}
	return 0, nil
}

// isWhole reports whether a revision has no unfinished run into, above or beneath a path.
func isWhole(db *stardust.DB, revision int64, path string) (bool, error) {
	runs, err := db.UnfinishedRuns(revision)
	return !slices.ContainsFunc(runs, func(run stardust.UnfinishedRun) bool {
		_, beneath := Scope{Path: path}.beneath(absolute(run.Destination))
		_, above := Scope{Path: run.Destination}.beneath(absolute(path))
		return beneath || above
	}), err
}

package core

import (
	"fmt"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// WithNamedRevision returns a copy of v that says whether the user has named its revision, by a number or a tag. The
// latest revision, or that of some time, may lie in the middle of an import without the user knowing.
func (v Tree) WithNamedRevision(isNamed bool) Tree {
	v.isNamed = isNamed
	return v
}

// CheckFinished refuses, with CodeUnfinishedRun, to copy an absolute path that has changes of an unfinished run, unless
// the user has named the revision. With deletes, it is enough that the run was to reach the path, since a local file that
// it has not reached may have no other copy. v must be at a fixed revision.
func (v Tree) CheckFinished(path string, deletes bool) (refusal error) {
	if v.isNamed {
		return nil
	}
	_ = v.db.View(v.Context(), v.revision, true, func(view *catalog.View) error { // the copy itself reports any damage
		runs, err := tree.UnfinishedRuns(view, v.revision)
		for _, run := range runs {
			isAffected := treepath.Within(run.Destination, path)
			if !isAffected && treepath.Within(path, run.Destination) {
				isAffected, err = run.HasChanged(view, v.revision, path)
				isAffected = isAffected || deletes
			}
			if isAffected {
				refusal = unfinishedError(&run, v.revision)
				break
			}
		}
		return err
	})
	return refusal
}

func unfinishedError(run *tree.UnfinishedRun, revision int64) error {
	advice := fmt.Sprintf("no run into it has finished, so to export what exists, name revision %d", revision)
	if run.LastFinished > 0 {
		advice = fmt.Sprintf("to export the last finished one, name revision %d", run.LastFinished)
	}
	return &status.Error{Status: status.Conflict, Code: status.CodeUnfinishedRun, Message: fmt.Sprintf(
		"nothing was exported, since revision %d is in the middle of a run into %s, and may lack files or mix two backups; %s",
		revision, tree.Quote(run.Destination), advice)}
}

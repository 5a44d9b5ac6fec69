package history

import (
	"cmp"
	"context"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

// DeleteBranchOptions are the options of [DeleteBranch]. A nil pointer means the zero value.
type DeleteBranchOptions struct {
	// Force removes a branch that has unmerged changes too.
	Force bool
}

// DeleteBranch removes a branch's directory and its tag in one commit, which [TakeBack] takes back. It returns that revision.
// A branch that is too large for one commit loses its path and its tag in the first of several.
//
// It returns StatusConflict with [CodeUnmerged] unless [BranchInfo.Unmerged] is zero, StatusNotFound for a missing path,
// StatusInvalidArgument with [CodeNotBranch], and the errors of [stardust.Batch.Commit]. It is safe for concurrent use.
func DeleteBranch(ctx context.Context, db *stardust.DB, path string, options *DeleteBranchOptions) (revision int64, err error) {
	recursively := &stardust.DeleteOptions{Recursive: true}
	revision, err = editBranches(ctx, db, func(g *branchGraph) error {
		return g.discard(path, options, func() error { return g.batch.Delete(path, recursively) })
	})
	if !status.HasCode(err, stardust.CodeTooLarge) {
		return revision, err
	}
	temporary := temporaryPathBeside(path)
	revision, err = editBranches(ctx, db, func(g *branchGraph) error {
		return g.discard(path, options, func() error { return g.batch.Rename(path, temporary, nil) })
	})
	if err != nil {
		return 0, err
	}
	return revision, db.Tree().WithContext(ctx).Delete(temporary, recursively)
}

// DeleteBranchInBatch adds the edits of a [DeleteBranch] to a batch of db, and has its errors. After those it has added
// no edit. The batch's own merges count, and its own edits of the branch are unmerged changes.
func DeleteBranchInBatch(ctx context.Context, db *stardust.DB, batch *stardust.Batch, path string, options *DeleteBranchOptions) error {
	g, err := graphInBatch(ctx, db, batch)
	if err != nil {
		return err
	}
	return g.discard(path, options, func() error { return batch.Delete(path, &stardust.DeleteOptions{Recursive: true}) })
}

// editBranches commits what change adds to a graph's batch, and returns the revision. It also removes the abandoned
// tags. It tries again after a conflict.
func editBranches(ctx context.Context, db *stardust.DB, change func(*branchGraph) error) (int64, error) {
	result, err := nodes.RetryBatch(db.Tree().WithContext(ctx), func(b *stardust.Batch) error {
		(*core.Batch)(b).MakeSeparable() // a replay has rules of its own for branches
		g, err := graphInBatch(ctx, db, b)
		if err != nil {
			return err
		}
		g.removeAbandonedTags()
		return cmp.Or(change(g), g.Err)
	})
	return result.Revision, unwrapEditError(err)
}

// discard makes the batch remove the tags of the branch at a path. It calls vacate to take the directory from that path.
func (g *branchGraph) discard(at string, options *DeleteBranchOptions, vacate func() error) error {
	if err := checkDirectory(batchTarget{g.batch}, at, "the branch"); err != nil {
		return err
	}
	directory, err := g.now.EntityAt(at)
	if err != nil {
		return err
	}
	if g.tagOf(directory) == nil {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Code: CodeNotBranch, Message: fmt.Sprintf("%q is no branch", shownPath(absolutePath(at)))}
	}
	if options == nil || !options.Force {
		if err := g.checkMerged(absolutePath(at), directory); err != nil {
			return err
		}
	}
	for _, tag := range g.tagsOf(directory) {
		g.remove(g.inEffect(&tag))
	}
	return cmp.Or(g.Err, vacate())
}

// checkMerged refuses a branch with unmerged changes. It makes the batch conflict with later changes of the branch.
func (g *branchGraph) checkMerged(at string, directory int64) error {
	isEdited, err := (*core.Batch)(g.batch).RequireUnchangedTree(at)
	if isEdited {
		return conflictError(CodeUnmerged, "the transaction has edited the branch %q; force its removal", at)
	}
	for _, stored := range g.tagsOf(directory) {
		tag := g.inEffect(&stored)
		count := g.countUnmerged(tag)
		_, hasTarget := g.presentTargetOf(tag)
		switch {
		case count > 0 && tag.Target != nil && !hasTarget:
			return conflictError(CodeUnmerged, "the target of the branch %q is gone, so no other directory may have its files; force its removal", at)
		case count == 1:
			return conflictError(CodeUnmerged, "the branch %q has 1 unmerged change; merge it, or force its removal", at)
		case count > 1:
			return conflictError(CodeUnmerged, "the branch %q has %d unmerged changes; merge it, or force its removal", at, count)
		}
	}
	return cmp.Or(err, g.Err)
}

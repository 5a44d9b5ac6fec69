package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// BranchInfo describes a branch.
type BranchInfo struct {
	// Path is the absolute path of the branch's directory, and Tag the name of the tag that records it.
	Path string `json:"path"`
	Tag  string `json:"tag"`
	// Target is the absolute path of the directory that has the branch's earlier work: the target of its last merge, or
	// else its origin. It is empty if that is unknown or gone.
	Target string `json:"target"`
	// Created is when the branch was made.
	Created time.Time `json:"created"`
	// Unmerged counts the files and directories that a merge into Target would change, or report as conflicts. If the
	// target is gone or the base is forgotten, it counts all that the branch has.
	Unmerged int `json:"unmerged"`
}

// Branches returns the branches, in the order of their paths. It takes as long as a dry run of each one's merge.
//
// It returns the errors of reading a tree, and is safe for concurrent use.
func Branches(ctx context.Context, db *stardust.DB) ([]BranchInfo, error) {
	unpin, err := (*core.DB)(db).PinHistory(ctx)
	if err != nil {
		return nil, err
	}
	defer unpin()
	g, err := latestGraph(ctx, db)
	if err != nil {
		return nil, err
	}
	return g.list()
}

// BranchesInBatch is [Branches] as a batch of db sees them. Unmerged leaves out the batch's own edits of a branch.
// The commit does not validate this read.
func BranchesInBatch(ctx context.Context, db *stardust.DB, batch *stardust.Batch) ([]BranchInfo, error) {
	g, err := graphInBatch(ctx, db, batch)
	if err != nil {
		return nil, err
	}
	return g.list()
}

func (g *branchGraph) list() (all []BranchInfo, _ error) {
	g.fixedOrigins = g.origins()
	isListed := map[int64]bool{0: true} // only the first tag of a branch counts
	for i := range g.tags {
		tag := &g.tags[i]
		if isListed[tag.Branch] {
			continue
		}
		isListed[tag.Branch] = true
		at, exists := g.pathOf(tag.Branch)
		if !exists {
			continue
		}
		tag = g.inEffect(tag)
		info := BranchInfo{Path: at, Tag: tag.Name, Created: cmp.Or(tag.Created, tag.Time), Unmerged: g.countUnmerged(tag)}
		target, hasTarget := g.presentTargetOf(tag)
		if hasTarget {
			info.Target = shownPath(target)
		}
		all = append(all, info)
	}
	slices.SortFunc(all, func(a, b BranchInfo) int { return treepath.Compare(a.Path, b.Path) })
	return all, g.Err
}

// countUnmerged returns the [BranchInfo.Unmerged] of a branch's committed state.
func (g *branchGraph) countUnmerged(branch *tree.Tag) (count int) {
	if branch.Branch < 0 { // the batch has made the branch
		return 0
	}
	head, errHead := g.sideAt(g.revision, branch.Branch)
	base, errBase := g.baseOf(branch)
	target, hasTarget := g.presentTargetOf(branch)
	switch {
	case errHead != nil:
		g.Fail(errHead)
		return 0
	case reads.IsForgotten(errBase), reads.IsAbsent(errBase), branch.Target != nil && !hasTarget:
		for _, err := range nodes.Walk(head.tree, head.entity) {
			g.Fail(err)
			count++
		}
		return count - 1 // the walk begins with the directory itself
	case errBase != nil:
		g.Fail(errBase)
		return 0
	}
	m := &merge{options: new(MergeOptions), source: head.path, target: target, base: base, head: head}
	into := g.mergeTarget()
	if !hasTarget { // every change counts then
		m.source, m.target, into = "/.", base.path, treeTarget{base.tree}
	}
	plan := newMergePlan(g, m, into)
	count = len(plan.planNodes(math.MaxInt)) + len(plan.conflicts)
	g.Fail(plan.Err)
	return count
}

// mergeTarget returns the tree that the graph describes.
func (g *branchGraph) mergeTarget() mergeTarget {
	if g.batch == nil {
		return treeTarget{g.committed}
	}
	return batchTarget{g.batch}
}

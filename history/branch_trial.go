package history

// A merge into another branch may be a trial, which the user then discards. The branch's base would be lost with that
// target, so the tag keeps the bases that such merges have replaced, as its fallbacks.
//
// Invariant: a fallback is true as long as the trial has passed no work on. Otherwise the fallback's target may have got
// later work of the branch, and a merge from the fallback would take back corrections.
//
// The stored tag does not change when a trial goes, because the trial can go by any removal and come back by an undo.
// So whatever needs a branch's base asks inEffect.

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/db/tree"
)

// inEffect returns the tag of a branch as merges read it. If no directory has the tag's base any more, that is the
// newest true fallback which a directory still has.
func (g *branchGraph) inEffect(branch *tree.Tag) *tree.Tag {
	if branch == nil || len(branch.Fallbacks) == 0 {
		return branch
	}
	for earlier := *branch; ; {
		_, hasTarget := g.presentTargetOf(&earlier)
		if hasTarget {
			return &earlier
		}
		fallbacks := g.trueFallbacks(&earlier)
		if len(fallbacks) == 0 {
			return branch
		}
		earlier.Revision, earlier.Base, earlier.Target = fallbacks[0].Revision, fallbacks[0].Base, new(fallbacks[0].Target)
		earlier.Fallbacks = fallbacks[1:]
	}
}

// trueFallbacks returns the fallbacks of a tag, or none if the tag's target has passed the branch's work on.
func (g *branchGraph) trueFallbacks(branch *tree.Tag) []tree.Fallback {
	if len(branch.Fallbacks) == 0 {
		return nil
	}
	trial := g.tagOf(branch.Target.Directory)
	if trial != nil && hasPassedWorkOn(trial, &branch.Fallbacks[0]) {
		return nil
	}
	return branch.Fallbacks
}

// hasPassedWorkOn reports whether a trial may have been merged somewhere since it got the merge that left a fallback.
// A later target alone does not show that, because the deletion of a branch gives a new target to all tags that named it.
func hasPassedWorkOn(trial *tree.Tag, left *tree.Fallback) bool {
	return trial.Target == nil || trial.Unclear != 0 || trial.Target.Since > left.Until && trial.Revision >= left.Until
}

// fallbacksAfterMerge returns the fallbacks that a branch has after a merge into a target.
func (g *branchGraph) fallbacksAfterMerge(branch *tree.Tag, target int64) []tree.Fallback {
	trial := g.tagOf(target)
	switch {
	case trial == nil:
		return nil
	case target == branch.Target.Directory && !branch.Target.HasBaseAt(trial.Revision): // only the trial has the replaced base
		return g.trueFallbacks(branch)
	}
	replaced := tree.Fallback{Revision: branch.Revision, Base: cmp.Or(branch.Base, branch.Branch), Target: *branch.Target, Until: tree.ThisCommit}
	return slices.Concat([]tree.Fallback{replaced}, g.trueFallbacks(branch))
}

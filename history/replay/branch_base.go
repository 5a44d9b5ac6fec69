package replay

// This file tells whether a branch keeps a true base if the replay moves its tag. branch_tags.go has the rules.

import (
	"cmp"
	"path"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/inside"
)

// hidesUndoneWork reports whether no merge will offer again what the source has undone, although the source still has the
// branch. The undo has moved the source's tag back to tag. now is the target's tag, or nil.
func (r *replayer) hidesUndoneWork(tag, now *tree.Tag) bool {
	if !r.isCommonRecord(tag) || r.NodeOrNil(r.from.Tree().Get(tag.Branch)) == nil {
		return false
	}
	if now == nil || r.NodeOrNil(r.to.Tree().Get(now.Branch)) == nil {
		return true
	}
	isOfCommonMerge := tag.Revision < r.commonTags[tag.Name].Revision
	return isOfCommonMerge && r.hasTargetMoved(tag) && r.theirTags[tag.Name].Revision > tag.Revision
}

// wouldLoseBase reports whether the step's merge of a branch would leave that branch without a true base.
func (s *commitStep) wouldLoseBase(branch int64) bool {
	for name, tag := range tagsSetBy(s.transaction, &s.Keeper) {
		earlier := s.ourTags[name]
		if tag == nil || tag.Target == nil || tag.Branch != branch || !s.continuesRecord(tag) || tag.Revision == earlier.Revision {
			continue
		}
		if s.theirNewBranches[s.counterpart(branch)] {
			return true
		}
		now := s.tagInTarget(name)
		canMergeAgain := now != nil && now.Unclear == 0 && s.NodeOrNil(s.to.Tree().Get(now.Branch)) != nil
		return canMergeAgain && !s.mayMoveTag(tag, &earlier, now)
	}
	return false
}

// mayMoveTag reports whether the replay of a branch's move from earlier to tag gives a true base. now is the target's tag.
func (r *replayer) mayMoveTag(tag, earlier, now *tree.Tag) bool {
	if !r.isCommonRecord(earlier) {
		return true
	}
	common, theirs := r.commonTags[tag.Name], r.theirTags[tag.Name]
	if r.hasTargetMoved(earlier) {
		areBothMerges := theirs.Revision > common.Revision && tag.Revision > earlier.Revision && theirs.Target != nil && now.Target != nil
		if !areBothMerges || now.Target.Directory != r.counterpart(tag.Target.Directory) || r.hasRevisedCommonWork(&common, tag, &theirs) {
			return false
		}
	}
	switch {
	case tag.Revision <= r.common:
		return true
	case theirs.Revision > r.common:
		return !r.hasChangedSince(theirs.Revision, theirs.Branch)
	}
	isChanged, err := r.isChangedByTarget(common.Branch)
	r.Fail(err)
	return !isChanged || !r.hasChangedSince(r.common, theirs.Branch)
}

// branchAt is a branch's directory in one tree.
type branchAt struct {
	tree stardust.Tree
	path string
}

// baseOf returns the base that a tag of a database records.
func baseOf(db *stardust.DB, tag *tree.Tag) (branchAt, error) {
	then, err := db.AsOf(tag.Revision)
	if err != nil {
		return branchAt{}, err
	}
	at, err := reads.PathIn(then.Tree(), cmp.Or(tag.Base, tag.Branch))
	return branchAt{then.Tree(), at}, err
}

// hasRevisedCommonWork reports whether either side, before its merge, has changed work that was unmerged in the common
// revision. The other side's merge has published that work as it was, and the two merges need not conflict.
// The tags are those of the common revision, the source and the target. A forgotten base gives true.
func (r *replayer) hasRevisedCommonWork(common, ours, theirs *tree.Tag) bool {
	base, errBase := baseOf(r.baseDB, common)
	ourHead, errOurs := baseOf(r.from, ours)
	theirHead, errTheirs := baseOf(r.to, theirs)
	at, errPath := reads.PathIn(r.base, common.Branch)
	if cmp.Or(errBase, errOurs, errTheirs, errPath) != nil {
		return true
	}
	for pair, err := range inside.Of(r.baseDB).Compare(base.tree, base.path, r.base, at) {
		stateIn := func(head branchAt) reads.State {
			return r.StateToCopy(head.tree, r.NodeOrNil(head.tree.Resolve(path.Join(head.path, pair.Path))))
		}
		if err != nil {
			return true
		}
		unmerged := r.StateToCopy(r.base, pair.After)
		isWork := !unmerged.IsLike(r.StateToCopy(base.tree, pair.Before))
		if isWork && !(unmerged.IsLike(stateIn(ourHead)) && unmerged.IsLike(stateIn(theirHead))) {
			return true
		}
	}
	return false
}

// hasChangedSince reports whether the target had changed a branch since a revision, other than by moving the branch.
func (r *replayer) hasChangedSince(revision, branch int64) bool {
	then, err := r.to.AsOf(revision)
	if err != nil {
		return true
	}
	from, errFrom := reads.PathIn(then.Tree(), branch)
	to, errTo := reads.PathIn(r.theirs, branch)
	if cmp.Or(errFrom, errTo) != nil {
		return true
	}
	for pair, err := range inside.Of(r.to).Compare(then.Tree(), from, r.theirs, to) {
		if err != nil || !r.StateToCopy(then.Tree(), pair.Before).IsLike(r.StateToCopy(r.theirs, pair.After)) {
			return true
		}
	}
	return false
}

package replay

// The problem: a user deletes a branch, and makes a new one at its path. The new branch has the paths and often the content
// of the old one, so its nodes look like heirs. But a merge repeats each removal in a branch. If the deletion of the old
// branch reached the new one, the next merge would empty its target.
//
// The rules:
//
//  1. A node in a new branch of the source is no heir of a node outside that branch.
//  2. A node in a new branch of the target is such an heir only if the source still has the directory that the branch has
//     replaced. So the source's edits follow a branch that the target has caught up.

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// isNewBranch reports whether a tag records a branch that was made since the common revision. A branch that an undo has
// brought back has a new entity, but is not new.
func (r *replayer) isNewBranch(tag *tree.Tag) bool {
	isBroughtBack := !tag.Created.IsZero() && tag.Created.Equal(r.commonTags[tag.Name].Created)
	return tag.Branch > r.common && !isBroughtBack
}

// nearestAmong returns the first of a node and its ancestors that is in a set, or zero.
func (r *replayer) nearestAmong(set map[int64]bool, in stardust.Tree, entity int64) int64 {
	for entity != 0 && !set[entity] {
		node := r.NodeOrNil(in.Get(entity))
		if node == nil {
			return 0
		}
		entity = node.Parent
	}
	return entity
}

// isInOtherNewBranch reports whether rule 1 keeps a node of the source from being the heir of a change's node.
func (s *commitStep) isInOtherNewBranch(heir int64, c *change) bool {
	if len(s.ourNewBranches) == 0 {
		return false
	}
	versions, err := historyOf(s.from, heir)
	s.Fail(err)
	if len(versions) == 0 {
		return false
	}
	first, err := s.from.KeptFrom(versions[0].Revision)
	if !s.Succeeded(err) {
		return false
	}
	branch := s.nearestAmong(s.ourNewBranches, first.Tree(), heir)
	return branch != 0 && branch != s.nearestAmong(s.ourNewBranches, s.before, c.entity)
}

// mayInheritInTarget reports whether rule 2 lets a node of the target be the heir of a common node.
func (r *replayer) mayInheritInTarget(heir, entity int64) bool {
	if len(r.theirNewBranches) == 0 {
		return true
	}
	branch := r.nearestAmong(r.theirNewBranches, r.theirs, heir)
	switch branch {
	case 0:
		return true
	case heir:
		return r.NodeOrNil(r.from.Tree().Get(entity)) != nil
	}
	old := r.NodeOrNil(r.base.Get(entity))
	if old != nil {
		r.heirInTarget(old.Parent) // decides which directory the branch has replaced
	}
	return r.origins[branch] != 0
}

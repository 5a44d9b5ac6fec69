package replay

// A node of the source may need a directory that the target lacks, because the target has removed it or the replay has
// left out the merge that made it. The replay then makes that directory with the source's attributes, so that the node stays
// under the same owner and permissions.

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// isRemovedDirectory reports whether the target has removed a directory of the source, and the replay has not brought it back.
func (s *commitStep) isRemovedDirectory(entity int64) bool {
	return entity != 0 && !s.neverArrived[entity] && s.nodeInTarget(entity) == nil
}

// directoryInTarget returns the target's entity for a directory that the source has after the commit. It makes the directory
// if that is missing.
func (s *commitStep) directoryInTarget(entity int64) int64 {
	if entity == 0 {
		return 0
	}
	now := s.nodeInTarget(entity)
	if now != nil {
		return now.Entity
	}
	directory, err := s.after.Get(entity)
	s.Fail(err)
	if s.targetPurge.Takes(entity, directory.Revision) { // not even its name may come back
		return s.directoryInTarget(directory.Parent)
	}
	c := &change{entity: directory.Entity, after: &directory, positioned: true, lineage: s.lineageOf(entity)}
	s.changes = append(s.changes, c)
	if s.neverArrived[entity] {
		s.createNode(c, "")
		return c.now.Entity
	}
	s.broughtBack[entity] = true
	to, occupant := s.destination(c)
	if occupant != nil || s.branches[entity] { // a merge would take a part of a branch for removals
		c.conflict = KindRemoved
	}
	s.createNodeAt(c, to, c.conflict != "")
	return c.now.Entity
}

// removeUnusedDirectories removes the directories that were brought back only for nodes which the source has since moved
// on or removed.
func (r *replayer) removeUnusedDirectories(ctx context.Context) error {
	target := r.to.Tree().WithContext(ctx)
	byCreation := func(a, b int64) int { return cmp.Compare(r.counterpart(b), r.counterpart(a)) } // children first
	for _, entity := range slices.SortedFunc(maps.Keys(r.broughtBack), byCreation) {
		at := r.pathIfExists(target, r.counterpart(entity))
		common, ours := r.NodeOrNil(r.base.Get(entity)), r.NodeOrNil(r.from.Tree().Get(entity))
		isChanged := common != nil && ours != nil && (reads.SlotOf(common) != reads.SlotOf(ours) ||
			!r.StateToCopy(r.base, common).IsLike(r.StateToCopy(r.from.Tree(), ours)))
		if at == "" || isChanged {
			continue
		}
		err := target.Delete(at, nil)
		if status.HasCode(err, stardust.CodeNotEmpty) {
			continue
		}
		r.Fail(err)
		asCopy := r.open[entity][conflictKey{kind: KindRemoved}]
		if asCopy != nil && asCopy.kept != 0 {
			asCopy.isSettled = true
		}
	}
	return nil
}

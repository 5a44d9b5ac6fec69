package replay

// Which node of the target is a node of the source?
//
// The problem: both sides begin with the same entities, but a save, an undo and a restore give a file a new one. And a
// replay goes commit by commit, while a user judges by what each side has changed in the end.
//
// Invariants:
//
//   - A node that the other side has not touched is replayed entity by entity, so the target gets the source's history.
//   - Any other node is decided by three states: the common one, the target's own, and the source's latest.
//
// Steps:
//
//  1. A common node that the target has replaced is followed to its heir there (heirInTarget).
//  2. If the source replaces a node that the target has touched, that node waits for its heir, and is not removed. The
//     heir's change then counts as a change of that node (awaitHeirs, joinHeirs). If the heir goes its own way, as one
//     that a transaction has made, the removal is a conflict (reportVacancies).
//  3. If the source takes back the change for which it has got a conflict copy, the copy goes (rejoin).
//  4. If both have made one node, and the source moves its own, they are two nodes again (separate).
//
// A repair and a program's transaction keep to entities. branch_new.go limits the heirs in new branches.

import (
	"cmp"
	"context"
	"maps"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// The commands that package history records in its runs.
const (
	commandUndo    = "undo"
	commandRestore = "restore"
)

// identities is what a replay knows of the nodes that stand for each other, besides replayer.nodes.
type identities struct {
	inSource, inTarget follow.Follower
	// heirs caches heirInTarget.
	heirs map[int64]int64
	// origins has the common entity of each node that the target has made anew.
	origins map[int64]int64
	// replacements has, by a node of the target, the node that the replay of a save has put in its place. replaced is the
	// inverse, and leads to the first of several.
	replacements, replaced map[int64]int64
	// vacancies has the nodes that wait for an heir, by the heir's entity in the source.
	vacancies map[int64]*vacancy
	// lineages has what is known of the source's nodes that both sides have touched.
	lineages map[int64]lineage
}

// lineage is what a replay knows of a file or directory of the source, through all its entities.
type lineage struct {
	// common is the node in the common revision, if that has it.
	common *stardust.Record
	// isCopy says that the node is a conflict copy in the target. original is then the target's own version, or zero.
	isCopy   bool
	original int64
	// isMadeByBoth says that the node has joined an equal one which the target has made.
	isMadeByBoth bool
}

// vacancy is a node that the source has taken from its place, and whose heir is still to come.
type vacancy struct {
	lineage
	last     *stardust.Record // the node's last version
	lastIn   stardust.Tree    // a tree that has last
	inTarget int64            // the target's node, or zero
	// open, differs and isInCopies are the node's entries in the replayer's maps, which the heir takes over.
	open                map[conflictKey]*openConflict
	differs, isInCopies bool
	// removal is the conflict for a node that the heir does not take over, or nil if the node needs none. isReported says
	// that removal is among the replayer's conflicts.
	removal    *openConflict
	isReported bool
}

func newIdentities() identities {
	return identities{
		heirs: make(map[int64]int64), origins: make(map[int64]int64), replacements: make(map[int64]int64), replaced: make(map[int64]int64),
		vacancies: make(map[int64]*vacancy), lineages: make(map[int64]lineage),
	}
}

func (r *replayer) startFollowing(ctx context.Context) error {
	latest, err := r.from.Snapshot()
	r.inSource, r.inTarget = follow.New(ctx, r.from, latest.Tree().WithContext(ctx)), follow.New(ctx, r.to, r.theirs)
	return err
}

// heirInTarget returns the entity that a common node had in the target before the replay (step 1). That is the common
// entity if the node is gone.
func (r *replayer) heirInTarget(entity int64) int64 {
	heir, isKnown := r.heirs[entity]
	if isKnown || entity == 0 || r.adjust != nil || !r.targetEdited {
		return cmp.Or(heir, entity)
	}
	heir = r.findHeirInTarget(entity)
	r.Fail(r.inTarget.Err)
	if heir <= r.common || r.origins[heir] != 0 || !r.mayInheritInTarget(heir, entity) {
		heir = entity
	} else {
		r.origins[heir] = entity
	}
	r.heirs[entity] = heir
	return heir
}

func (r *replayer) findHeirInTarget(entity int64) int64 {
	old, same := r.NodeOrNil(r.base.Get(entity)), r.NodeOrNil(r.theirs.Get(entity))
	if old == nil || same != nil && reads.SlotOf(same) == reads.SlotOf(old) || r.targetPurge.Takes(entity, old.Revision) {
		return entity
	}
	present := r.inTarget.FollowHeirs(entity, r.common)
	if present != nil && !follow.IsBackup(present, old) {
		return present.Entity
	}
	inPlace := r.NodeOrNil(r.theirs.Lookup(r.heirInTarget(old.Parent), old.Name))
	if inPlace == nil || inPlace.Kind != old.Kind || inPlace.Entity <= r.common {
		inPlace = cmp.Or(present, old)
	}
	return inPlace.Entity
}

// isMadeAnew reports whether a node is known to come from something other than an undo or a restore. Such a node outlives
// the other side's removal of its predecessor, even if the two are equal.
func (r *replayer) isMadeAnew(db *stardust.DB, entity int64) bool {
	for first, err := range db.Tree().Commits(entity) { // a commit's number follows those of its new entities
		r.Fail(err)
		run := first.Run()
		return !first.Forgotten && (run == nil || run.Command != commandUndo && run.Command != commandRestore)
	}
	return false
}

// lineageOf returns what is known of a change's node before the step.
func (r *replayer) lineageOf(entity int64) lineage {
	known, isKnown := r.lineages[entity]
	if !isKnown && entity <= r.common {
		known.common = r.NodeOrNil(r.base.Get(entity))
	}
	return known
}

// followFiles takes steps 2 to 4 for all nodes but the directories that are removed or made.
func (s *commitStep) followFiles() {
	if s.keepsToEntities {
		return
	}
	s.awaitHeirs(func(c *change) bool {
		if c.before.Kind != stardust.KindFile {
			return false
		}
		return c.now == nil || c.isCopy || c.theirs.touched || s.isInMovedDirectory(c) && c.after == nil
	})
	s.joinHeirs(stardust.KindFile)
	for i := 0; i < len(s.changes); i++ { // separate appends
		c := s.changes[i]
		if c.after != nil && c.before != nil && !c.isSetAside && c.leftOut == "" {
			s.rejoin(c)
			s.rejoinNewFile(c)
			s.separate(c)
		}
	}
}

// followDirectories takes step 2 for the removed directories that have stayed, or that the target has removed too.
func (s *commitStep) followDirectories() {
	if !s.keepsToEntities {
		s.awaitHeirs(func(c *change) bool {
			return c.after == nil && c.before.Kind != stardust.KindFile && !c.isRemoved
		})
		s.joinHeirs(stardust.KindDirectory)
	}
}

// awaitHeirs makes a vacancy of each contested node that leaves its place and has an heir.
func (s *commitStep) awaitHeirs(isContested func(*change) bool) {
	var withoutHeir, added []*stardust.Record
	for _, c := range s.changes {
		if c.before == nil {
			added = append(added, c.after)
			continue
		}
		isSwapped := c.before.Entity != c.entity // see joinSwapped
		leaves := c.after == nil || c.isMovedOrCreated() && !isSwapped
		if !leaves || c.isSetAside || c.leftOut != "" || c.filled != nil || s.targetPurge.Takes(c.entity, c.before.Revision) || !isContested(c) {
			continue
		}
		if c.after == nil && s.keptBranchOf(c) != "" {
			continue
		}
		heir := s.inSource.Heir(c.before, c.after, s.PathOf(s.before, c.entity), s.since, s.common)
		if heir != 0 && c.before.Kind != stardust.KindFile && s.NodeOrNil(s.before.Get(heir)) != nil {
			continue // a directory that was built elsewhere is in the target already, with children of its own
		}
		s.awaitHeir(c, heir)
		if heir == 0 && c.after == nil && s.includesForgotten {
			withoutHeir = append(withoutHeir, c.before)
		}
	}
	for entity, heir := range follow.MatchByContent(withoutHeir, added) {
		s.awaitHeir(s.bySource[entity], heir)
	}
	s.Fail(s.inSource.Err)
}

// awaitHeir makes a vacancy of a change's node, unless heir is zero, taken, or part of a new branch.
func (s *commitStep) awaitHeir(c *change, heir int64) {
	if heir == 0 || s.vacancyFor(heir) != nil || s.isInOtherNewBranch(heir, c) {
		return
	}
	v := &vacancy{lineage: c.lineage, last: c.before, lastIn: s.before}
	v.open, v.differs, v.isInCopies = s.open[c.entity], s.differs[c.entity], s.copies[c.entity]
	if c.now != nil {
		v.inTarget, v.removal = c.now.Entity, s.removalConflict(c)
	}
	s.newVacancies[heir] = v
	if c.after == nil {
		c.heir, c.conflict = heir, ""
		return
	}
	// The backup that an editor has set aside is a file of its own.
	delete(s.byTarget, v.inTarget)
	*c = change{entity: c.entity, after: c.after, isBackup: true}
}

// removalConflict returns the conflict for a waiting node that stays. A conflict copy has a conflict already. A node
// that the common revision lacks needs none, since the source has only taken back its own work.
func (s *commitStep) removalConflict(c *change) *openConflict {
	if c.isCopy || c.common == nil {
		return nil
	}
	name := s.PathOf(s.before, c.before.Entity)
	if c.partlyRemoved {
		return &openConflict{Name: name, Reason: ReasonPartlyRemoved}
	}
	return &openConflict{Name: name, Kind: KindRemoval, other: c.now.Entity}
}

// reportVacancies reports the removal of each waiting node whose heir has come without taking that node over. An heir
// that does so later settles the conflict.
func (s *commitStep) reportVacancies() {
	for _, c := range s.changes {
		v := cmp.Or(s.newVacancies[c.entity], s.vacancies[c.entity])
		switch {
		case v == nil || v.removal == nil:
		case c.filled != nil || c.now != nil && c.now.Entity == v.inTarget:
			v.removal.isSettled = true
		case !v.isReported:
			v.isReported = true
			s.conflicts = append(s.conflicts, v.removal)
		}
	}
}

func (s *commitStep) vacancyFor(heir int64) *vacancy {
	v, isNew := s.newVacancies[heir]
	if isNew {
		return v
	}
	return s.vacancies[heir]
}

// joinHeirs makes the arrival of each awaited node of a kind a change of the node that has waited.
func (s *commitStep) joinHeirs(kind stardust.RecordKind) {
	for _, c := range s.changes {
		v := s.vacancyFor(c.entity)
		if v == nil || c.after == nil || c.after.Kind != kind || !c.isMovedOrCreated() || c.isSetAside || c.leftOut != "" {
			continue
		}
		s.newVacancies[c.entity] = nil
		waiting := s.target.node(v.inTarget)
		if waiting == nil && (c.after.Digest != v.last.Digest || s.isMadeAnew(s.from, c.entity)) {
			continue // both sides have removed the old node, so this is a new one
		}
		if !s.canJoin(c, waiting) {
			continue
		}
		last := *v.last
		if s.PathOf(v.lastIn, last.Parent) == s.PathOf(s.after, c.after.Parent) {
			last.Parent = c.after.Parent
		}
		if !c.isMadeByBoth { // the target's own file stays under the temporary name
			c.temporary = c.now
		}
		c.filled, c.lineage, c.before, c.beforeIn = v, v.lineage, &last, v.lastIn
		s.setNodeInTarget(c, waiting)
	}
}

// canJoin reports whether a waiting node, which may be nil, can become the counterpart of an heir. A directory that has a
// counterpart keeps that one, since its children are there. That happens if a transaction has made the heir.
func (s *commitStep) canJoin(heir *change, waiting *stardust.Record) bool {
	if heir.now != nil && heir.now.Kind != stardust.KindFile {
		return false
	}
	if waiting == nil {
		return true
	}
	follower := s.byTarget[waiting.Entity] // a node of the target can follow only one change
	return follower == nil || follower.heir == heir.entity
}

// setNodeInTarget makes a node of the target, which may be nil, the counterpart of a change's node.
func (s *commitStep) setNodeInTarget(c *change, now *stardust.Record) {
	c.now, c.theirs = now, changeInTarget{}
	s.setCounterpart(c.entity, noEntity)
	if now != nil {
		s.setCounterpart(c.entity, now.Entity)
		s.byTarget[now.Entity] = c
		c.theirs = s.targetChange(now.Entity)
	}
}

// rejoin removes the conflict copy of a file that no longer differs from the common or the target's version (step 3).
func (s *commitStep) rejoin(c *change) {
	if !c.isCopy || c.common == nil || c.now == nil {
		return
	}
	original := s.target.node(c.original)
	hasNoOwnContent := original != nil && (c.after.Digest == c.common.Digest || c.after.Digest == original.Digest)
	if !hasNoOwnContent && (original != nil || !s.isAsInCommon(c)) {
		return
	}
	s.target.remove(nil, c.now)
	c.isRejoined, c.isCopy, c.before, c.beforeIn = true, false, c.common, s.base
	s.setNodeInTarget(c, original)
}

// rejoinNewFile is rejoin for a file that both sides have made. Once the source gives it the content of the target's file,
// it counts as made anew, and so joins that file.
func (s *commitStep) rejoinNewFile(c *change) {
	if c.common != nil || c.now == nil || !s.copies[c.entity] || c.isMovedOrCreated() {
		return
	}
	theirs := s.target.nodeAt(reads.Slot{Parent: c.now.Parent, Name: c.after.Name})
	if theirs == nil || theirs.Entity == c.now.Entity || !c.isRewritten() || !follow.SameKindAndContent(theirs, c.after) {
		return
	}
	s.target.remove(nil, c.now)
	c.before, c.isCopy, c.isRejoined = nil, false, true
	s.setNodeInTarget(c, nil)
}

// isAsInCommon reports whether the source's node is again as it was in the common revision.
func (s *commitStep) isAsInCommon(c *change) bool {
	return s.isInCommonPlace(c) && s.StateToCopy(s.base, c.common).IsLike(s.StateToCopy(s.after, c.after))
}

// isInCommonPlace reports whether the source's node has the name and the directory that it had in the common revision.
func (s *commitStep) isInCommonPlace(c *change) bool {
	if s.keepsToEntities || c.common == nil || c.common.Name != c.after.Name {
		return false
	}
	return c.common.Parent == c.after.Parent || c.common.Parent <= s.common && s.PathOf(s.base, c.common.Parent) == s.PathOf(s.after, c.after.Parent)
}

// separate makes a node that both sides have made, and that the source moves, a new node (step 4). What the source has in
// such a directory moves along.
func (s *commitStep) separate(c *change) {
	if !c.isMadeByBoth || !c.isMovedOrCreated() {
		return
	}
	if c.after.Kind == stardust.KindDirectory {
		for child, err := range s.before.Children(c.entity) {
			s.Fail(err)
			s.addMoveWithDirectory(child)
		}
	}
	c.before, c.isMadeByBoth, c.isRejoined = nil, false, true
	s.setNodeInTarget(c, nil)
}

// addMoveWithDirectory makes a child of a separated directory count as moved.
func (s *commitStep) addMoveWithDirectory(child stardust.Record) {
	c := s.bySource[child.Entity]
	if c == nil {
		c = &change{entity: child.Entity, after: &child, beforeIn: s.before, lineage: s.lineageOf(child.Entity)}
		now := s.nodeInTarget(child.Entity)
		s.setNodeInTarget(c, now)
		s.changes, s.bySource[c.entity] = append(s.changes, c), c
	}
	if c.after != nil {
		c.before = new(child)
		c.before.Parent = noEntity
	}
}

// replaceSavedNodes puts the temporary file of each joined save in place of the node that has waited for it. An edit in
// place would leave the content under the temporary name too, where a purge of the file would miss it.
func (s *commitStep) replaceSavedNodes() {
	for _, c := range s.changes {
		switch {
		case c.temporary == nil:
		case c.now == nil:
			s.target.remove(nil, c.temporary)
		case c.isRewrittenByBoth():
			c.other, c.now, c.conflict = c.now, c.temporary, KindContent
			c.isCopy, c.original, c.theirs = true, c.other.Entity, changeInTarget{}
			c.before, c.beforeIn = s.NodeOrNil(s.before.Get(c.entity)), s.before
			s.setCounterpart(c.entity, c.now.Entity)
		default:
			s.target.remove(nil, c.now)
			moved := s.target.move(c.temporary, reads.SlotOf(c.now))
			moved.Digest = c.now.Digest // the content and the attributes to merge are those of the replaced node
			c.replaced, c.now = c.now, moved
			s.byTarget[moved.Entity] = c
			s.setCounterpart(c.entity, moved.Entity)
		}
	}
}

// recordIdentities keeps what a committed step has learned of its nodes.
func (s *commitStep) recordIdentities() {
	maps.Copy(s.vacancies, s.newVacancies)
	for _, c := range s.changes {
		if c.replaced != nil {
			now := s.target.committedEntity(c.now)
			s.replacements[c.replaced.Entity], s.replaced[now] = now, cmp.Or(s.replaced[c.replaced.Entity], c.replaced.Entity)
		}
		_, isKnown := s.lineages[c.entity]
		if isKnown || c.filled != nil || c.isCopy || c.isMadeByBoth || c.entity <= s.common && c.common == nil {
			s.lineages[c.entity] = c.lineage
		}
	}
}

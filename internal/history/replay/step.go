package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// change is what a commit of the source did to one node. Nil records stand for absence.
type change struct {
	lineage
	entity        int64
	before, after *stardust.Record // in the source
	beforeIn      stardust.Tree    // a tree that has before
	now           *stardust.Record // in the target
	theirs        changeInTarget   // what the target itself did to the node

	// heir is the entity for which the node waits, and filled the vacancy that has waited for the node; see same.go.
	heir   int64
	filled *vacancy
	// isBackup says that the node has left a vacancy, and goes on as a file of its own.
	isBackup bool
	// temporary is what the target had for an heir before it was joined, and replaced the node whose place that has taken.
	temporary, replaced *stardust.Record
	// isRejoined says that the node's whole state is decided anew, and not only its last change.
	isRejoined bool

	positioned bool        // the node's name and directory are decided, or being decided
	made       bool        // the step has created the node, with its content and attributes
	isRemoved  bool        // the step has removed the node
	parked     *reads.Slot // the node's old parent and name, while it waits in the root
	// mergedAttributes names the attributes that the step has decided.
	mergedAttributes []string

	// conflict is the [Conflict.Kind] by which the node is not where the source has it, or empty. other is then the
	// target's own version, or nil.
	conflict string
	other    *stardust.Record
	// clashes has a conflict for each attribute whose value is left out.
	clashes []Conflict
	// leftOut is why the node is not brought to the target, or empty.
	leftOut string
	// isSetAside says that the change is part of a batch which is left out.
	isSetAside bool
	// dropped says that the node stays as the target has it, although the source has moved it or is set aside.
	dropped bool
	// partlyRemoved says that a directory which the source has removed stays, but loses some of what was in it.
	partlyRemoved bool
}

func (c *change) conflicts() bool {
	return c.conflict != "" || c.dropped || c.leftOut != "" || len(c.clashes) > 0
}

// commitStep replays what one commit did to the tree, by comparing three states of each node: in the
// source before and after the commit, and in the target.
type commitStep struct {
	*replayer
	pendingBatches
	ctx             context.Context //nolint:containedctx // a step lives only as long as one call
	transaction     *stardust.Commit
	since, revision int64         // of before and after, in the source
	before, after   stardust.Tree // the source's trees around the commit
	target          *stagedTree
	carried         *readset.Set // what the replayed batch has read, by the target's entities
	// includesForgotten says that the step also replays forgotten commits, and so may be too large for one commit.
	includesForgotten bool
	// keepsToEntities says that the step follows no node to another entity.
	keepsToEntities bool
	// repeatsTheirMerge says that the step's transaction merges work which the target has merged too.
	repeatsTheirMerge bool
	// keepsCopies says that the changes which are set aside leave conflict copies.
	keepsCopies bool
	// isTrial says that the step never commits. onNewCounterpart is then called before each change of nodes.
	isTrial          bool
	onNewCounterpart func(entity int64)

	changes  []*change
	bySource map[int64]*change
	byTarget map[int64]*change
	// skipped has the nodes whose changes the caller of a Stepper has left out, or that a restored backup brings.
	skipped map[int64]bool
	// newVacancies has the step's changes of vacancies. Nil stands for a filled one.
	newVacancies map[int64]*vacancy
}

// replayTree replays what a commit did to the tree. A read that fails finds nothing and is recorded in r.Err, which ends the
// step before its next phase or commit.
func (r *replayer) replayTree(ctx context.Context, t *stardust.Commit) error {
	s := r.newStep(ctx, t, r.pending)
	r.endRestoring()
	s.runPhases(s.setAsideBatches)
	r.applied = t.ID
	s.target.message = r.stepMessage(t)
	s.runPhases(append(s.mergePhases(), s.moveTagsInCommit, s.markAsMerge, s.commit, s.reportVacancies, s.recordIdentities, s.recordConflicts)...)
	if s.target.hasRecordedMessage {
		r.messageRecordedOf = t.ID
	}
	return r.Err
}

// newStep returns the step of a commit, with its changes.
func (r *replayer) newStep(ctx context.Context, t *stardust.Commit, batches pendingBatches) *commitStep {
	carried := new(readset.Set)
	s := &commitStep{
		replayer: r, ctx: ctx, transaction: t, revision: t.ID, carried: carried, newVacancies: make(map[int64]*vacancy),
		pendingBatches: batches, keepsToEntities: batches.hasTransaction || r.adjust != nil,
		target:   newStagedTree(r.to.Tree().WithContext(readset.Carry(ctx, carried)), &r.Keeper),
		bySource: make(map[int64]*change), byTarget: make(map[int64]*change), skipped: make(map[int64]bool),
	}
	s.runPhases(s.collectChanges, s.joinSwapped, s.rebaseOnSharedWork)
	annotations := r.imports.Annotations(t.ID)
	changesDirectory := func(c *change) bool { return c.before != nil && c.after != nil && c.before.Parent != c.after.Parent }
	if len(annotations) > 0 && slices.ContainsFunc(s.changes, changesDirectory) { // a later purge asks whether a move was inferred
		s.target.Tree = s.target.WithContext(readset.Carry(commit.WithAnnotations(ctx, annotations), carried))
	}
	return s
}

// mergePhases returns the phases that merge node by node. What moves is parked first: it may leave a
// directory that is removed, and then take its name.
func (s *commitStep) mergePhases() []func() {
	return []func(){
		s.skipPurged, s.followFiles, s.uploadContent, s.replaceSavedNodes,
		s.parkMovedNodes, s.removeNodes, s.followDirectories, s.moveNodes, s.createNodes, s.updateNodes,
	}
}

// runPhases runs phases until one fails, and abandons the edits that they do not commit.
func (s *commitStep) runPhases(phases ...func()) {
	defer s.target.close()
	for _, next := range phases {
		if s.Err == nil {
			next()
		}
	}
}

// collectChanges finds the source's trees around the step, and the nodes that differ between them.
func (s *commitStep) collectChanges() {
	before, errBefore := s.from.KeptBefore(s.applied + 1)
	after, errAfter := s.from.AsOf(s.revision)
	s.Fail(cmp.Or(errBefore, errAfter))
	if s.Err != nil {
		return
	}
	s.since, s.before, s.after = max(before.Revision(), s.common), before.Tree().WithContext(s.ctx), after.Tree().WithContext(s.ctx)
	if s.since == s.common {
		s.before = s.base
	}
	for next, err := range s.from.Tree().Commits(before.Revision() + 1) {
		s.Fail(err)
		s.includesForgotten = next.ID != s.revision || before.Revision() != s.applied
		break
	}
	if !s.includesForgotten {
		for _, fact := range s.transaction.Facts {
			s.addChange(fact.Entity)
		}
		return
	}
	for _, tree := range []stardust.Tree{s.before, s.after} { // forgotten commits have lost some of their facts
		for entry, err := range tree.Walk("/") {
			s.Fail(err)
			s.addChange(entry.Record.Entity)
		}
	}
}

func (s *commitStep) addChange(entity int64) {
	if entity == 0 || s.bySource[entity] != nil || s.skipped[entity] || s.Err != nil {
		return
	}
	c := &change{entity: entity, beforeIn: s.before, before: s.NodeOrNil(s.before.Get(entity)), after: s.NodeOrNil(s.after.Get(entity))}
	if c.before == c.after || c.before != nil && c.after != nil && *c.before == *c.after {
		return
	}
	isLeftToBackup := s.isCoveredByBackup(c)
	contested := !isLeftToBackup && s.adjust != nil && s.callAdjustCallback(c)
	if isLeftToBackup || c.before == c.after {
		s.skipped[entity] = true
		return
	}
	c.lineage, c.now = s.lineageOf(entity), s.nodeInTarget(entity)
	if c.now != nil && s.byTarget[c.now.Entity] != nil {
		c.now = nil // one target node matches two equal nodes of the source, and can follow only the first
	}
	if c.now != nil {
		s.byTarget[c.now.Entity], c.theirs = c, s.targetChange(c.now.Entity)
		if contested && !s.copies[entity] {
			c.theirs.made, c.theirs.touched = true, true
		}
	}
	s.changes, s.bySource[entity] = append(s.changes, c), c
}

// nodeInTarget returns the target's node for one of the source, or nil.
func (s *commitStep) nodeInTarget(entity int64) *stardust.Record {
	now := s.target.node(s.counterpart(entity))
	if s.adjust == nil {
		return now
	}
	return s.nodeInTargetForStepper(entity, now)
}

// setCounterpart records the target's entity for a node of the source.
func (s *commitStep) setCounterpart(entity, inTarget int64) {
	if s.isTrial {
		s.onNewCounterpart(entity)
	}
	s.nodes[entity] = inTarget
}

// removeNodes repeats the source's removals, except where the target has changed the node or something in it.
func (s *commitStep) removeNodes() {
	goes := make(map[int64]bool)
	for _, c := range s.changes {
		s.canRemove(c, goes)
	}
	var going []*stardust.Record
	for _, c := range s.changes {
		if c.after != nil || c.now == nil || c.heir != 0 || c.isSetAside {
			continue
		}
		if !goes[c.now.Entity] {
			if !s.isInMovedDirectory(c) && !c.isMadeByBoth { // the directory's conflict stands for all in it
				c.conflict = KindRemoval
			}
			continue
		}
		going = append(going, c.now)
		c.now, c.isRemoved = nil, true
		if c.isCopy && c.common != nil { // the target's own version stays
			c.other = s.target.node(c.original)
		}
		if c.other != nil {
			c.conflict = KindRemoval
		}
		for above := s.bySource[c.before.Parent]; above != nil && above.after == nil; above = s.bySource[above.before.Parent] {
			above.partlyRemoved = true
		}
	}
	s.target.remove(goes, going...)
}

// canRemove reports whether a node can be removed with all its descendants. It caches the answer in known.
func (s *commitStep) canRemove(c *change, known map[int64]bool) bool {
	if c == nil || c.after != nil || c.now == nil || c.heir != 0 || c.isSetAside {
		return false
	}
	goes, isKnown := known[c.now.Entity]
	if isKnown {
		return goes
	}
	goes = !c.theirs.touched && c.now.Digest == c.before.Digest && !s.isInMovedDirectory(c) && s.keptBranchOf(c) == ""
	if goes && c.now.Kind != stardust.KindFile {
		for child, err := range s.target.Children(c.now.Entity) {
			s.Fail(err)
			goes = s.target.isMovedOrRemoved(child.Entity) || s.canRemove(s.byTarget[child.Entity], known)
			if !goes {
				break
			}
		}
	}
	known[c.now.Entity] = goes
	return goes
}

// isInMovedDirectory reports whether the source removed a node together with a directory above it
// that the target has moved. Such a directory stays whole.
func (s *commitStep) isInMovedDirectory(c *change) bool {
	for above := s.bySource[c.before.Parent]; above != nil && above.after == nil; above = s.bySource[above.before.Parent] {
		if above.theirs.moved {
			return true
		}
	}
	return false
}

// commit makes the step's edits one commit, and learns the entities of its new nodes.
func (s *commitStep) commit() {
	s.target.commit()
	for _, c := range s.changes {
		if c.now != nil && s.target.made[c.now.Entity] != 0 {
			s.nodes[c.entity] = s.target.made[c.now.Entity]
		}
	}
}

// commitPart commits the edits so far, if the step may be too large for one commit.
func (s *commitStep) commitPart() {
	if s.includesForgotten && !s.isTrial && s.target.edits >= editsPerCommit {
		s.target.commit()
	}
}

package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// A batch is repeated whole or not at all: half of a transfer between two files is worse than none.
//
//  1. It clashes if the target has changed anything that it has read or required, or has made one of its changes too.
//     Two withdrawals from one balance leave the same content, and are still two.
//  2. It clashes if it builds on a change that has met a conflict.
//  3. Otherwise it is merged on trial, and clashes if that meets any conflict.
//
// A batch that clashes changes no node of the target. What it wrote is kept in conflict copies.

// annotationOf returns the value that a commit gave an attribute of the root, or nil.
func annotationOf(t *stardust.Transaction, attribute string) *stardust.Document {
	for _, f := range t.Facts {
		value, ok := f.Value.(*stardust.Document)
		if ok && f.Entity == 0 && f.Attribute == attribute {
			return value
		}
	}
	return nil
}

// setAsideBatches decides which of the step's changes are left out with their batches.
func (s *commitStep) setAsideBatches(ctx context.Context, t *stardust.Transaction) error {
	read := s.readSet
	s.readSet, s.pending = nil, pendingBatches{}
	var isSetAside bool
	switch {
	case s.undoesLeftOutMerge():
		isSetAside = true
		for _, c := range s.changes {
			c.isSetAside = true
		}
	case read == nil:
		return nil
	case s.keepsToEntities:
		isStale, err := s.isTransactionStale(ctx, t, read)
		if err != nil {
			return err
		}
		isSetAside, s.keepsCopies = isStale, true
		for _, c := range s.changes {
			c.isSetAside = isStale
		}
		for i := 0; isStale && i < len(s.merges); i++ {
			s.keepBranchOf(ctx, s.merges[i])
		}
	default:
		aside, err := s.setAsideMerges(ctx, t)
		if err != nil {
			return err
		}
		isSetAside = len(aside) > 0
	}
	if isSetAside {
		s.beforeLastLeftOut = s.applied
	}
	s.target.together = !isSetAside
	return s.Err
}

// isTransactionStale reports whether the step, which has a program's transaction with some reads, conflicts with the target.
func (s *commitStep) isTransactionStale(ctx context.Context, t *stardust.Transaction, read *readset.Set) (bool, error) {
	for _, c := range s.changes {
		if s.includesForgotten && c.before != nil { // a forgotten batch may have read the node
			read.Nodes = append(read.Nodes, c.entity)
		}
	}
	isStale, err := s.readsAreStale(read)
	buildsOnMerge := slices.ContainsFunc(s.merges, func(m tree.MergeOf) bool { return s.hasUnmergedWork[m.Source] })
	if err != nil || isStale || buildsOnMerge || slices.ContainsFunc(s.changes, s.buildsOnStaleState) {
		return true, err
	}
	trial, err := s.trialStep(ctx, t)
	return err != nil || slices.ContainsFunc(trial.changes, func(c *change) bool {
		madeByBoth := c.before == nil && c.isRewritten() && !c.made
		return c.conflicts() || madeByBoth
	}), err
}

// buildsOnStaleState reports whether a change of the source builds on a state of its node that the
// target does not have.
func (s *commitStep) buildsOnStaleState(c *change) bool {
	switch {
	case s.differs[c.entity], s.copies[c.entity], c.after != nil && s.copies[c.after.Parent]:
		return true
	case c.before == nil:
		return false
	case c.now == nil:
		return true
	}
	// A replayed swap of names gives a node a new entity, so compare the content too.
	rewrittenThere := c.theirs.rewritten || c.theirs.made || c.now.Digest != c.before.Digest
	return c.isRewritten() && rewrittenThere || c.after != nil && c.isMovedOrCreated() && c.theirs.moved
}

// trialStep merges the step's commit without committing, and returns that step.
func (s *commitStep) trialStep(ctx context.Context, t *stardust.Transaction) (*commitStep, error) {
	trial, err := s.newStep(ctx, t, s.pendingBatches)
	if err != nil {
		return nil, err
	}
	trial.isTrial = true
	known := make(map[int64]int64)
	trial.onNewCounterpart = func(entity int64) {
		_, isNoted := known[entity]
		if !isNoted {
			known[entity] = s.nodes[entity]
		}
	}
	err = trial.runPhases(ctx, trial.mergePhases())
	for entity, counterpart := range known {
		s.nodes[entity] = counterpart
		if counterpart == 0 {
			delete(s.nodes, entity)
		}
	}
	return trial, err
}

// keepAsConflictCopy is placeNode for a change that is set aside. It keeps what the change has made or written in a
// conflict copy, and leaves out the rest.
func (s *commitStep) keepAsConflictCopy(c *change) error {
	if !s.keepsCopies || c.before != nil && !c.isRewritten() {
		if c.after != nil && c.before != nil {
			s.leaveOutAttributes(c)
		}
		c.dropped = c.clashes == nil || c.isMovedOrCreated()
		return s.Err
	}
	c.conflict = KindContent
	if c.now != nil && s.copies[c.entity] {
		return s.updateNode(c)
	}
	to, gone, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	if !s.copies[c.after.Parent] || gone || occupant != nil {
		to.Name = conflictName(to.Name, stardust.MaxNameLength)
	}
	s.copies[c.entity] = true
	return s.createNodeAt(c, to, gone)
}

// recordReads remembers which nodes a batch of the source has read, so that its replay can check
// them against the target.
func (r *replayer) recordReads(t *stardust.Transaction) error {
	nodes, rest := annotationOf(t, readset.NodesAnnotation), annotationOf(t, readset.Annotation)
	if err := r.recordMerges(t, nodes != nil || rest != nil); err != nil || nodes == nil && rest == nil {
		return err
	}
	var set readset.Set
	var err error
	if nodes != nil {
		err = nodes.Decode(&set.Nodes)
	}
	if rest != nil {
		// Between two kept revisions, a forget leaves only the last annotation of each kind.
		hidesOthers, failed := r.followsForgotten(t)
		err = cmp.Or(err, failed, rest.Decode(&set))
		set.Everything = set.Everything || hidesOthers || nodes == nil
	}
	r.readSet = cmp.Or(r.readSet, new(readset.Set))
	r.readSet.Add(&set)
	return err
}

// followsForgotten reports whether the source has forgotten a commit of its own just before the
// given commit.
func (r *replayer) followsForgotten(t *stardust.Transaction) (bool, error) {
	if t.ID-1 <= r.common {
		return false, nil
	}
	_, err := r.from.AsOf(t.ID - 1)
	if reads.IsForgotten(err) {
		return true, nil
	}
	return false, err
}

// readsAreStale reports whether the target differs from the source in anything that a batch has read. If not, the
// step's commit records the same reads, since it may have to be replayed again.
func (s *commitStep) readsAreStale(read *readset.Set) (stale bool, err error) {
	stale = read.Everything && s.targetEdited
	s.carried.Everything = read.Everything
	// check runs a test on a node of the source that the target knows, and returns its entity there.
	check := func(entity int64, isStale func(source, target int64) (bool, error)) (target int64) {
		if stale || err != nil {
			return 0
		}
		target, err = s.targetEntity(entity)
		if err == nil {
			stale, err = isStale(entity, target)
		}
		return target
	}
	for _, entity := range read.Nodes {
		target := check(entity, func(source, _ int64) (bool, error) { return s.isStale(source) })
		s.carried.Nodes = append(s.carried.Nodes, max(target, 0))
	}
	for _, directory := range read.Listed {
		target := check(directory, s.isListingStale)
		if target != noEntity {
			s.carried.Listed = append(s.carried.Listed, target)
		}
	}
	for _, name := range read.Absent {
		name.Parent = check(name.Parent, func(source, target int64) (bool, error) {
			return s.isNameTakenInTarget(source, readset.Name{Parent: target, Hash: name.Hash})
		})
		s.carried.Absent = append(s.carried.Absent, name)
	}
	return stale, err
}

// noEntity stands for the entity of a node that the target lacks.
const noEntity = -1

// targetEntity returns the entity that a node of the source has in the target. For a directory that the
// step makes, it is that of the directory with which it would be merged.
func (s *commitStep) targetEntity(entity int64) (int64, error) {
	if entity == 0 {
		return 0, nil
	}
	now, err := s.nodeInTarget(entity)
	if now != nil {
		return now.Entity, nil
	}
	if err != nil || !s.createsNode(entity) {
		return noEntity, err
	}
	made := s.bySource[entity].after
	parent, err := s.targetEntity(made.Parent)
	if parent == noEntity {
		return noEntity, err
	}
	now, err = s.target.nodeAt(reads.Slot{Parent: parent, Name: made.Name})
	if now == nil || now.Kind == stardust.KindFile || s.byTarget[now.Entity] != nil {
		return noEntity, err
	}
	return now.Entity, nil
}

// createsNode reports whether a node of the source is created by the commit that is being replayed.
func (s *commitStep) createsNode(entity int64) bool {
	c := s.bySource[entity]
	return c != nil && c.before == nil
}

// isStale reports whether a node that the source read is missing or different in the target.
func (s *commitStep) isStale(entity int64) (bool, error) {
	ours, err := recordOrNil(s.before.Get(entity))
	if ours == nil {
		return false, err
	}
	now, err := s.nodeInTarget(entity)
	if now == nil || now.Digest != ours.Digest || s.differs[entity] {
		return true, err
	}
	return s.targetTouched(now.Entity)
}

// isListingStale reports whether a directory has other children in the target than it had for the source.
func (s *commitStep) isListingStale(source, target int64) (bool, error) {
	if target == noEntity {
		return false, nil // the directory itself is stale, or only the batch has made it
	}
	ours := 0
	for child, err := range s.before.Children(source) {
		if s.createsNode(source) {
			break // a new directory had no children
		}
		stale := false
		if err == nil {
			stale, err = s.isStale(child.Entity)
		}
		if stale || err != nil {
			return true, err
		}
		ours++
	}
	for _, err := range s.target.Children(target) {
		ours--
		if ours < 0 || err != nil {
			return true, err
		}
	}
	return false, nil
}

// isNameTakenInTarget reports whether the target has a name that a directory of the source lacked.
func (s *commitStep) isNameTakenInTarget(source int64, name readset.Name) (bool, error) {
	if name.Parent == noEntity {
		return false, nil
	}
	names, err := s.namesInTarget(name.Parent)
	if err != nil || names[name] == "" {
		return false, err
	}
	occupant, err := s.target.nodeAt(reads.Slot{Parent: name.Parent, Name: names[name]})
	if occupant == nil {
		return false, err
	}
	// The batch itself may have freed the name.
	c := s.byTarget[occupant.Entity]
	return c == nil || c.before == nil || reads.SlotOf(c.before) != reads.Slot{Parent: source, Name: occupant.Name}, nil
}

// namesInTarget returns the names that a directory of the target had before the replay.
func (r *replayer) namesInTarget(directory int64) (map[readset.Name]string, error) {
	if r.names[directory] != nil {
		return r.names[directory], nil
	}
	names := make(map[readset.Name]string)
	for child, err := range r.theirs.Children(directory) {
		if _, err := recordOrNil(child, err); err != nil { // the replay may have made the directory
			return nil, err
		}
		names[readset.NewName(directory, child.Name)] = child.Name
	}
	r.names[directory] = names
	return names, nil
}

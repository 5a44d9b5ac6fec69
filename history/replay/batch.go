package replay

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust"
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

// checkBatchConflict reports whether the commit being replayed, or a forgotten commit that is
// replayed with it, is a batch, and whether that batch conflicts with the target.
func (s *commitStep) checkBatchConflict(ctx context.Context, t *stardust.Transaction) (together, clashes bool, err error) {
	reads := s.reads
	if reads == nil {
		return false, false, nil
	}
	s.reads = nil
	for _, c := range s.changes {
		if s.includesForgotten && c.before != nil { // a forgotten batch may have read the node
			reads.Nodes = append(reads.Nodes, c.entity)
		}
	}
	clashes, err = s.readsAreStale(reads)
	if err != nil || clashes || slices.ContainsFunc(s.changes, s.buildsOnStaleState) {
		return true, true, err
	}
	clashes, err = s.trialMerge(ctx, t)
	return true, clashes, err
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

// trialMerge merges a commit without committing, and reports whether that meets a conflict.
func (r *replayer) trialMerge(ctx context.Context, t *stardust.Transaction) (bool, error) {
	s, err := r.newStep(ctx, t)
	if err != nil {
		return false, err
	}
	s.includesForgotten = false // so that the trial never commits early
	known := make(map[int64]int64)
	for _, c := range s.changes {
		known[c.entity] = r.nodes[c.entity]
	}
	err = s.runPhases(ctx, s.mergePhases())
	for entity, counterpart := range known {
		r.nodes[entity] = counterpart
		if counterpart == 0 {
			delete(r.nodes, entity)
		}
	}
	return slices.ContainsFunc(s.changes, func(c *change) bool {
		madeByBoth := c.before == nil && c.isRewritten() && !c.made
		return c.conflicts() || madeByBoth
	}), err
}

// keepAsConflictCopies keeps what a batch made or wrote in conflict copies, and leaves out its other changes.
func (s *commitStep) keepAsConflictCopies(context.Context) error {
	s.reason = ReasonTransaction
	for _, c := range s.changes {
		if err := s.keepAsConflictCopy(c); err != nil {
			return err
		}
		if err := s.commitPart(); err != nil {
			return err
		}
	}
	return nil
}

func (s *commitStep) keepAsConflictCopy(c *change) error {
	if c == nil || c.positioned || c.leftOut != "" {
		return nil
	}
	c.positioned = true
	if c.before != nil && !c.isRewritten() {
		c.dropped = true
		return nil
	}
	c.conflict = true
	if c.now != nil && s.copies[c.entity] {
		return s.updateNode(c)
	}
	if err := s.keepAsConflictCopy(s.bySource[c.after.Parent]); err != nil {
		return err
	}
	to, gone, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	if !s.copies[c.after.Parent] || gone || occupant != nil {
		to.name = conflictName(to.name, stardust.MaxNameLength)
	}
	s.copies[c.entity] = true
	return s.createNodeAt(c, to, gone)
}

// recordReads remembers which nodes a batch of the source has read, so that its replay can check
// them against the target.
func (r *replayer) recordReads(t *stardust.Transaction) error {
	nodes, rest := annotationOf(t, readset.NodesAnnotation), annotationOf(t, readset.Annotation)
	if nodes == nil && rest == nil {
		return nil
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
	r.reads = cmp.Or(r.reads, new(readset.Set))
	r.reads.Add(&set)
	return err
}

// followsForgotten reports whether the source has forgotten a commit of its own just before the
// given commit.
func (r *replayer) followsForgotten(t *stardust.Transaction) (bool, error) {
	if t.ID-1 <= r.common {
		return false, nil
	}
	_, err := r.from.AsOf(t.ID - 1)
	e, ok := errors.AsType[*stardust.Error](err)
	if ok && e.Code == stardust.CodeForgotten {
		return true, nil
	}
	return false, err
}

// readsAreStale reports whether the target differs from the source in anything that a batch has read. If not, the
// step's commit records the same reads, since it may have to be replayed again.
func (s *commitStep) readsAreStale(reads *readset.Set) (stale bool, err error) {
	stale = reads.Everything && s.targetEdited
	s.carried.Everything = reads.Everything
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
	for _, entity := range reads.Nodes {
		target := check(entity, func(source, _ int64) (bool, error) { return s.isStale(source) })
		s.carried.Nodes = append(s.carried.Nodes, max(target, 0))
	}
	for _, directory := range reads.Listed {
		target := check(directory, s.isListingStale)
		if target != noEntity {
			s.carried.Listed = append(s.carried.Listed, target)
		}
	}
	for _, name := range reads.Absent {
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
	now, err = s.target.nodeAt(slot{parent, made.Name})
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
	occupant, err := s.target.nodeAt(slot{name.Parent, names[name]})
	if occupant == nil {
		return false, err
	}
	// The batch itself may have freed the name.
	c := s.byTarget[occupant.Entity]
	return c == nil || c.before == nil || slotOf(c.before) != slot{source, occupant.Name}, nil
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

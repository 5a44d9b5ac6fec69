package replay

import (
	"cmp"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// recordReads remembers what a commit has read, if it is a batch, for the step that it is part of.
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

// followsForgotten reports whether the source has forgotten a commit of its own just before another.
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

// readsAreStale reports whether the target differs from the source in anything that a batch has read. If not,
// the step carries that along: its commit may have to be replayed again.
func (s *step) readsAreStale(reads *readset.Set) (stale bool, err error) {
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
			return s.isTaken(source, readset.Name{Parent: target, Hash: name.Hash})
		})
		s.carried.Absent = append(s.carried.Absent, name)
	}
	return stale, err
}

// noEntity stands for the entity of a node that the target lacks.
const noEntity = -1

// targetEntity returns the entity that a node of the source has in the target. For a directory that the
// step makes, it is that of the directory with which it would be merged.
func (s *step) targetEntity(entity int64) (int64, error) {
	if entity == 0 {
		return 0, nil
	}
	now, err := s.counterpart(entity)
	if now != nil {
		return now.Entity, nil
	}
	if err != nil || !s.makes(entity) {
		return noEntity, err
	}
	made := s.bySource[entity].after
	parent, err := s.targetEntity(made.Parent)
	if parent == noEntity {
		return noEntity, err
	}
	now, err = s.target.occupant(slot{parent, made.Name})
	if now == nil || now.Kind == stardust.KindFile || s.byTarget[now.Entity] != nil {
		return noEntity, err
	}
	return now.Entity, nil
}

// makes reports whether a node of the source is new in this step.
func (s *step) makes(entity int64) bool {
	c := s.bySource[entity]
	return c != nil && c.before == nil
}

// isStale reports whether a node is not in the target what it was for the source.
func (s *step) isStale(entity int64) (bool, error) {
	ours, err := orNil(s.before.Get(entity))
	if ours == nil {
		return false, err
	}
	now, err := s.counterpart(entity)
	if now == nil || now.Digest != ours.Digest || s.differs[entity] {
		return true, err
	}
	return s.targetTouched(now.Entity)
}

// isListingStale reports whether a directory has other children in the target than it had for the source.
func (s *step) isListingStale(source, target int64) (bool, error) {
	if target == noEntity {
		return false, nil // the directory itself is stale, or only the batch has made it
	}
	ours := 0
	for child, err := range s.before.Children(source) {
		if s.makes(source) {
			break // it had none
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

// isTaken reports whether the target has a name that a directory of the source lacked.
func (s *step) isTaken(source int64, name readset.Name) (bool, error) {
	if name.Parent == noEntity {
		return false, nil
	}
	names, err := s.theirNames(name.Parent)
	if err != nil || names[name] == "" {
		return false, err
	}
	occupant, err := s.target.occupant(slot{name.Parent, names[name]})
	if occupant == nil {
		return false, err
	}
	// The batch itself may have freed the name.
	c := s.byTarget[occupant.Entity]
	return c == nil || c.before == nil || slotOf(c.before) != slot{source, occupant.Name}, nil
}

// theirNames returns the names that a directory of the target had before the replay.
func (r *replayer) theirNames(directory int64) (map[readset.Name]string, error) {
	if r.names[directory] != nil {
		return r.names[directory], nil
	}
	names := make(map[readset.Name]string)
	for child, err := range r.theirs.Children(directory) {
		if _, err := orNil(child, err); err != nil { // the replay may have made the directory
			return nil, err
		}
		names[readset.NewName(directory, child.Name)] = child.Name
	}
	r.names[directory] = names
	return names, nil
}

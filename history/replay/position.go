package replay

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// conflictName returns a name of at most longest bytes for the source's side of a conflict.
func conflictName(name string, longest int) string {
	suffix := tree.ConflictInfix + strings.ToLower(rand.Text()[:8])
	return strings.ToValidUTF8(name[:min(len(name), longest-len(suffix))], "") + suffix
}

// isMovedOrCreated reports whether the source created a node, or gave it another parent or name.
func (c *change) isMovedOrCreated() bool {
	return c.before == nil || c.isRejoined || c.before.Parent != c.after.Parent || c.before.Name != c.after.Name
}

// isRewritten reports whether the source gave a file new content.
func (c *change) isRewritten() bool {
	return c.after != nil && c.after.Kind == stardust.KindFile && (c.before == nil || c.before.Digest != c.after.Digest)
}

// bringsContent reports whether the source gave a file new content, and has not merely taken back its own change of a file
// that the target has rewritten.
func (c *change) bringsContent() bool {
	if c.theirs.rewritten && c.after.Digest == c.theirs.was.Digest {
		return false
	}
	return c.isRewritten()
}

// isRewrittenByBoth reports whether both sides gave a file new content, and not the same.
func (c *change) isRewrittenByBoth() bool {
	if !c.isRewritten() || !c.bringsContent() || c.now.Digest == c.after.Digest {
		return false
	}
	return c.theirs.made || c.theirs.rewritten || c.before == nil || c.now.Digest != c.before.Digest
}

// parkMovedNodes temporarily moves to the root each node that will get a new name or directory. Then their names are free, and
// they are in no directory that is removed or moved. A batch commits only the difference that it makes, so nobody
// sees them there.
func (s *commitStep) parkMovedNodes(context.Context) error {
	for _, c := range s.changes {
		if c.now == nil || c.after == nil || c.leftOut != "" || c.isSetAside || !c.isMovedOrCreated() || c.isRewrittenByBoth() || c.theirs.made || c.theirs.moved {
			continue
		}
		exists, err := s.willHaveDirectory(c.after.Parent)
		if exists {
			c.parked = new(reads.SlotOf(c.now))
			c.now, err = s.target.move(c.now, reads.Slot{Name: conflictName(c.now.Name, stardust.MaxNameLength)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// willHaveDirectory reports whether the target has a directory of the source, or gets it in this step.
func (s *commitStep) willHaveDirectory(entity int64) (bool, error) {
	c := s.bySource[entity]
	if entity == 0 || c != nil && c.before == nil && c.leftOut == "" {
		return true, nil
	}
	directory, err := s.nodeInTarget(entity)
	return directory != nil, err
}

// moveNodes moves each changed node that the target has to its new name and directory.
func (s *commitStep) moveNodes(context.Context) error {
	for _, c := range s.changes {
		if c.now == nil || c.isSetAside {
			continue
		}
		if err := s.placeNode(c); err != nil {
			return err
		}
	}
	return nil
}

// createNodes creates the changed nodes that the target lacks, and the conflict copies of those that are set aside.
func (s *commitStep) createNodes(context.Context) error {
	for _, c := range s.changes {
		if err := s.placeNode(c); err != nil {
			return err
		}
		if err := s.commitPart(); err != nil {
			return err
		}
	}
	return nil
}

// placeNode gives a node its name and directory in the target, once.
func (s *commitStep) placeNode(c *change) error {
	if c == nil || c.positioned || c.leftOut != "" {
		return nil
	}
	c.positioned = true
	switch {
	case c.isSetAside:
		return s.keepAsConflictCopy(c)
	case c.after == nil:
	case c.now == nil && c.before == nil:
		return s.createNode(c, "")
	case c.now == nil && c.after.Kind != stardust.KindFile: // the target has removed the directory with all its contents
		s.leaveOutAttributes(c)
		if c.isMovedOrCreated() && !s.isInCommonPlace(c) {
			c.conflict = KindRemoved
		}
	case c.now == nil && s.isAsInCommon(c):
	case c.now == nil:
		return s.createNode(c, KindRemoved)
	case c.isRewrittenByBoth():
		return s.createNode(c, KindContent)
	case c.isMovedOrCreated():
		return s.moveNode(c)
	}
	return nil
}

// destination returns the name and directory that a node should get in the target, and the node that has that name
// now. If the directory is gone, it returns the root instead.
func (s *commitStep) destination(c *change) (to reads.Slot, isParentMissing bool, occupant *stardust.Record, err error) {
	to.Name = c.after.Name
	if entity := c.after.Parent; entity != 0 {
		if err := s.placeNode(s.bySource[entity]); err != nil {
			return to, false, nil, err
		}
		directory, err := s.nodeInTarget(entity)
		if err != nil || directory == nil {
			return to, true, nil, err
		}
		to.Parent = directory.Entity
	}
	occupant, err = s.target.nodeAt(to)
	return to, false, occupant, err
}

// createNode creates a node, unless the target has created an equal one. If conflict is not empty, it is the
// [Conflict.Kind] for which the node gets the name of a conflict copy.
func (s *commitStep) createNode(c *change, conflict string) error {
	to, isParentMissing, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	isEqual := occupant != nil && occupant.Kind == c.after.Kind && occupant.Digest == c.after.Digest
	if isEqual && !s.ourBranches[c.entity] && !s.theirBranches[occupant.Entity] {
		s.joinEqualNode(c, occupant)
		return s.Err
	}
	switch {
	case conflict != "":
		c.conflict, c.other, c.isCopy = conflict, c.now, true
		c.original = s.target.committedEntity(c.now)
	case isParentMissing:
		c.conflict = KindDirectory
	case occupant != nil:
		c.conflict, c.other = KindName, occupant
	}
	if c.conflict != "" {
		to.Name = conflictName(to.Name, stardust.MaxNameLength)
	}
	return s.createNodeAt(c, to, isParentMissing)
}

// joinEqualNode makes a node of the target the counterpart of a new one with the same place and content.
func (s *commitStep) joinEqualNode(c *change, equal *stardust.Record) {
	c.before, c.now, c.made = nil, equal, equal.Entity < 0
	s.setCounterpart(c.entity, equal.Entity)
	if s.adjust == nil {
		var err error
		c.theirs, err = s.targetChange(equal.Entity)
		s.Fail(err)
		c.isMadeByBoth = c.theirs.made
	}
}

// createNodeAt creates a node under a name that is free. isParentMissing says that the node's own
// directory is missing in the target.
func (s *commitStep) createNodeAt(c *change, to reads.Slot, isParentMissing bool) error {
	attributes, err := s.attributesOfNew(c, isParentMissing)
	if err != nil {
		return err
	}
	c.now, err = s.target.create(*c.after, to, attributes)
	if err != nil {
		return err
	}
	c.made = true
	s.setCounterpart(c.entity, c.now.Entity)
	return nil
}

// moveNode moves a node that the target has.
func (s *commitStep) moveNode(c *change) error {
	to, isParentMissing, occupant, err := s.destination(c)
	if err != nil || occupant != nil && occupant.Entity == c.now.Entity {
		return err
	}
	switch {
	case c.theirs.moved && s.isInCommonPlace(c):
		return nil
	case isParentMissing:
		return s.cancelMove(c)
	case c.theirs.made || c.theirs.moved:
		c.dropped = true
		return nil
	case occupant != nil:
		c.conflict, c.other = cmp.Or(c.conflict, KindName), cmp.Or(c.other, occupant)
		to.Name = conflictName(to.Name, stardust.MaxNameLength)
	}
	c.now, err = s.target.move(c.now, to)
	if errors.Is(err, errIntoItself) { // the target has moved the directory into the node
		return s.cancelMove(c)
	}
	return err
}

// cancelMove returns a node that cannot be moved to its old name. If that name is taken or its directory is gone, the node
// stays parked in the root.
func (s *commitStep) cancelMove(c *change) error {
	c.conflict, c.other = KindMove, nil
	if c.parked == nil {
		return nil
	}
	if c.parked.Parent != 0 {
		directory, err := s.target.node(c.parked.Parent)
		if directory == nil {
			return err
		}
	}
	occupant, err := s.target.nodeAt(*c.parked)
	if err == nil && occupant == nil {
		c.now, err = s.target.move(c.now, *c.parked)
	}
	if errors.Is(err, errIntoItself) {
		return nil
	}
	return err
}

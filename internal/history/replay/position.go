package replay

import (
	"cmp"
	"crypto/rand"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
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
func (s *commitStep) parkMovedNodes() {
	for _, c := range s.changes {
		if c.now == nil || c.after == nil || c.leftOut != "" || c.isSetAside || !c.isMovedOrCreated() || c.isRewrittenByBoth() || c.theirs.made || c.theirs.moved {
			continue
		}
		parent := s.bySource[c.after.Parent]
		if parent != nil && parent.before == nil && parent.leftOut == "" || !s.isRemovedDirectory(c.after.Parent) {
			c.parked = new(reads.SlotOf(c.now))
			c.now = s.target.move(c.now, reads.Slot{Name: conflictName(c.now.Name, stardust.MaxNameLength)})
		}
	}
}

// moveNodes moves each changed node that the target has to its new name and directory.
func (s *commitStep) moveNodes() {
	for _, c := range s.changes {
		if c.now != nil && !c.isSetAside {
			s.placeNode(c)
		}
	}
}

// createNodes creates the changed nodes that the target lacks, and the conflict copies of those that are set aside.
func (s *commitStep) createNodes() {
	for _, c := range s.changes {
		s.placeNode(c)
		s.commitPart()
	}
}

// placeNode gives a node its name and directory in the target, once.
func (s *commitStep) placeNode(c *change) {
	if c == nil || c.positioned || c.leftOut != "" || s.Err != nil {
		return
	}
	c.positioned = true
	switch {
	case c.isSetAside:
		s.keepAsConflictCopy(c)
	case c.after == nil:
	case c.now == nil && (c.before == nil || c.after.Kind != stardust.KindFile && s.neverArrived[c.entity]):
		s.createNode(c, "")
	case c.now == nil && c.after.Kind != stardust.KindFile: // the target has removed the directory with all its contents
		s.leaveOutAttributes(c)
		if c.isMovedOrCreated() && !s.isInCommonPlace(c) {
			c.conflict = KindRemoved
		}
	case c.now == nil && s.isAsInCommon(c):
	case c.now == nil:
		s.createNode(c, KindRemoved)
	case c.isRewrittenByBoth():
		s.createNode(c, KindContent)
	case c.isMovedOrCreated():
		s.moveNode(c)
	}
}

// destination returns the name and directory that a node should get in the target, and the node that has that name
// now. If the target has removed that directory but has the node elsewhere, it returns the node's present directory.
func (s *commitStep) destination(c *change) (to reads.Slot, occupant *stardust.Record) {
	s.placeNode(s.bySource[c.after.Parent])
	to.Name = c.after.Name
	if c.now != nil && s.isRemovedDirectory(c.after.Parent) {
		to.Parent = c.now.Parent
	} else {
		to.Parent = s.directoryInTarget(c.after.Parent)
	}
	return to, s.target.nodeAt(to)
}

// createNode creates a node, unless the target has created an equal one. If conflict is not empty, it is the
// [Conflict.Kind] for which the node gets the name of a conflict copy.
func (s *commitStep) createNode(c *change, conflict string) {
	to, occupant := s.destination(c)
	isEqual := occupant != nil && occupant.Kind == c.after.Kind && occupant.Digest == c.after.Digest
	switch {
	case isEqual && !s.ourBranches[c.entity] && !s.theirBranches[occupant.Entity]:
		s.joinEqualNode(c, occupant)
		return
	case conflict != "":
		c.conflict, c.other, c.isCopy = conflict, c.now, true
		c.original = s.target.committedEntity(c.now)
	case s.broughtBack[c.after.Parent]:
		c.conflict = KindDirectory
	case occupant != nil:
		c.conflict, c.other = KindName, occupant
	}
	s.createNodeAt(c, to, c.conflict != "")
}

// joinEqualNode makes a node of the target the counterpart of a new one with the same place and content.
func (s *commitStep) joinEqualNode(c *change, equal *stardust.Record) {
	c.before, c.now, c.made = nil, equal, equal.Entity < 0
	s.setCounterpart(c.entity, equal.Entity)
	if s.adjust == nil {
		c.theirs = s.targetChange(equal.Entity)
		c.isMadeByBoth = c.theirs.made
	}
}

// createNodeAt creates a node under a name that is free, or under that of a conflict copy.
func (s *commitStep) createNodeAt(c *change, to reads.Slot, asCopy bool) {
	if asCopy {
		to.Name = conflictName(to.Name, stardust.MaxNameLength)
	}
	attributes, err := nodes.AttributesToCopy(s.after, c.entity, true)
	s.Fail(err)
	c.now, c.made = s.target.create(*c.after, to, attributes), true
	s.setCounterpart(c.entity, c.now.Entity)
}

// moveNode moves a node that the target has.
func (s *commitStep) moveNode(c *change) {
	to, occupant := s.destination(c)
	isDirectoryRemoved := s.isRemovedDirectory(c.after.Parent)
	switch {
	case !isDirectoryRemoved && occupant != nil && occupant.Entity == c.now.Entity:
	case c.theirs.moved && s.isInCommonPlace(c):
	case !isDirectoryRemoved && (c.theirs.made || c.theirs.moved):
		c.dropped = true
	case isDirectoryRemoved, s.target.isWithin(to, c.now): // the target may have moved the directory into the node
		s.cancelMove(c)
	default:
		if occupant != nil {
			c.conflict, c.other = cmp.Or(c.conflict, KindName), cmp.Or(c.other, occupant)
			to.Name = conflictName(to.Name, stardust.MaxNameLength)
		}
		c.now = s.target.move(c.now, to)
	}
}

// cancelMove returns a node that cannot be moved to its old name. If the step has removed the old directory or moved it
// into the node, the node goes to the nearest directory that was above.
func (s *commitStep) cancelMove(c *change) {
	c.conflict, c.other = KindMove, nil
	if c.parked == nil {
		return
	}
	to := *c.parked
	for to.Parent != 0 && s.Err == nil && (s.target.node(to.Parent) == nil || s.target.isWithin(to, c.now)) {
		former, err := s.target.Get(to.Parent)
		s.Fail(err)
		to.Parent = former.Parent
	}
	if to != *c.parked || s.target.nodeAt(to) != nil {
		to.Name = conflictName(to.Name, stardust.MaxNameLength)
	}
	c.now = s.target.move(c.now, to)
}

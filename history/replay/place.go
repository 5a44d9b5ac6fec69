package replay

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
)

// asideName returns a name of at most longest bytes for the source's side of a conflict.
func asideName(name string, longest int) string {
	suffix := ".conflict-" + strings.ToLower(rand.Text()[:8])
	return strings.ToValidUTF8(name[:min(len(name), longest-len(suffix))], "") + suffix
}

// moved reports whether the source gave a node a place that it did not have.
func (c *change) moved() bool {
	return c.before == nil || c.before.Parent != c.after.Parent || c.before.Name != c.after.Name
}

// rewritten reports whether the source gave a file new content.
func (c *change) rewritten() bool {
	return c.after != nil && c.after.Kind == stardust.KindFile && (c.before == nil || c.before.Digest != c.after.Digest)
}

// contested reports whether both sides gave a file new content, and not the same.
func (c *change) contested() bool {
	if !c.rewritten() || c.now.Digest == c.after.Digest {
		return false
	}
	return c.theirs.made || c.theirs.rewritten || c.before == nil || c.now.Digest != c.before.Digest
}

// move places the nodes that the target has.
func (s *step) move(context.Context) error {
	for _, c := range s.changes {
		if c.now == nil {
			continue
		}
		if err := s.place(c); err != nil {
			return err
		}
	}
	return s.flush()
}

// create places the others.
func (s *step) create(context.Context) error {
	for _, c := range s.changes {
		if err := s.place(c); err != nil {
			return err
		}
	}
	return s.flush()
}

// place gives a node its name and directory in the target, once.
func (s *step) place(c *change) error {
	if c == nil || c.placed || c.after == nil || c.leftOut != "" {
		return nil
	}
	c.placed = true
	switch {
	case c.now == nil && c.before != nil && c.after.Kind != stardust.KindFile:
		c.conflict = c.moved() // the target has removed all that was in it
		return nil
	case c.now == nil:
		return s.make(c, c.before != nil)
	case c.contested():
		return s.make(c, true)
	case c.moved():
		return s.relocate(c)
	}
	return nil
}

// destination returns the name and directory that a node should have, and the node that has
// them. The directory is the root if its own is gone.
func (s *step) destination(c *change) (to stardust.NewNode, gone bool, occupant *stardust.Record, err error) {
	to.Name = c.after.Name
	if entity := c.after.Parent; entity != 0 {
		parent := s.bySource[entity]
		if err := s.place(parent); err != nil {
			return to, false, nil, err
		}
		if parent != nil && parent.position > 0 {
			to.Under = parent.position
			return to, false, nil, nil
		}
		directory, err := s.counterpart(entity)
		if err != nil || directory == nil {
			return to, true, nil, err
		}
		to.Parent = directory.Entity
	}
	if occupant, err = orNil(s.target.Lookup(to.Parent, to.Name)); occupant == nil {
		return to, false, nil, err
	}
	if leaving := s.byTarget[occupant.Entity]; leaving != nil && !leaving.placed && leaving.after != nil && leaving.leftOut == "" {
		if err := s.place(leaving); err != nil {
			return to, false, nil, err
		}
		return s.destination(c)
	}
	return to, false, occupant, nil
}

// make creates a node, unless the target has made the same one. With aside it gets another name.
func (s *step) make(c *change, aside bool) error {
	node, gone, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	if occupant != nil && occupant.Kind == c.after.Kind && occupant.Digest == c.after.Digest {
		c.before, c.now, s.nodes[c.entity] = nil, occupant, occupant.Entity
		return nil
	}
	if c.conflict = aside || gone || occupant != nil; c.conflict {
		node.Name = asideName(node.Name, stardust.MaxNameLength)
	}
	if c.after.Kind == stardust.KindFile {
		node.Digest = &c.after.Digest
	}
	if node.Attributes, err = s.attributesOfNew(c, gone); err != nil {
		return err
	}
	s.batch, s.batched = append(s.batch, node), append(s.batched, c)
	if c.made, c.position = true, len(s.batch); c.position == stardust.MaxNodes {
		return s.flush()
	}
	return nil
}

// flush creates the batch's nodes in one commit.
func (s *step) flush() error {
	if len(s.batch) == 0 {
		return nil
	}
	records, err := s.target.Create(s.batch...)
	if err != nil {
		return err
	}
	for i, c := range s.batched {
		c.now, c.position, s.nodes[c.entity] = &records[i], 0, records[i].Entity
	}
	s.batch, s.batched = nil, nil
	return nil
}

// relocate moves a node that the target has.
func (s *step) relocate(c *change) error {
	if err := s.place(s.bySource[c.after.Parent]); err != nil {
		return err
	}
	if err := s.flush(); err != nil { // the directory may be new
		return err
	}
	to, gone, occupant, err := s.destination(c)
	if err != nil || occupant != nil && occupant.Entity == c.now.Entity {
		return err
	}
	if gone {
		c.conflict = true // it stays where it is
		return nil
	}
	if c.theirs.made || c.theirs.moved {
		c.dropped = true
		return nil
	}
	if c.conflict = occupant != nil; c.conflict {
		to.Name = asideName(to.Name, stardust.MaxNameLength)
	}
	moved, err := s.target.Move(c.now.Entity, to.Parent, to.Name, 0, false)
	if errors.Is(err, stardust.StatusInvalidArgument) {
		c.conflict = true // the target has moved the directory into the node
		return nil
	}
	c.now = &moved
	return err
}

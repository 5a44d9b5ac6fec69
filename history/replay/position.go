package replay

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// asideName returns a name of at most longest bytes for the source's side of a conflict.
func asideName(name string, longest int) string {
	suffix := tree.ConflictInfix + strings.ToLower(rand.Text()[:8])
	return strings.ToValidUTF8(name[:min(len(name), longest-len(suffix))], "") + suffix
}

// moved reports whether the source created a node, or gave it another parent or name.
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

// park moves the nodes that will get a new slot to the root. Then their names are free, and they are in no
// directory that is removed or moved. A batch commits only the difference that it makes, so nobody sees them there.
func (s *step) park(context.Context) error {
	for _, c := range s.changes {
		if c.now == nil || c.after == nil || c.leftOut != "" || !c.moved() || c.contested() || c.theirs.made || c.theirs.moved {
			continue
		}
		exists, err := s.willHave(c.after.Parent)
		if exists {
			c.parked = new(slotOf(c.now))
			c.now, err = s.target.move(c.now, slot{name: asideName(c.now.Name, stardust.MaxNameLength)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// willHave reports whether the target has a directory of the source, or gets it in this step.
func (s *step) willHave(entity int64) (bool, error) {
	c := s.bySource[entity]
	if entity == 0 || c != nil && c.before == nil && c.leftOut == "" {
		return true, nil
	}
	directory, err := s.counterpart(entity)
	return directory != nil, err
}

// move positions the nodes that the target has.
func (s *step) move(context.Context) error {
	for _, c := range s.changes {
		if c.now == nil {
			continue
		}
		if err := s.position(c); err != nil {
			return err
		}
	}
	return nil
}

// create positions the remaining nodes, which the target lacks.
func (s *step) create(context.Context) error {
	for _, c := range s.changes {
		if err := s.position(c); err != nil {
			return err
		}
		if err := s.commitPart(); err != nil {
			return err
		}
	}
	return nil
}

// position gives a node its name and directory in the target, once.
func (s *step) position(c *change) error {
	if c == nil || c.positioned || c.after == nil || c.leftOut != "" {
		return nil
	}
	c.positioned = true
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
func (s *step) destination(c *change) (to slot, gone bool, occupant *stardust.Record, err error) {
	to.name = c.after.Name
	if entity := c.after.Parent; entity != 0 {
		if err := s.position(s.bySource[entity]); err != nil {
			return to, false, nil, err
		}
		directory, err := s.counterpart(entity)
		if err != nil || directory == nil {
			return to, true, nil, err
		}
		to.parent = directory.Entity
	}
	occupant, err = s.target.occupant(to)
	return to, false, occupant, err
}

// make creates a node, unless the target has made the same one. With aside it gets another name.
func (s *step) make(c *change, aside bool) error {
	to, gone, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	if occupant != nil && occupant.Kind == c.after.Kind && occupant.Digest == c.after.Digest {
		c.before, c.now, s.nodes[c.entity] = nil, occupant, occupant.Entity
		c.made = occupant.Entity < 0
		return nil
	}
	c.conflict = aside || gone || occupant != nil
	if c.conflict {
		to.name = asideName(to.name, stardust.MaxNameLength)
	}
	return s.makeAt(c, to, gone)
}

// makeAt creates a node under a name that is free. gone is that of destination.
func (s *step) makeAt(c *change, to slot, gone bool) error {
	attributes, err := s.attributesOfNew(c, gone)
	if err != nil {
		return err
	}
	c.now, err = s.target.create(*c.after, to, attributes)
	if err != nil {
		return err
	}
	c.made, s.nodes[c.entity] = true, c.now.Entity
	return nil
}

// relocate moves a node that the target has.
func (s *step) relocate(c *change) error {
	to, gone, occupant, err := s.destination(c)
	if err != nil || occupant != nil && occupant.Entity == c.now.Entity {
		return err
	}
	if gone {
		return s.stay(c)
	}
	if c.theirs.made || c.theirs.moved {
		c.dropped = true
		return nil
	}
	c.conflict = occupant != nil
	if c.conflict {
		to.name = asideName(to.name, stardust.MaxNameLength)
	}
	c.now, err = s.target.move(c.now, to)
	if errors.Is(err, errIntoItself) { // the target has moved the directory into the node
		return s.stay(c)
	}
	return err
}

// stay leaves a node that cannot move where it was. If that slot is gone or taken, the node stays in the root.
func (s *step) stay(c *change) error {
	c.conflict = true
	if c.parked == nil {
		return nil
	}
	if c.parked.parent != 0 {
		directory, err := s.target.node(c.parked.parent)
		if directory == nil {
			return err
		}
	}
	occupant, err := s.target.occupant(*c.parked)
	if err == nil && occupant == nil {
		c.now, err = s.target.move(c.now, *c.parked)
	}
	if errors.Is(err, errIntoItself) {
		return nil
	}
	return err
}

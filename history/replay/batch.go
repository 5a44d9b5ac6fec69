package replay

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust"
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

// tryBatch reports whether a step has a batch, also among its forgotten commits, and whether it clashes.
func (s *step) tryBatch(ctx context.Context, t *stardust.Transaction) (together, clashes bool, err error) {
	reads := s.reads
	if reads == nil {
		return false, false, nil
	}
	s.reads = nil
	for _, c := range s.changes {
		if s.merged && c.before != nil { // a forgotten batch may have read it
			reads.Nodes = append(reads.Nodes, c.entity)
		}
	}
	clashes, err = s.readsAreStale(reads)
	if err != nil || clashes || slices.ContainsFunc(s.changes, s.isOvertaken) {
		return true, true, err
	}
	clashes, err = s.trial(ctx, t)
	return true, clashes, err
}

// isOvertaken reports whether a change builds on a state that the target does not have.
func (s *step) isOvertaken(c *change) bool {
	switch {
	case s.differs[c.entity], s.copies[c.entity], c.after != nil && s.copies[c.after.Parent]:
		return true
	case c.before == nil:
		return false
	case c.now == nil:
		return true
	}
	// Once a replayed swap has made the node anew, only its content tells.
	rewrittenThere := c.theirs.rewritten || c.theirs.made || c.now.Digest != c.before.Digest
	return c.rewritten() && rewrittenThere || c.after != nil && c.moved() && c.theirs.moved
}

// trial merges a commit without committing, and reports whether that meets a conflict.
func (r *replayer) trial(ctx context.Context, t *stardust.Transaction) (bool, error) {
	s, err := r.newStep(ctx, t)
	if err != nil {
		return false, err
	}
	s.merged = false // so that it commits no part
	known := make(map[int64]int64)
	for _, c := range s.changes {
		known[c.entity] = r.nodes[c.entity]
	}
	err = s.perform(ctx, s.merge())
	for entity, counterpart := range known {
		r.nodes[entity] = counterpart
		if counterpart == 0 {
			delete(r.nodes, entity)
		}
	}
	return slices.ContainsFunc(s.changes, func(c *change) bool {
		madeByBoth := c.before == nil && c.rewritten() && !c.made
		return c.conflicts() || madeByBoth
	}), err
}

// setAside keeps what a batch made or wrote in conflict copies, and leaves out its other changes.
func (s *step) setAside(context.Context) error {
	s.reason = ReasonTransaction
	for _, c := range s.changes {
		if err := s.copyAside(c); err != nil {
			return err
		}
		if err := s.commitPart(); err != nil {
			return err
		}
	}
	return nil
}

func (s *step) copyAside(c *change) error {
	if c == nil || c.positioned || c.leftOut != "" {
		return nil
	}
	c.positioned = true
	if c.before != nil && !c.rewritten() {
		c.dropped = true
		return nil
	}
	c.conflict = true
	if c.now != nil && s.copies[c.entity] {
		return s.updateNode(c)
	}
	if err := s.copyAside(s.bySource[c.after.Parent]); err != nil {
		return err
	}
	to, gone, occupant, err := s.destination(c)
	if err != nil {
		return err
	}
	if !s.copies[c.after.Parent] || gone || occupant != nil {
		to.name = asideName(to.name, stardust.MaxNameLength)
	}
	s.copies[c.entity] = true
	return s.makeAt(c, to, gone)
}

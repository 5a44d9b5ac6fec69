package replay

import "slices"

// joinSwapped turns the removal and re-creation of a node into one move. Where nodes take each other's names in a ring, a
// commit removes one of them and makes it anew (docs/design/decisions/transactions.md).
func (s *commitStep) joinSwapped() {
	if s.includesForgotten || !slices.ContainsFunc(s.changes, func(c *change) bool { return c.before == nil }) {
		return
	}
	for _, former := range s.changes {
		if former.after != nil || former.now == nil || s.differs[former.entity] {
			continue
		}
		c := s.bySource[s.inSource.SuccessorInSwap(former.entity, s.revision)]
		if c != nil && c.before == nil && c.after.Digest == former.before.Digest {
			c.before, c.now, c.theirs, c.lineage = former.before, former.now, former.theirs, former.lineage
			s.nodes[c.entity], s.byTarget[c.now.Entity] = c.now.Entity, c
			delete(s.bySource, former.entity)
		}
	}
	s.Fail(s.inSource.Err)
	s.changes = slices.DeleteFunc(s.changes, func(c *change) bool { return s.bySource[c.entity] == nil })
}

package query

import (
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// lookup yields a known set of nodes in the query's order. A pass finds the position of each node, and then yields
// the nodes that its sorter has kept. Only more nodes than a sorter holds need a second pass.
type lookup struct {
	entities []int64

	pass       *sorter // nil between two passes
	positioned int     // how many of the entities the pass has seen
	sorted     []candidate
	isLastPass bool
}

func (l *lookup) next(s *Search) (*candidate, error) {
	if l.pass == nil && len(l.sorted) == 0 && !l.isLastPass {
		l.pass, l.positioned = s.newSorter(), 0
	}
	if l.pass != nil && l.positioned < len(l.entities) {
		c := candidate{entity: l.entities[l.positioned]}
		l.positioned++
		isBeneath, err := s.locate(&c)
		if err != nil {
			return &c, err
		}
		if isBeneath {
			l.pass.add(c)
		}
		return nil, nil //nolint:nilnil // see source
	}
	if l.pass != nil {
		l.sorted, l.isLastPass, l.pass = l.pass.sorted(), l.pass.cutoff == nil, nil
	}
	if len(l.sorted) == 0 {
		return nil, io.EOF
	}
	c := &l.sorted[0]
	l.sorted = l.sorted[1:]
	return c, nil
}

// locate sets the position of a candidate of which only the entity is known. It reports false if it has found that
// the node lies outside the search.
func (s *Search) locate(c *candidate) (mayMatch bool, _ error) {
	o := &s.query.order
	if o.attribute != "" {
		value, _, err := s.tree.value(c.entity, o.attribute)
		c.key = sortKey(value)
		if err != nil || c.key != "" {
			return true, err
		}
	}
	isBeneath, err := s.load(c)
	if err != nil || !isBeneath {
		return false, err
	}
	var modified time.Time
	if o.field == fieldModified {
		modified, err = s.modifiedOf(c.node, new(details))
	}
	c.key = o.key(c.node, modified, dust.Value{})
	return true, err
}

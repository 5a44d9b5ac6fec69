package query

import (
	"io"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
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
		c := candidate{position: position{entity: l.entities[l.positioned]}}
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
	name := s.query.order.attribute
	if name == "" {
		return s.load(c)
	}
	text, err := s.tree.Attribute(c.entity, name)
	var value dust.Value
	if text != nil && err == nil {
		value, err = tree.ParseAttribute(c.entity, name, text)
	}
	c.key = sortKey(value)
	if err != nil || c.key != "" {
		return true, err
	}
	return s.load(c)
}

// smallestLookup returns a set of entities that includes all matches, if it finds one at the cost of at most most
// candidates.
func (s *Search) smallestLookup(most int) (entities []int64, found bool, err error) {
	if len(s.query.options.Digest) == wholeDigest {
		entities, err = s.filesWithDigest(most)
		if err != nil || len(entities) <= most {
			return entities, true, err
		}
	}
	var best *condition
	for i := range s.query.filter {
		c := &s.query.filter[i]
		if !c.needsValue() {
			continue
		}
		count, err := s.tree.CountValues(c.name, c.keys(), most+1)
		if err != nil {
			return nil, false, err
		}
		if count <= most {
			best, most = c, count
		}
	}
	if best != nil {
		entities, err = s.entitiesMeeting(best)
		return entities, true, err
	}
	// A keyStream visits nodes of the whole tree. If it misses, the searched directory may be much smaller.
	_, isByKey := s.source.(*keyStream)
	if isByKey && s.misses > 0 && s.top.Entity != catalog.Root {
		entities, err = s.entitiesBeneath(most)
		return entities, len(entities) <= most, err
	}
	return nil, false, nil
}

// filesWithDigest returns the files with the query's whole digest. It stops after more than most.
func (s *Search) filesWithDigest(most int) (entities []int64, _ error) {
	d, err := digest.Parse(s.query.options.Digest)
	if err != nil {
		return nil, err
	}
	err = s.tree.FilesWithDigest(d, func(entity int64) bool {
		entities = append(entities, entity)
		return len(entities) <= most
	})
	return entities, err
}

// entitiesMeeting returns the nodes of the whole tree whose attribute meets a condition.
func (s *Search) entitiesMeeting(c *condition) (entities []int64, err error) {
	keys := c.keys()
	for _, scalars := range keys.Intersect(valuekey.Scalars()) {
		err = s.tree.KeyedValues(c.name, scalars, nil, false, func(v catalog.KeyedValue) bool {
			entities = append(entities, v.Entity)
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	err = s.unkeyedValues(c.name, keys, func(entity int64, value dust.Value) {
		if c.holds(value, true) {
			entities = append(entities, entity)
		}
	})
	return entities, err
}

// entitiesBeneath returns the searched node and the nodes beneath it. It stops after more than most.
func (s *Search) entitiesBeneath(most int) ([]int64, error) {
	entities := []int64{s.top.Entity}
	for walker := s.newWalker(); len(entities) <= most; {
		step, more, err := walker.Next()
		if err != nil || !more {
			return entities, err
		}
		entities = append(entities, step.Node.Entity)
	}
	return entities, nil
}

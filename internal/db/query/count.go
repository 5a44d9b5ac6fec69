package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// A count needs every match, but neither their order nor their attributes. So it reads all lists that are worth their
// cost, and then reads of each candidate only what the lists have left undecided.

// Count returns the number of matches, whatever the query's order, limit and cursor are. It is called instead of
// NextPage. Damage is an error.
func (s *Search) Count(ctx context.Context, t *Tree) (count int64, err error) {
	s.tree = t
	if err := s.narrowForCount(); err != nil {
		return 0, err
	}
	err = s.eachMatch(ctx, func(int64) error {
		count++
		return nil
	})
	return count, err
}

func (s *Search) narrowForCount() error {
	v := s.sieve
	s.offerSubtree()
	scan, err := s.costOfScan(s.query.nodeScan())
	for budget := int64(shortListCost); err == nil && v.included == nil && budget <= scan; budget *= 3 {
		err = v.narrow(s, budget, costOfSeek)
	}
	if err != nil {
		return err
	}
	// The lists of the filter's clauses may cost more, since each saves reading an attribute of every candidate.
	v.unread = slices.DeleteFunc(v.unread, func(o offer) bool { return o.clause == nil })
	return v.narrow(s, scan*costOfSeek/2, costOfSeek)
}

// eachMatch calls fn with the entity of each match, in no particular order.
func (s *Search) eachMatch(ctx context.Context, fn func(entity int64) error) error {
	q, scan := s.query, s.query.nodeScan()
	var undecided filter
	for _, clause := range s.sieve.undecided {
		undecided.conditions = append(undecided.conditions, clause.conditions...)
		undecided.choices = append(undecided.choices, clause.choices...)
	}
	if q.doubts != nil {
		undecided = q.filter
	}
	names := undecided.names()
	visit := func(n *catalog.Node) error {
		isMatch, err := s.meetsOptions(n)
		if isMatch && err == nil && names != nil {
			isMatch, err = s.meets(n.Entity, &undecided, names)
		}
		if isMatch && err == nil {
			err = fn(n.Entity)
		}
		return cmp.Or(err, ctx.Err())
	}
	cost, err := s.costOfScan(scan)
	if err != nil {
		return err
	}
	candidates := s.sieve.included
	if candidates != nil && candidates.size()*costOfSkip < cost {
		return s.tree.nodesOf(candidates.entities, scan.WithSizes || q.options.Digest != "", visit)
	}
	return s.tree.scanNodes(scan, func(n *catalog.ScannedNode) error {
		switch {
		case s.sieve.rejects(n.Entity):
			return nil
		case q.options.Digest != "":
			return s.tree.nodesOf([]int64{n.Entity}, true, visit)
		}
		return visit(&n.Node)
	})
}

// meetsOptions reports whether a node lies in the searched part of the tree, and meets the options.
func (s *Search) meetsOptions(n *catalog.Node) (bool, error) {
	if !s.mayMatch(n) {
		return false, nil
	}
	path, isBeneath, err := s.pathOf(n)
	return isBeneath && s.query.matchesPathAndDigest(s.topPath, path, n), err
}

// maxSeeks is the number of attributes beyond which reading all of a node's is faster than finding each.
const maxSeeks = 3

// meets reports whether a node meets a part of the filter, which tests the named attributes.
func (s *Search) meets(entity int64, f *filter, names []string) (bool, error) {
	if len(names) > maxSeeks {
		attributes, _, err := tree.AttributeObject(s.tree.state, entity)
		if err != nil {
			return false, err
		}
		return s.query.decide(f, attributes)
	}
	members := make([]dust.Member, 0, len(names))
	for _, name := range names {
		value, exists, err := s.tree.value(entity, name)
		if err != nil {
			return false, err
		}
		if exists {
			members = append(members, dust.Member{Name: name, Value: value})
		}
	}
	return s.query.decide(f, dust.NewObject(members...))
}

// MaxFacets is the largest number of values that [Search.Facets] returns.
const MaxFacets = 1000

// Facet is a value of an attribute, and the number of matches that have it.
type Facet struct {
	Value dust.Value
	Count int64
}

// Facets returns the commonest numbers, texts and booleans that the matches have as an attribute, or as its elements.
// The query's limit applies to those values. It is called instead of NextPage.
func (s *Search) Facets(ctx context.Context, t *Tree, attribute string) ([]Facet, error) {
	limit := cmp.Or(s.query.options.Limit, MaxFacets)
	if limit > MaxFacets {
		return nil, invalid("limit: there are at most %d facets, not %d", MaxFacets, limit)
	}
	if err := checkAttributeName(attribute); err != nil {
		return nil, tree.Within("attribute", err)
	}
	s.tree = t
	s.sieve.offer(&valueList{name: attribute, keys: valuekey.Set{valuekey.All()}, accepts: func(dust.Value) bool { return true }})
	if err := s.narrowForCount(); err != nil {
		return nil, err
	}
	var best []*valueCount
	for rest := valuekey.Sortable(); rest.From < rest.To; {
		pass := facetPass{attribute: attribute, keys: rest, counts: make(map[string]*valueCount)}
		if err := pass.run(ctx, s); err != nil {
			return nil, err
		}
		best = slices.AppendSeq(best, maps.Values(pass.counts))
		slices.SortFunc(best, func(a, b *valueCount) int {
			return cmp.Or(cmp.Compare(b.count, a.count), strings.Compare(a.key, b.key))
		})
		var err error
		best, err = s.firstWanted(ctx, attribute, best, limit)
		if err != nil {
			return nil, err
		}
		rest.From = pass.keys.To
	}
	facets := make([]Facet, len(best))
	for i, c := range best {
		value, err := c.value(t, attribute)
		if err != nil {
			return nil, err
		}
		facets[i] = Facet{value, c.count}
	}
	return facets, nil
}

// firstWanted returns the first values that contain [FrontEndOptions.ValuePart], at most limit.
func (s *Search) firstWanted(ctx context.Context, attribute string, values []*valueCount, limit int) (wanted []*valueCount, _ error) {
	part := spelling.Of(s.query.options.FrontEnd.ValuePart, true).Normal
	if part == "" {
		return slices.Delete(values, min(len(values), limit), len(values)), nil
	}
	for i := 0; i < len(values) && len(wanted) < limit; i++ {
		value, err := values[i].value(s.tree, attribute)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		text, isText := value.Text()
		if !isText {
			text = string(dust.AppendJSON(nil, value))
		}
		if strings.Contains(spelling.Of(text, true).Normal, part) {
			wanted = append(wanted, values[i])
		}
	}
	return wanted, nil
}

// valueCount counts the nodes that have a value.
type valueCount struct {
	key   string
	count int64
	// oldest is the lowest entity that has the value, and latest is the entity that was counted last.
	oldest, latest int64
}

// valueCountBytes is about the memory of a valueCount in a map, without its key.
const valueCountBytes = 96

// value returns the counted value. A number is spelled as its oldest node spells it.
func (c *valueCount) value(t *Tree, attribute string) (dust.Value, error) {
	text, isText := valuekey.Text(c.key)
	if isText {
		return dust.NewString(text), nil
	}
	value, _, err := t.value(c.oldest, attribute)
	for _, item := range value.Items() {
		if tree.ValueKey(item) == c.key {
			return item, err
		}
	}
	return value, err
}

// facetPass counts the values in a range of keys. If they exceed maxSortBytes, it shortens the range, and leaves the
// rest to another pass.
type facetPass struct {
	attribute string
	keys      valuekey.Range
	counts    map[string]*valueCount
	bytes     int
}

func (p *facetPass) run(ctx context.Context, s *Search) error {
	var matches entitySet
	err := s.eachMatch(ctx, func(entity int64) error {
		matches.add(entity)
		if matches.size() < maxListed {
			return nil
		}
		return p.drain(s, &matches)
	})
	if err != nil {
		return err
	}
	return p.drain(s, &matches)
}

// drain counts the values of some matches, and empties their set. It reads all values of the attribute if that is
// cheaper than finding those of the matches.
func (p *facetPass) drain(s *Search, matches *entitySet) error {
	defer func() { matches.entities = matches.entities[:0] }()
	matches.seal()
	all := valueList{name: p.attribute, keys: valuekey.Set{p.keys, valuekey.Arrays()}}
	most := matches.size() * costOfSeek / 2 // a row takes twice as long with its key
	cost, err := all.cost(s, most)
	if err != nil || cost > most { // a damaged index is not needed
		return p.countEach(s.tree, matches.entities)
	}
	err = s.tree.keyedValues(p.attribute, p.keys, nil, false, func(v catalog.KeyedValue) bool {
		if matches.has(v.Entity) {
			p.countKey(v.Entity, v.Key)
		}
		return v.Key < p.keys.To
	})
	if err != nil {
		return err
	}
	return s.tree.unkeyedValues(p.attribute, all.keys, func(entity int64, value dust.Value) {
		if matches.has(entity) {
			p.countValue(entity, value)
		}
	})
}

func (p *facetPass) countEach(t *Tree, entities []int64) error {
	for _, entity := range entities {
		value, _, err := t.value(entity, p.attribute)
		if err != nil {
			return err
		}
		p.countValue(entity, value)
	}
	return nil
}

func (p *facetPass) countValue(entity int64, value dust.Value) {
	p.countKey(entity, tree.ValueKey(value))
	for _, item := range value.Items() {
		p.countKey(entity, tree.ValueKey(item))
	}
}

func (p *facetPass) countKey(entity int64, key string) {
	if !p.keys.Contains(key) {
		return
	}
	c := p.counts[key]
	if c == nil {
		c = &valueCount{key: key, oldest: entity}
		p.counts[key] = c
		p.bytes += valueCountBytes + len(key)
	}
	if c.latest != entity {
		c.count++
		c.oldest, c.latest = min(c.oldest, entity), entity
	}
	if p.bytes > maxSortBytes {
		p.dropLaterHalf()
	}
}

func (p *facetPass) dropLaterHalf() {
	keys := slices.Sorted(maps.Keys(p.counts))
	p.keys.To = keys[len(keys)/2] // no single value takes maxSortBytes, so one stays
	for _, key := range keys[len(keys)/2:] {
		delete(p.counts, key)
		p.bytes -= valueCountBytes + len(key)
	}
}

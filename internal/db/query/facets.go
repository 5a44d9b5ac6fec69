package query

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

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
	if err := s.tryAll(ctx, t); err != nil {
		return nil, err
	}
	s.tree = t
	var best []*valueCount
	for rest := valuekey.Sortable(); rest.From < rest.To; {
		pass, err := s.countValues(ctx, attribute, rest)
		if err != nil {
			return nil, err
		}
		best = slices.AppendSeq(best, maps.Values(pass.counts))
		slices.SortFunc(best, func(a, b *valueCount) int {
			return cmp.Or(cmp.Compare(b.count, a.count), strings.Compare(a.key, b.key))
		})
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

// countValues returns a pass that has counted the values in a range of keys, or in its first part.
func (s *Search) countValues(ctx context.Context, attribute string, keys valuekey.Range) (*facetPass, error) {
	if keys == valuekey.Sortable() { // later passes use the same lists
		s.sieve.offer(&valueList{name: attribute, keys: valuekey.Set{valuekey.All()}, accepts: func(dust.Value) bool { return true }, goesByKey: true})
		if err := s.narrowForCount(); err != nil {
			return nil, err
		}
	}
	pass := &facetPass{attribute: attribute, keys: keys, counts: make(map[string]*valueCount)}
	return pass, pass.run(ctx, s)
}

// firstWanted returns the first values that contain [FrontEndOptions.ValuePart], at most limit.
func (s *Search) firstWanted(ctx context.Context, attribute string, values []*valueCount, limit int) (wanted []*valueCount, _ error) {
	if s.query.options.FrontEnd.ValuePart == "" {
		return slices.Delete(values, min(len(values), limit), len(values)), nil
	}
	part := s.query.options.FrontEnd.newPart(s.query.options.FrontEnd.ValuePart)
	for i := 0; i < len(values) && len(wanted) < limit; i++ {
		value, err := values[i].value(s.tree, attribute)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		text, isText := value.Text()
		if !isText {
			text = string(dust.AppendJSON(nil, value))
		}
		if part.IsIn(text) {
			wanted = append(wanted, values[i])
		}
	}
	return wanted, nil
}

// valueCount counts the nodes that have a value.
type valueCount struct {
	key   string
	count int64
	// oldest is the lowest entity that has the value. It is valid only if the value is no text. latest is the entity that
	// was counted last.
	oldest, latest int64
}

// valueCountBytes is about the memory of a valueCount in a map, without its key.
const valueCountBytes = 112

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
	if s.sieve.included == nil && s.isDecidedByLists() {
		if values := p.allValuesIfCheaper(s, unknownCount); values != nil {
			return cmp.Or(p.countAmong(values, s.listsAllow()), ctx.Err())
		}
	}
	if matches := s.listedMatches(); matches != nil {
		return cmp.Or(p.countMatches(s, matches), ctx.Err())
	}
	var matches entitySet
	var failed error
	err := s.eachMatch(ctx, func(entity int64) {
		matches.add(entity)
		if matches.size() == maxListed {
			failed = cmp.Or(failed, p.drain(s, &matches))
		}
	})
	if err != nil || failed != nil {
		return cmp.Or(failed, err)
	}
	return p.drain(s, &matches)
}

// drain counts the values of some matches, and empties their set.
func (p *facetPass) drain(s *Search, matches *entitySet) error {
	defer func() { matches.entities = matches.entities[:0] }()
	matches.seal()
	return p.countMatches(s, matches)
}

func (p *facetPass) countMatches(s *Search, matches *entitySet) error {
	if values := p.allValuesIfCheaper(s, matches.size()); values != nil {
		return p.countAmong(values, matches.membership())
	}
	return s.tree.eachValue(p.attribute, matches.entities, p.countValue)
}

// unknownCount stands for a number of matches that may be that of all nodes.
const unknownCount = math.MaxInt64

// allValuesIfCheaper returns the attribute's values if reading them all is cheaper than finding those of so many
// matches. It returns nil after an error, since a damaged index is not needed.
func (p *facetPass) allValuesIfCheaper(s *Search, matches int64) *indexedValues {
	nodes, err := s.tree.estimateNodes()
	if err != nil {
		return nil
	}
	most := min(matches, nodes) * costOfSeek
	values, unlisted, err := s.valuesOf(p.attribute, p.countedKeys(), most)
	listed, errListed := values.costOfTerms(p.terms(), 0, most-unlisted)
	if err != nil || errListed != nil || values.isAmbiguous || unlisted+listed > most {
		return nil
	}
	return values
}

// countedKeys returns the keys of the values that have something to count.
func (p *facetPass) countedKeys() valuekey.Set { return valuekey.Set{p.keys, valuekey.Arrays()} }

func (p *facetPass) terms() valuekey.Set {
	place := valuekey.PlaceOf(p.attribute)
	return valuekey.Union(place.TermsOf(p.keys), place.Elements().TermsOf(p.keys))
}

// countAmong reads all values of the attribute, and counts those of the matches.
func (p *facetPass) countAmong(values *indexedValues, isMatch func(entity int64) bool) error {
	place := valuekey.PlaceOf(p.attribute)
	var withCutKeys entitySet
	for _, terms := range p.terms() {
		err := values.listedIn(terms, false, func(term string, entities []int64) bool {
			key, _, _ := place.KeyIn(term)
			entities = slices.DeleteFunc(entities, func(entity int64) bool { return !isMatch(entity) })
			if valuekey.IsCut(key) {
				withCutKeys.entities = append(withCutKeys.entities, entities...)
			} else {
				p.countRun(key, entities)
			}
			return key < p.keys.To
		})
		if err != nil {
			return err
		}
	}
	withCutKeys.seal()
	err := values.search.tree.eachValue(p.attribute, withCutKeys.entities, func(entity int64, value dust.Value) {
		for _, item := range itemsToCount(value) {
			if key := tree.ValueKey(item); valuekey.IsCut(key) {
				p.countKey(entity, key)
			}
		}
	})
	return cmp.Or(err, values.eachUnlisted(p.countedKeys(), isMatch, p.countValue))
}

// countRun is countKey for each of some distinct entities, which ascend.
func (p *facetPass) countRun(key string, entities []int64) {
	if len(entities) == 0 {
		return
	}
	p.countKey(entities[0], key)
	if c := p.counts[key]; c != nil { // or else the key is left to another pass
		c.count += int64(len(entities) - 1)
	}
}

func itemsToCount(value dust.Value) []dust.Value {
	if value.Kind() == dust.Array {
		return value.Items()
	}
	return []dust.Value{value}
}

func (p *facetPass) countValue(entity int64, value dust.Value) {
	for _, item := range itemsToCount(value) {
		text, isText := item.Text()
		if isText { // this key needs no allocation
			p.countKey(entity, valuekey.OfText(text))
		} else {
			p.countKey(entity, tree.ValueKey(item))
		}
	}
}

func (p *facetPass) countKey(entity int64, key string) {
	c := p.counts[key]
	if c == nil {
		if !p.keys.Contains(key) {
			return
		}
		c = &valueCount{key: strings.Clone(key), oldest: entity}
		p.counts[c.key] = c
		p.bytes += valueCountBytes + len(c.key)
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

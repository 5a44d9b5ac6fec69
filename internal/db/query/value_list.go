package query

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// valueList lists the nodes in which a name stands for an accepted value.
//
// A scalar's term mostly tells whether it is accepted. The term of an element or a member only makes its node a
// candidate, unless the condition is one plain test. So does every term of an ambiguous name; see [indexedValues].
type valueList struct {
	name    string
	accepts func(dust.Value) bool
	// keys has the key of every accepted value. It has no other scalar's key, except of texts if examinesTexts is set.
	keys          valuekey.Set
	examinesTexts bool
	// like, if not empty, is a pattern of SQL's LIKE that every accepted text fits. The scalars in keys are then all texts.
	like string
	// terms has a term of every accepted array and object. It is nil if there is no such set.
	terms valuekey.Set
	// goesByKey is true if every value with one of the keys is accepted. goesByElement is true if an array is accepted just
	// if one of its elements is, and terms then has only such scalars, apart from texts that must be examined.
	goesByKey, goesByElement bool
	// isExact is true if the list must have no other nodes. It then examines the value of each candidate.
	isExact bool

	values *indexedValues // as cost has left them
}

// offersFor returns the lists for a clause of one condition. If nodes without the attribute meet the condition, only
// the nodes that fail it can be listed. isExact asks for lists that decide the clause.
func offersFor(clause *filter, isExact bool) []offer {
	c := &clause.conditions[0]
	needsValue, place := c.needsValue(), valuekey.PlaceOf(c.name)
	l := &valueList{name: c.name, keys: c.keys(needsValue), accepts: func(value dust.Value) bool { return c.holds(value, true) == needsValue }}
	l.examinesTexts = c.examinesTexts()
	l.isExact = isExact || !needsValue // a node that is excluded is never examined
	l.goesByKey = len(c.tests) == 1 && c.tests[0].isOfExistence()
	isPlain := !slices.ContainsFunc(c.tests, func(t test) bool { return len(t.wholes)+len(t.objects) > 0 })
	offers := []offer{{l, !needsValue, clause}}
	if !needsValue {
		l.terms = c.termsOfFailing(place)
		l.goesByElement = isPlain && l.terms != nil
		return offers
	}
	for _, t := range c.tests {
		if t.part != nil && len(t.part.Like()) > len(l.like) {
			l.like = t.part.Like()
		}
	}
	demands := c.demands(place)
	for i, terms := range demands[:min(len(demands), maxLists)] {
		if i > 0 {
			l = new(*l)
			offers = append(offers, offer{list: l, clause: clause})
		}
		l.terms, l.goesByElement = terms, isPlain && len(c.tests) == 1 && terms != nil
	}
	return offers
}

// termsOfFailing returns a set that has a term of every value at a place that fails the condition, or nil if there is
// no such set.
func (c *condition) termsOfFailing(place valuekey.Place) valuekey.Set {
	var all []valuekey.Range
	for i := range c.tests {
		demands := c.tests[i].termsOfAccepted(place)
		if !c.tests[i].isNegated || demands == nil {
			return nil
		}
		all = append(all, demands[0]...)
	}
	return valuekey.Union(all...)
}

// demands returns sets of terms. A value at a place that meets the condition has a term in each set.
func (c *condition) demands(place valuekey.Place) (all []valuekey.Set) {
	for i := range c.tests {
		if !c.tests[i].isNegated {
			all = append(all, c.tests[i].termsOfAccepted(place)...)
		}
	}
	return all
}

// termsOfAccepted returns sets of terms. A value at a place that the test accepts has a term in each set.
func (t *test) termsOfAccepted(place valuekey.Place) []valuekey.Set {
	if t.acceptsAny || t.acceptsMissing {
		return nil
	}
	var oneOf []valuekey.Range
	for _, keys := range t.possibleScalars() {
		oneOf = append(oneOf, place.TermsOf(keys), place.Elements().TermsOf(keys))
	}
	for _, array := range t.wholes {
		scalar := slices.IndexFunc(array.Items(), func(item dust.Value) bool { return valuekey.Scalars().Contains(tree.ValueKey(item)) })
		if scalar < 0 { // as in every object
			return nil
		}
		// The array may be the value, or one of its elements.
		elements := place.Elements()
		oneOf = append(oneOf, elements.TermsOf(valuekey.Only(tree.ValueKey(array.Items()[scalar]))), elements.TermsOf(valuekey.Arrays()))
	}
	for _, members := range t.objects {
		var all []valuekey.Set
		for _, c := range members.conditions {
			all = append(all, c.demands(place.Member(c.name))...)
		}
		if all == nil || len(oneOf) == 0 && len(t.objects) == 1 {
			return all
		}
		oneOf = append(oneOf, all[0]...)
	}
	return []valuekey.Set{valuekey.Union(oneOf...)}
}

// isOfExistence reports whether the test only asks whether there is a value.
func (t *test) isOfExistence() bool {
	return t.acceptsAny || t.acceptsMissing && len(t.scalars)+len(t.wholes)+len(t.objects) == 0 && !t.readsTexts()
}

// termsToRead returns the terms of the scalars that may be accepted, and those of the arrays and objects.
func (l *valueList) termsToRead() (scalars, others valuekey.Set) {
	place := valuekey.PlaceOf(l.name)
	termsOf := func(keys valuekey.Set) (terms []valuekey.Range) {
		for _, r := range keys {
			terms = append(terms, place.TermsOf(r))
		}
		return terms
	}
	scalars = valuekey.Union(termsOf(l.keys.Intersect(valuekey.Scalars()))...)
	containers := l.keys.Intersect(valuekey.Arrays(), valuekey.Objects())
	switch own := place.TermsOf(valuekey.All()); {
	case len(containers) == 0:
		return scalars, nil
	case l.terms != nil:
		return scalars, l.terms.Intersect(valuekey.Range{To: own.From}, valuekey.Range{From: own.To, To: "\xff"})
	case hasDot(l.name): // the array that such a name may stand for is not stored, so it has no term of its own
		return scalars, valuekey.Union(append(termsOf(containers), place.Elements().TermsOf(valuekey.All()))...)
	}
	return scalars, termsOf(containers)
}

func (l *valueList) cost(s *Search, most int64) (sum int64, err error) {
	l.values, sum, err = s.valuesOf(l.name, l.keys, most)
	scalars, others := l.termsToRead()
	add := func(terms valuekey.Set, isDecided bool) {
		perEntity := int64(0)
		if l.isExact && (!isDecided || l.values.isAmbiguous) {
			perEntity = costOfSeek
		}
		if err == nil && sum <= most {
			var cost int64
			cost, err = l.values.costOfTerms(terms, perEntity, most-sum)
			sum += cost
		}
	}
	add(scalars, true)
	add(others, l.goesByKey || l.goesByElement)
	return sum, err
}

func (l *valueList) read(s *Search, into *entitySet) (isExact bool, _ error) {
	examine := func(entity int64, value dust.Value) {
		if l.accepts(value) {
			into.add(entity)
		}
	}
	isExact, into.entities = true, slices.Grow(into.entities, int(min(l.values.priced, maxListed)))
	place := valuekey.PlaceOf(l.name)
	var failed error
	addRun := func(term string, entities []int64) bool {
		mayBeAccepted, isSure := l.judge(place, term)
		switch {
		case !mayBeAccepted:
		case !isSure && l.isExact:
			failed = s.tree.eachValue(l.name, entities, examine)
		default:
			isExact = isExact && isSure
			into.addAll(entities)
		}
		return failed == nil && !into.isFull
	}
	scalars, others := l.termsToRead()
	for i, terms := range slices.Concat(scalars, others) {
		read := func(fn catalog.RunFunc) error { return s.tree.tables.Runs(terms, false, fn) }
		if l.like != "" && i < len(scalars) { // SQLite passes over the other texts several times faster
			read = func(fn catalog.RunFunc) error { return s.tree.tables.RunsLike(terms, len(place.Prefix()), l.like, fn) }
		}
		if err := l.values.listed(read, addRun); err != nil || failed != nil {
			return false, cmp.Or(err, failed)
		}
	}
	return isExact, l.values.eachUnlisted(l.keys, func(int64) bool { return true }, examine)
}

// judge tells from one of termsToRead whether its nodes may have an accepted value, and whether they surely do.
func (l *valueList) judge(place valuekey.Place, term string) (mayBeAccepted, isSure bool) {
	key, isElement, isOwn := place.KeyIn(term)
	switch {
	case isOwn && !isElement && l.goesByKey:
		return true, !l.values.isAmbiguous
	case !isOwn, valuekey.IsCut(key), !valuekey.Scalars().Contains(key), isElement && !l.goesByElement:
		return true, false
	}
	text, isText := valuekey.Text(key)
	return !isText || !l.examinesTexts || l.accepts(dust.NewString(text)), !l.values.isAmbiguous
}

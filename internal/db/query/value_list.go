package query

import (
	"cmp"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// valueList lists the nodes that have an attribute with an accepted value. The attribute index gives the keyed values.
// The unkeyed values are examined one by one, unless the element index is cheaper.
type valueList struct {
	name    string
	accepts func(dust.Value) bool
	// keys has the key of every accepted value. It has no other scalar's key, except of texts if examinesTexts is set.
	keys          valuekey.Set
	examinesTexts bool
	// like, if not empty, is a pattern of SQL's LIKE that every accepted text fits. The scalars in keys are then all texts.
	like string
	// terms has a term of every accepted value. It is nil if there is no such set.
	terms valuekey.Set
	// needsElements is true if the list would only repeat another one without the element index.
	needsElements bool
	// isExact is true if the list must have no other nodes. It then examines the value of each node that has a term. A
	// term alone proves nothing, since an array within an array has the terms of its elements too.
	isExact bool

	// The choices of cost:
	keyed           int64 // about how many keyed values there are
	unkeyed         int64 // how many unkeyed values there are
	usesElements    bool
	elementRevision int64
}

// offersFor returns the lists for a clause of one condition. If nodes without the attribute meet the condition, only
// the nodes that fail it can be listed. isExact asks for lists that decide the clause.
func offersFor(clause *filter, isExact bool) []offer {
	c := &clause.conditions[0]
	needsValue, place := c.needsValue(), valuekey.PlaceOf(c.name)
	l := &valueList{name: c.name, keys: c.keys(needsValue), accepts: func(value dust.Value) bool { return c.holds(value, true) == needsValue }}
	l.examinesTexts = c.examinesTexts()
	l.isExact = isExact || !needsValue // a node that is excluded is never examined
	offers := []offer{{l, !needsValue, clause}}
	if !needsValue {
		l.terms = c.termsOfFailing(place)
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
		l.terms, l.needsElements = terms, i > 0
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
	if t.acceptsAny || t.acceptsMissing || t.part != nil {
		return nil
	}
	var oneOf []valuekey.Range
	for _, keys := range t.possibleScalars() {
		oneOf = append(oneOf, place.TermsOf(keys))
	}
	for _, array := range t.wholes {
		scalar := slices.IndexFunc(array.Items(), func(item dust.Value) bool { return valuekey.Scalars().Contains(tree.ValueKey(item)) })
		if scalar < 0 { // as in every object
			return nil
		}
		oneOf = append(oneOf, place.TermsOf(valuekey.Only(tree.ValueKey(array.Items()[scalar]))))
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

// fewUnkeyed is the number of unkeyed values that are examined without a look at the element index.
const fewUnkeyed = 32

func (l *valueList) cost(s *Search, most int64) (int64, error) {
	sum, err := l.costOfUnkeyed(s, most)
	if err != nil || l.needsElements && !l.usesElements {
		return unavailable, err
	}
	sum += costOfStatement + costOfParse*s.tree.countEditedValues(l.name, l.keys, most/costOfParse+1)
	l.keyed, err = l.costOfKeyed(s, most-sum)
	return sum + l.keyed, err
}

// costOfKeyed is the part of cost for the keyed values.
func (l *valueList) costOfKeyed(s *Search, most int64) (int64, error) {
	count := func(most int64) (int64, error) {
		return costOfRanges(l.keys.Intersect(valuekey.Scalars()), most, func(keys valuekey.Range, most int64) (int64, error) {
			return s.tree.tables.CountKeyedValues(l.name, keys, most)
		})
	}
	if l.like == "" || most <= shortListCost {
		return count(most)
	}
	// Counting the texts takes nearly as long as searching them. So many texts are taken to be one for each node.
	nodes, err := s.tree.estimateNodes()
	if err != nil {
		return 0, err
	}
	many := nodes / nodesPerCountedText
	cost, err := count(min(most, many))
	if cost > many {
		cost = max(cost, nodes)
	}
	return cost, err
}

// nodesPerCountedText bounds how many times too high the price of searching an attribute's texts can be.
const nodesPerCountedText = 16

// costOfRanges returns the cost of reading the rows in some ranges of an index, like [list.cost].
func costOfRanges(ranges valuekey.Set, most int64, count func(r valuekey.Range, most int64) (int64, error)) (int64, error) {
	sum := costOfStatement * int64(len(ranges))
	for i := 0; i < len(ranges) && sum <= most; i++ {
		rows, err := count(ranges[i], most-sum+1)
		if err != nil {
			return 0, err
		}
		sum += rows
	}
	return sum, nil
}

// costAtWorst is like cost, but counts few rows. It takes a long list to have a value of every node.
func (l *valueList) costAtWorst(s *Search, most int64) (int64, error) {
	nodes, err := s.tree.estimateNodes()
	if err != nil {
		return 0, err
	}
	l.keyed = nodes
	cost, readsAll, err := l.chooseUnkeyed(s, most)
	if err != nil || !readsAll {
		return nodes + cost, err
	}
	// Without keys, this counts only what can outnumber the nodes, such as replaced values.
	others, err := s.tree.tables.CountUnkeyedValues(l.name, nil, most/costOfParse+1)
	return costOfParse * max(nodes, others), err
}

// costOfUnkeyed is the part of cost for the unkeyed values.
func (l *valueList) costOfUnkeyed(s *Search, most int64) (int64, error) {
	cost, readsAll, err := l.chooseUnkeyed(s, most)
	if err != nil || !readsAll {
		return cost, err
	}
	l.unkeyed, err = s.tree.tables.CountUnkeyedValues(l.name, l.keys, most/costOfParse+1)
	return costOfParse * l.unkeyed, err
}

// chooseUnkeyed chooses how the unkeyed values are found, and returns the cost of that. If there are many and all are
// read, it reports readsAll instead, and has not counted them.
func (l *valueList) chooseUnkeyed(s *Search, most int64) (_ int64, readsAll bool, err error) {
	l.usesElements = false
	tables := s.tree.tables
	l.unkeyed, err = tables.CountUnkeyedValues(l.name, l.keys, fewUnkeyed)
	if err != nil || l.unkeyed < fewUnkeyed {
		return costOfParse * l.unkeyed, false, err
	}
	rest, err := l.costBeyondTerms(s, most)
	if err == nil && rest <= most && rest >= costOfParse*l.unkeyed {
		l.unkeyed, err = tables.CountUnkeyedValues(l.name, l.keys, rest/costOfParse+1)
	}
	var terms int64
	if err == nil && rest <= most && rest < costOfParse*l.unkeyed {
		terms, l.usesElements, err = l.costOfTerms(s, most-rest)
	}
	if errors.Is(err, catalog.ErrCorrupt) { // the element index is not needed
		return 0, true, nil
	}
	return rest + terms, !l.usesElements, err
}

// costOfTerms returns the cost of reading the list's terms, and whether that is cheaper than reading all values.
func (l *valueList) costOfTerms(s *Search, most int64) (cost int64, isCheaper bool, err error) {
	if !l.isExact {
		cost, err = costOfRanges(l.terms, most, s.tree.tables.CountTerms)
		return cost, err == nil, err
	}
	nodes, err := s.tree.estimateNodes()
	if err != nil {
		return 0, false, err
	}
	allValues := nodes * costOfParse / 2 // most arrays are flat, and so take half the time
	rows, err := costOfRanges(l.terms, min(most, allValues)/costOfSeek, s.tree.tables.CountTerms)
	return rows * costOfSeek, err == nil && rows*costOfSeek <= allValues, err
}

// costBeyondTerms returns the cost of the values that readElements examines.
func (l *valueList) costBeyondTerms(s *Search, most int64) (int64, error) {
	if l.terms == nil {
		return unavailable, nil
	}
	tables := s.tree.tables
	revision, ok, err := tables.ElementIndexRevision(l.name)
	if err != nil || !ok {
		return unavailable, err
	}
	l.elementRevision = revision
	changes, errLog := s.costOfLog(min(revision, s.revision), catalog.LatestRevision, most)
	oversized, errOversized := tables.CountTerms(l.oversized(), most/costOfSeek+1)
	return changes + costOfSeek*oversized, cmp.Or(errLog, errOversized)
}

func (l *valueList) oversized() valuekey.Range {
	return valuekey.Only(valuekey.PlaceOf(l.name).Oversized())
}

func (l *valueList) read(s *Search, into *entitySet) (isExact bool, err error) {
	t := s.tree
	add := func(entity int64) bool { return t.isEdited(entity) || into.add(entity) }
	examine := func(entity int64, value dust.Value) {
		if l.accepts(value) {
			into.add(entity)
		}
	}
	for _, keys := range l.keys.Intersect(valuekey.Scalars()) {
		err = l.readKeyed(t, keys, add)
		if err != nil {
			return false, err
		}
	}
	switch {
	case l.usesElements:
		return l.isExact, cmp.Or(l.readElements(s, add), t.editedValues(l.name, l.keys, examine))
	case l.unkeyed == 0:
		return true, t.editedValues(l.name, l.keys, examine)
	}
	return true, t.unkeyedValues(l.name, l.keys, func(int64) bool { return true }, examine)
}

// readKeyed calls add with the nodes whose accepted keyed values lie in a range of scalars.
func (l *valueList) readKeyed(t *Tree, keys valuekey.Range, add func(entity int64) bool) error {
	examine := func(entity int64, text string) bool {
		t.work += costOfParse
		return !l.accepts(dust.NewString(text)) || add(entity)
	}
	switch {
	case l.like != "": // SQLite passes over the other texts several times faster
		t.work += l.keyed
		return t.tables.KeyedTexts(l.name, keys, l.like, examine)
	case !l.examinesTexts, keys.To <= valuekey.Texts().From:
		return t.tables.EntitiesWithKeys(l.name, keys, add)
	}
	return t.tables.KeyedValues(l.name, keys, nil, false, func(v catalog.KeyedValue) bool {
		text, isText := valuekey.Text(v.Key)
		if isText {
			return examine(v.Entity, text)
		}
		return add(v.Entity)
	})
}

// readElements calls add with the nodes that have one of the terms. It examines the values of which the indexes say
// nothing: the oversized ones, and those that have changed since the revision of the search or of the element index.
func (l *valueList) readElements(s *Search, add func(entity int64) bool) error {
	tables := s.tree.tables
	var failed error
	examine := func(entity int64) bool {
		value, exists, err := s.tree.value(entity, l.name)
		failed = cmp.Or(failed, err)
		return err == nil && (!exists || !l.accepts(value) || add(entity))
	}
	buffer := make([]dust.Value, usualElements)
	examineArray := func(entity int64, json []byte) bool {
		s.tree.work += costOfSeek
		array, isFlat := dust.ParseFlatArray(json, buffer)
		if !isFlat {
			return examine(entity)
		}
		return !l.accepts(array) || add(entity)
	}
	for _, terms := range l.terms {
		var err error
		if l.isExact {
			err = tables.ArraysWithTerms(l.name, terms, examineArray)
		} else {
			err = tables.EntitiesWithTerms(terms, add)
		}
		if err != nil {
			return err
		}
	}
	errOversized := tables.EntitiesWithTerms(l.oversized(), examine)
	errChanged := tables.ChangedEntities(min(l.elementRevision, s.revision), catalog.LatestRevision, l.name, examine)
	return cmp.Or(errOversized, errChanged, failed)
}

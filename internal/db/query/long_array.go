package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// minSortedElements is the least number of elements, and of comparisons with each, for which sorting pays.
const minSortedElements = 16

// longArray has the elements of one long array. Many tests on it, as $all and $or make them, must not each read every
// element. So the elements are then sorted by their terms, as in the index, and a test reads only those that have
// its terms.
type longArray struct {
	elements    []dust.Value
	comparisons int // how often each element would have been compared so far
	isSorted    bool
	byTerm      []elementTerm
}

// elementTerm is one term of the element at an index.
type elementTerm struct {
	term  string
	index int
}

// asLongArray returns nil unless a value is a long array.
func asLongArray(value dust.Value) *longArray {
	if len(value.Items()) < minSortedElements {
		return nil
	}
	return &longArray{elements: value.Items()}
}

// subject is an object that filters examine. It keeps its long arrays from one condition to the next.
type subject struct {
	object dust.Value
	arrays map[string]*longArray // by member
}

// meets reports whether the object's member meets a condition.
func (s *subject) meets(c *condition) bool {
	value, exists := memberOf(s.object, c.name)
	long := s.arrays[c.name]
	if long == nil {
		long = asLongArray(value)
	}
	if long != nil {
		if s.arrays == nil {
			s.arrays = make(map[string]*longArray)
		}
		s.arrays[c.name] = long
	}
	return c.passesAll(value, long, exists)
}

func (a *longArray) sort() {
	var terms []string
	for i, element := range a.elements {
		terms = tree.AppendTerms(terms[:0], valuekey.Place{}, element)
		for _, term := range terms {
			a.byTerm = append(a.byTerm, elementTerm{term, i})
		}
	}
	slices.SortFunc(a.byTerm, func(x, y elementTerm) int { return strings.Compare(x.term, y.term) })
	a.isSorted = true
}

// hasAccepted reports whether a test accepts one of the elements.
func (a *longArray) hasAccepted(t *test) bool {
	a.comparisons += 1 + len(t.wholes) + len(t.objects)
	var demands []valuekey.Set
	if a.comparisons >= minSortedElements {
		demands = t.termsOfAccepted(valuekey.Place{})
	}
	if demands == nil {
		return slices.ContainsFunc(a.elements, t.accepts)
	}
	if !a.isSorted {
		a.sort()
	}
	rarest := slices.MinFunc(demands, func(x, y valuekey.Set) int { return a.count(x) - a.count(y) })
	for _, terms := range rarest {
		for _, found := range a.within(terms) {
			if t.accepts(a.elements[found.index]) {
				return true
			}
		}
	}
	return false
}

func (a *longArray) count(terms valuekey.Set) (n int) {
	for _, r := range terms {
		n += len(a.within(r))
	}
	return n
}

func (a *longArray) within(terms valuekey.Range) []elementTerm {
	compare := func(e elementTerm, term string) int { return strings.Compare(e.term, term) }
	from, _ := slices.BinarySearchFunc(a.byTerm, terms.From, compare)
	to, _ := slices.BinarySearchFunc(a.byTerm, terms.To, compare)
	return a.byTerm[from:to]
}

package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// minSortedElements is the least number of elements, and of tests on them, for which sorting pays.
const minSortedElements = 16

// elements are those of one array. Many tests on a long array, as $all makes them, must not each read every element.
// So the elements are then sorted by their terms, as in the element index, and a test reads those that have its terms.
type elements struct {
	all    []dust.Value
	byTerm []elementTerm // nil unless the elements are sorted
}

// elementTerm is one term of the element at an index.
type elementTerm struct {
	term  string
	index int
}

// elementsOf returns the elements of a value for so many tests. Only an array has any.
func elementsOf(value dust.Value, tests int) elements {
	e := elements{all: value.Items()}
	if min(len(e.all), tests) < minSortedElements {
		return e
	}
	var terms []string
	for i, element := range e.all {
		terms = tree.AppendTerms(terms[:0], valuekey.Place{}, element)
		for _, term := range terms {
			e.byTerm = append(e.byTerm, elementTerm{term, i})
		}
	}
	slices.SortFunc(e.byTerm, func(a, b elementTerm) int { return strings.Compare(a.term, b.term) })
	return e
}

// hasAccepted reports whether a test accepts one of the elements.
func (e *elements) hasAccepted(t *test) bool {
	var demands []valuekey.Set
	if e.byTerm != nil {
		demands = t.termsOfAccepted(valuekey.Place{})
	}
	if demands == nil {
		return slices.ContainsFunc(e.all, t.accepts)
	}
	rarest := slices.MinFunc(demands, func(a, b valuekey.Set) int { return e.count(a) - e.count(b) })
	for _, terms := range rarest {
		for _, found := range e.within(terms) {
			if t.accepts(e.all[found.index]) {
				return true
			}
		}
	}
	return false
}

func (e *elements) count(terms valuekey.Set) (n int) {
	for _, r := range terms {
		n += len(e.within(r))
	}
	return n
}

func (e *elements) within(terms valuekey.Range) []elementTerm {
	compare := func(a elementTerm, term string) int { return strings.Compare(a.term, term) }
	from, _ := slices.BinarySearchFunc(e.byTerm, terms.From, compare)
	to, _ := slices.BinarySearchFunc(e.byTerm, terms.To, compare)
	return e.byTerm[from:to]
}

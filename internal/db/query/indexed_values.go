package query

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// indexedValues gives the values that a name stands for in the nodes of a search's tree. It divides them in two:
//
//   - The listed values are known by their terms.
//   - The unlisted ones must be read. Those are the oversized values, and those that a later commit or an edit has
//     changed. Without the index, or if that is cheaper than reading the later commits, all values are unlisted.
//
// It is valid for one page of the search, since the index follows the latest revision.
type indexedValues struct {
	search *Search
	name   string
	outer  []string // the attributes in which the name may lie
	scans  bool     // all values are unlisted
	// isAmbiguous is true if a node may have the name in two ways, such as an attribute and a member. Only one of them
	// counts, so a term then yields only candidates.
	isAmbiguous bool
	// unlisted has the nodes with unlisted values, apart from the edited ones. It is nil until it is needed.
	unlisted *entitySet
	// priced is about how many entities the terms have whose cost was asked for.
	priced int64
}

const (
	// costOfRun is the cost of a run of the index, without its entities, and entitiesPerCost how many of those cost 1.
	costOfRun, entitiesPerCost = 2, 16
	// costOfScannedNode is the cost of passing over a node's attributes in a scan for one of them.
	costOfScannedNode = costOfParse
)

// valuesOf returns the values of a name, and the cost of those that are unlisted, like [list.cost].
func (s *Search) valuesOf(name string, keys valuekey.Set, most int64) (_ *indexedValues, cost int64, _ error) {
	x := &indexedValues{search: s, name: name, outer: outerNames(name)}
	edits := s.tree.editCount() * costOfSeek
	if !hasDot(name) {
		edits = costOfParse * s.tree.countEditedValues(name, keys, most/costOfParse+1)
	}
	cost, err := x.costBesideIndex(most)
	if errors.Is(err, catalog.ErrCorrupt) { // the scan reports damage if it needs those rows
		cost, err = unavailable, nil
	}
	if err != nil || cost <= shortListCost {
		return x, cost + edits, err
	}
	nodes, err := s.tree.estimateNodes()
	scan := nodes * costOfScannedNode * int64(len(x.outer))
	x.scans = scan < cost
	return x, min(cost, scan) + edits, err
}

// costBesideIndex returns the cost of the values that the index does not list.
func (x *indexedValues) costBesideIndex(most int64) (int64, error) {
	s := x.search
	hasIndexes, err := s.tree.hasIndexes()
	if err != nil || !hasIndexes || !catalog.HasTerms(x.name) {
		return unavailable, err
	}
	sum, err := s.costOfLog(s.revision, catalog.LatestRevision, most)
	for _, name := range x.outer {
		_, oversized, failed := s.tree.tables.CountRuns(oversizedTerm(name), most/costOfSeek+1)
		sum, err = sum+costOfSeek*oversized, cmp.Or(err, failed)
	}
	if err == nil && hasDot(x.name) {
		x.isAmbiguous, err = x.mayLieInTwoWays()
	}
	return sum, err
}

// mayLieInTwoWays reports whether some attribute or member has a dot of the name in its own, and some attribute is an
// array or an object into which the name reaches.
func (x *indexedValues) mayLieInTwoWays() (_ bool, err error) {
	isListed := func(terms valuekey.Range) bool {
		runs, _, failed := x.search.tree.tables.CountRuns(terms, 1)
		err = cmp.Or(err, failed)
		return runs > 0
	}
	isDotted := func(name string) bool { return isListed(valuekey.Only(valuekey.PlaceOf(name).Dotted())) }
	isContainer := func(name string) bool {
		place := valuekey.PlaceOf(name)
		return isListed(place.TermsOf(valuekey.Arrays())) || isListed(place.TermsOf(valuekey.Objects()))
	}
	mayLie := strings.Count(x.name, ".") > maxDots || slices.ContainsFunc(x.outer, isDotted) && slices.ContainsFunc(x.outer[1:], isContainer)
	return mayLie, err
}

func oversizedTerm(name string) valuekey.Range {
	return valuekey.Only(valuekey.PlaceOf(name).Oversized())
}

// costOfTerms returns the cost of reading some terms, and of so much work for each of their entities, like [list.cost].
func (x *indexedValues) costOfTerms(terms valuekey.Set, perEntity, most int64) (sum int64, _ error) {
	if x.scans {
		return 0, nil
	}
	sum = costOfStatement * int64(len(terms))
	for i := 0; i < len(terms) && sum <= most; i++ {
		runs, entities, err := x.search.tree.tables.CountRuns(terms[i], (most-sum)/(costOfRun+perEntity)+1)
		if errors.Is(err, catalog.ErrCorrupt) {
			return unavailable, nil
		}
		if err != nil {
			return 0, err
		}
		x.priced += entities
		sum += runs*costOfRun + entities/entitiesPerCost + entities*perEntity
	}
	return sum, nil
}

func (x *indexedValues) findUnlisted() (err error) {
	if x.unlisted != nil {
		return nil
	}
	s, set := x.search, new(entitySet)
	add := func(entity int64) bool {
		set.entities = append(set.entities, entity) // however many they are, since none may be missed
		return true
	}
	for _, name := range x.outer {
		if x.scans {
			err = cmp.Or(err, s.tree.tables.ScanValues(name, func(entity int64, _ []byte) bool { return add(entity) }))
			continue
		}
		err = cmp.Or(err, s.tree.tables.ChangedEntities(s.revision, catalog.LatestRevision, name, add),
			s.tree.tables.Runs(oversizedTerm(name), false, func(_ string, entities []int64) bool {
				set.entities = append(set.entities, entities...)
				return true
			}))
	}
	set.seal()
	set.entities = slices.DeleteFunc(set.entities, s.tree.isEdited)
	x.unlisted = set
	return err
}

// listed calls fn with the runs that read yields, without the nodes whose values are unlisted. It skips an empty run.
func (x *indexedValues) listed(read func(catalog.RunFunc) error, fn catalog.RunFunc) error {
	if x.scans {
		return nil
	}
	if err := x.findUnlisted(); err != nil {
		return err
	}
	t := x.search.tree
	return read(func(term string, entities []int64) bool {
		if hasDot(x.name) {
			entities = slices.Compact(entities)
		}
		if x.unlisted.size() > 0 || t.editCount() > 0 {
			entities = slices.DeleteFunc(entities, func(entity int64) bool { return x.unlisted.has(entity) || t.isEdited(entity) })
		}
		return len(entities) == 0 || fn(term, entities)
	})
}

// listedIn is [indexedValues.listed] for a range of terms.
func (x *indexedValues) listedIn(terms valuekey.Range, isDescending bool, fn catalog.RunFunc) error {
	return x.listed(func(fn catalog.RunFunc) error { return x.search.tree.tables.Runs(terms, isDescending, fn) }, fn)
}

// eachUnlisted calls fn with the unlisted values of the nodes for which isWanted reports true. It may omit the values
// whose keys are not in keys. fn must not keep a value.
func (x *indexedValues) eachUnlisted(keys valuekey.Set, isWanted func(entity int64) bool, fn func(entity int64, value dust.Value)) error {
	t := x.search.tree
	var entities []int64
	var err error
	if x.scans && !hasDot(x.name) {
		err = t.scanValues(x.name, isWanted, fn)
	} else if err = x.findUnlisted(); err == nil {
		entities = slices.Clone(x.unlisted.entities)
	}
	if hasDot(x.name) {
		for n := range t.editedNodes() {
			entities = append(entities, n.Entity)
		}
	} else if err == nil {
		err = t.editedValues(x.name, keys, func(entity int64, value dust.Value) {
			if isWanted(entity) {
				fn(entity, value)
			}
		})
	}
	return cmp.Or(err, t.eachValue(x.name, slices.DeleteFunc(entities, func(entity int64) bool { return !isWanted(entity) }), fn))
}

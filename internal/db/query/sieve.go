package query

import (
	"errors"
	"math"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The cost of work is counted in rows of an index. These are the costs of other work, as measured roughly.
const (
	costOfStatement = 4  // beginning a query of SQLite's
	costOfParse     = 4  // reading and testing a value that its key does not decide
	costOfSkip      = 6  // passing over a node in a stream
	costOfSeek      = 10 // finding one attribute of a node
	costOfLoad      = 32 // loading a node with its attributes
	// unavailable is the cost of a list that cannot be read. Sums of it do not overflow.
	unavailable = math.MaxInt64 >> 20
)

const (
	// maxListed bounds the entities of one list, which take 8 bytes each. A search does without a longer list.
	maxListed = 2 << 20
	// maxLists bounds the lists of one sieve, each of which is priced whenever another has been read.
	maxLists = 32
	// shortListCost is the cost up to which all lists are priced first, so that no long list is counted beside a
	// short one.
	shortListCost = 320
)

// list finds entities by reading rows, which is far cheaper than loading nodes.
type list interface {
	// cost estimates the work of read. It may return any number above most as soon as it knows that there is more.
	cost(s *Search, most int64) (int64, error)
	// read adds the entities to a set. It follows a call of cost on the same Tree that has returned at most most.
	// isExact is true if the list has added only the nodes that it stands for.
	read(s *Search, into *entitySet) (isExact bool, _ error)
}

// offer is a list that a sieve may read.
type offer struct {
	list
	// excludes is true if no node of the list matches. Otherwise every match is in the list.
	excludes bool
	// clause is the part of the filter that the list decides if it is exact, or nil.
	clause *filter
}

// sieve intersects lists, so that a search loads only the nodes that all of them allow.
type sieve struct {
	unread []offer
	// undecided has the parts of the filter that a node which passes the sieve can still fail.
	undecided []*filter
	// halfDecided has those of the undecided parts for which a list was read that is not exact.
	halfDecided []*filter
	included    *entitySet // nil until a list has been read that includes
	excluded    entitySet  // used only while included is nil
}

// newSieve returns a sieve with the lists for the clauses of a filter. isExact asks for lists that decide their clauses,
// which cost more.
func newSieve(f *filter, isExact bool) *sieve {
	v := new(sieve)
	for i := range f.conditions {
		v.undecided = append(v.undecided, &filter{conditions: f.conditions[i : i+1]})
	}
	for i := range f.choices {
		v.undecided = append(v.undecided, &filter{choices: f.choices[i : i+1]})
	}
	v.offerClauses(v.undecided, isExact)
	return v
}

// offerClauses replaces the unread lists by those for some clauses.
func (v *sieve) offerClauses(clauses []*filter, isExact bool) {
	v.unread = nil
	for _, clause := range clauses {
		switch {
		case len(v.unread) >= maxLists:
			return
		case clause.conditions != nil:
			v.unread = append(v.unread, offersFor(clause, isExact)...)
		default:
			v.unread = append(v.unread, offer{list: &choiceList{branches: clause.choices[0], isExact: isExact}, clause: clause})
		}
	}
}

func (v *sieve) offer(l list) { v.unread = append(v.unread, offer{list: l}) }

func (v *sieve) rejects(entity int64) bool {
	if v.included != nil {
		return !v.included.has(entity)
	}
	return v.excluded.has(entity)
}

// narrow reads the lists that cost at most budget each, the cheapest first. It stops when examining the remaining
// candidates, at costPerCandidate each, is cheaper than another list.
func (v *sieve) narrow(s *Search, budget, costPerCandidate int64) error {
	for {
		if v.included != nil {
			budget = min(budget, v.included.size()*costPerCandidate)
		}
		best, _, err := v.cheapest(s, min(budget, shortListCost), true)
		if best < 0 && err == nil && budget > shortListCost {
			best, _, err = v.cheapest(s, budget, true)
		}
		if best < 0 || err != nil {
			return err
		}
		if err := v.read(s, best); err != nil {
			return err
		}
	}
}

// cheapest returns the index and the cost of the cheapest unread list that costs at most most, or -1.
func (v *sieve) cheapest(s *Search, most int64, mayExclude bool) (best int, bestCost int64, _ error) {
	best, bestCost = -1, unavailable
	for i, o := range v.unread {
		if o.excludes && !mayExclude {
			continue
		}
		cost, err := o.cost(s, most)
		if err != nil && !errors.Is(err, catalog.ErrCorrupt) {
			return -1, 0, err
		}
		if err == nil && cost <= most {
			best, bestCost, most = i, cost, cost
		}
	}
	return best, bestCost, nil
}

// read applies the unread list i. It drops a damaged list: the search reports the damage if it needs those rows.
func (v *sieve) read(s *Search, i int) error {
	o, listed := v.unread[i], new(entitySet)
	v.unread = slices.Delete(v.unread, i, i+1)
	if o.excludes && v.included == nil {
		listed.entities = slices.Clone(v.excluded.entities)
	}
	isExact, err := o.read(s, listed)
	if listed.isFull || errors.Is(err, catalog.ErrCorrupt) {
		return nil
	}
	listed.seal()
	switch {
	case err != nil:
		return err
	case !o.excludes:
		if v.included != nil {
			listed.intersect(v.included)
		}
		listed.remove(&v.excluded)
		v.included, v.excluded = listed, entitySet{}
	case v.included != nil:
		v.included.remove(listed)
	default:
		v.excluded = *listed
	}
	isOfList := func(clause *filter) bool { return clause == o.clause }
	v.halfDecided = slices.DeleteFunc(v.halfDecided, isOfList)
	switch {
	case o.clause == nil:
	case isExact:
		v.undecided = slices.DeleteFunc(v.undecided, isOfList)
		v.unread = slices.DeleteFunc(v.unread, func(other offer) bool { return isOfList(other.clause) })
	default:
		v.halfDecided = append(v.halfDecided, o.clause)
	}
	return nil
}

// choiceList lists the nodes that meet one of several filters.
type choiceList struct {
	branches []filter
	isExact  bool // the lists of the branches should be exact
	// For each branch, cost leaves a sieve and the index of its cheapest list.
	sieves     []*sieve
	firstLists []int
}

func (l *choiceList) cost(s *Search, most int64) (sum int64, _ error) {
	l.sieves, l.firstLists = nil, nil
	for i := 0; i < len(l.branches) && sum <= most; i++ {
		v := newSieve(&l.branches[i], l.isExact)
		first, cost, err := v.cheapest(s, most-sum, false)
		if err != nil {
			return 0, err
		}
		l.sieves, l.firstLists = append(l.sieves, v), append(l.firstLists, first)
		sum += cost
	}
	return sum, nil
}

func (l *choiceList) read(s *Search, into *entitySet) (isExact bool, _ error) {
	isExact = true
	for i, v := range l.sieves {
		err := v.read(s, l.firstLists[i])
		if v.included == nil { // the list was too long, or damaged
			into.isFull = err == nil
			return false, err
		}
		if err := v.narrow(s, unavailable-1, costOfSeek); err != nil {
			return false, err
		}
		for _, entity := range v.included.entities {
			into.add(entity)
		}
		isExact = isExact && (len(v.undecided) == 0 || v.included.size() == 0)
		l.sieves[i] = nil // frees its entities
	}
	return isExact, nil
}

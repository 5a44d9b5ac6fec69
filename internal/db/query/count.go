package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A count needs every match, but neither their order nor their attributes. So it reads all lists that are worth their
// cost, and then reads of each candidate only what the lists have left undecided. That is often nothing.

// Count returns the number of matches, whatever the query's order, limit and cursor are. It is called instead of
// NextPage. Damage is an error.
func (s *Search) Count(ctx context.Context, t *Tree) (count int64, err error) {
	if err := s.tryAll(ctx, t); err != nil {
		return 0, err
	}
	s.tree = t
	if err := s.narrowForCount(); err != nil {
		return 0, err
	}
	if matches := s.listedMatches(); matches != nil {
		return matches.size(), ctx.Err()
	}
	err = s.eachMatch(ctx, func(int64) { count++ })
	return count, err
}

// narrowForCount reads the lists that are worth their cost.
func (s *Search) narrowForCount() error {
	v := s.sieve
	scan, err := s.tree.costOfScan(s.query.nodeScan())
	if err == nil {
		err = v.narrow(s, min(scan, shortListCost), costOfSeek)
	}
	hasFew := v.included != nil && v.included.size() <= maxOutside
	if err == nil && !hasFew && !s.findOutside() {
		s.offerSubtree()
	}
	if err != nil || s.isDecidedByLists() {
		return err
	}
	// The lists of the filter's clauses may cost more than a scan, since each saves reading an attribute of every candidate.
	clauseBudget := scan * costOfSeek / 2
	err = s.readSoleList(clauseBudget)
	for budget := int64(3 * shortListCost); err == nil && v.included == nil && budget <= scan; budget *= 3 {
		err = v.narrow(s, budget, costOfSeek)
	}
	v.unread = slices.DeleteFunc(v.unread, func(o offer) bool { return o.clause == nil })
	if err == nil {
		err = v.narrow(s, clauseBudget, costOfSeek)
	}
	if err != nil || v.included == nil || v.included.size() <= firstCandidates {
		return err
	}
	v.offerClauses(v.halfDecided, true)
	return v.narrow(s, clauseBudget, costOfSeek)
}

// readSoleList reads an exact list of values at once, if there is no other list to choose.
func (s *Search) readSoleList(budget int64) error {
	v := s.sieve
	if v.included != nil || len(v.unread) != 1 || v.unread[0].clause == nil {
		return nil
	}
	values, isOfValues := v.unread[0].list.(*valueList)
	if !isOfValues {
		return nil
	}
	values.isExact = true
	cost, err := values.cost(s, budget)
	if err != nil || cost > budget { // pricing the list meets the same error
		return nil
	}
	return v.read(s, 0)
}

// isDecidedByLists reports whether the lists and s.outside tell of every node whether it matches.
func (s *Search) isDecidedByLists() bool {
	return len(s.sieve.undecided) == 0 && s.outside != nil && s.query.doubts == nil && !s.query.options.testsNodes()
}

// listsAllow returns whether a node matches, for a search that the lists decide, and in which they only exclude.
func (s *Search) listsAllow() func(entity int64) bool {
	excluded := entitySet{entities: slices.Concat(s.sieve.excluded.entities, s.outside.entities)}
	excluded.seal()
	isExcluded := excluded.membership()
	return func(entity int64) bool { return !isExcluded(entity) }
}

// listedMatches returns all matches if the lists have decided them, or else nil.
func (s *Search) listedMatches() *entitySet {
	matches := s.sieve.included
	if matches == nil || !s.isDecidedByLists() {
		return nil
	}
	matches.remove(s.outside) // a removal also ends a node's attributes, so every listed node exists
	return matches
}

// eachMatch examines the candidates, and calls fn with the entity of each match, in no particular order.
func (s *Search) eachMatch(ctx context.Context, fn func(entity int64)) error {
	q, scan, candidates := s.query, s.query.nodeScan(), s.sieve.included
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
			fn(n.Entity)
		}
		return cmp.Or(err, ctx.Err())
	}
	cost, err := s.tree.costOfScan(scan)
	if err != nil {
		return err
	}
	if candidates != nil && candidates.size()*costOfSkip < cost {
		return s.tree.nodesOf(candidates.entities, q.options.testsContent(), visit)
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
	if err != nil || !isBeneath || !s.query.matchesPathAndDigest(s.topPath, path, n) {
		return false, err
	}
	return s.hasWords(n)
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

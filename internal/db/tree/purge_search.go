package tree

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A purge decides by the paths that nodes have had. A walk of all paths finds those, but reads every node.
// If it is known which nodes match, a search from them finds all that the decision reads.
//
// Invariant: once a node is reached, each path that it has had is visited. A visit records all nodes that have had
// the path, so namesakes and swaps show as they do in the walk.
//
// Steps:
//
//  1. Reach the nodes that match: those of one path, those in the directories that a pattern leads through, or those of
//     an earlier plan and all that were named since.
//  2. Visit the paths of a node that is reached. Walk all that is beneath a path which matches.
//  3. Reach the node's children, those that it has taken a path from or left one to, and its other entities.

// occupant is a version of a node that had a path.
type occupant struct {
	*PathVersion
	path    string
	matches bool
	// byName says that it is a file which matches by its own name, and not only with its directory.
	byName bool
}

func (o occupant) id() catalog.VersionID {
	return catalog.VersionID{Entity: o.Entity, Revision: o.Revision}
}

// anyName is no node's name. A pattern that matches it, such as /trash/*, means all that a directory has.
const anyName = "\x00"

// visit is a path whose occupants are recorded.
type visit struct {
	history PathHistory
	prefix  string // of the paths beneath it
	matches bool   // as a directory
}

// search collects occupants, in readable revisions.
type search struct {
	view   *catalog.View
	match  func(path string, directory bool) bool
	all    map[int64][]occupant
	swaps  *swaps
	remade map[int64][]int64

	gaps      catalog.Gaps
	visits    map[string]visit // by a path with a slash in front; none is beneath one that matches
	locations map[int64][]catalog.Version
	waiting   []int64 // nodes that are reached
}

func newSearch(v *catalog.View, match func(path string, directory bool) bool) (*search, error) {
	gaps, err := v.Gaps()
	if err != nil {
		return nil, err
	}
	s := &search{
		view: v, match: match, all: make(map[int64][]occupant), swaps: newSwaps(), remade: make(map[int64][]int64),
		gaps: gaps, visits: map[string]visit{"/": {history: Top(catalog.Root)}}, locations: make(map[int64][]catalog.Version),
	}
	return s, addRemade(v, s.remade)
}

// run finds at least what a purge of a selection reads.
func (s *search) run(of *Selection, earlier *Purge) (err error) {
	switch {
	case of.Path != "":
		_, err = s.visit(of.Path)
	case earlier != nil:
		err = s.reachSince(earlier)
	case of.LeadsToMatch != nil:
		err = s.visitTowardMatches(s.visits["/"], of.LeadsToMatch)
	default:
		return s.walk(s.visits["/"])
	}
	if err != nil {
		return err
	}
	err = s.visitAbove(of.Exempt)
	reached := make(map[int64]bool)
	for ; err == nil && len(s.waiting) > 0; s.waiting = s.waiting[1:] {
		entity := s.waiting[0]
		if !reached[entity] {
			reached[entity] = true
			err = s.reach(entity)
		}
	}
	return err
}

// reachSince takes step 1 for an earlier plan.
func (s *search) reachSince(earlier *Purge) error {
	s.waiting = slices.Collect(maps.Keys(earlier.Entities))
	for id := range earlier.Cut {
		s.waiting = append(s.waiting, id.Entity)
	}
	return s.view.Transactions(earlier.after+1, func(t *catalog.Transaction) bool {
		for _, f := range t.Facts {
			if f.Value.Kind != catalog.Retracted && (f.Attribute == catalog.AttributeName || f.Attribute == catalog.AttributeParent) {
				s.waiting = append(s.waiting, f.Entity)
			}
		}
		return true
	})
}

// visitAbove visits the paths of some nodes, and of all that were ever above them.
func (s *search) visitAbove(entities []int64) error {
	seen := map[int64]bool{catalog.Root: true}
	for waiting := slices.Clone(entities); len(waiting) > 0; waiting = waiting[1:] {
		if seen[waiting[0]] {
			continue
		}
		seen[waiting[0]] = true
		if err := s.visitPaths(waiting[0], 1, catalog.LatestRevision, "", 0); err != nil {
			return err
		}
		for _, o := range s.all[waiting[0]] {
			waiting = append(waiting, o.Parent)
		}
	}
	return nil
}

// reach takes steps 2 and 3.
func (s *search) reach(entity int64) error {
	if err := s.visitPaths(entity, 1, catalog.LatestRevision, "", 0); err != nil {
		return err
	}
	s.waiting = append(append(s.waiting, s.swaps.met[entity]...), s.remade[entity]...)
	if !slices.ContainsFunc(s.all[entity], func(o occupant) bool { return !o.File }) {
		return nil
	}
	return s.view.ChildVersions(entity, "", func(child *catalog.Version) bool {
		s.waiting = append(s.waiting, child.Entity)
		return true
	})
}

// visitPaths visits the paths that a node had in the revisions [since, until), each with a rest of so many names.
func (s *search) visitPaths(entity, since, until int64, rest string, names int) error {
	if entity == catalog.Root {
		_, err := s.visit(rest)
		return err
	}
	locations, err := s.locationsOf(entity)
	if err == nil && names > len(s.locations) {
		err = corrupt("directory %d has no path at revision %d", entity, since)
	}
	for i := 0; err == nil && i < len(locations); i++ {
		at := &locations[i]
		from, to := max(since, at.Revision), min(until, cmp.Or(at.Until, catalog.LatestRevision))
		if s.gaps.FirstKeptAtOrAfter(from) < to {
			err = s.visitPaths(at.Parent, from, to, "/"+at.Name+rest, names+1)
		}
	}
	return err
}

// locationsOf returns a node's versions. It joins consecutive versions that have the same parent and name.
func (s *search) locationsOf(entity int64) ([]catalog.Version, error) {
	locations, known := s.locations[entity]
	if known {
		return locations, nil
	}
	err := s.view.History(entity, func(one *catalog.Version) bool {
		n := len(locations) - 1
		if n >= 0 && locations[n].Parent == one.Parent && locations[n].Name == one.Name {
			locations[n].Until = one.Until
		} else {
			locations = append(locations, *one)
		}
		return true
	})
	s.locations[entity] = locations
	return locations, err
}

// visit records the occupants of a path, unless that was done. For a path beneath a match it returns the match.
func (s *search) visit(at string) (visit, error) {
	done, known := s.visits[at]
	if known {
		return done, nil
	}
	in, err := s.visit(path.Dir(at))
	if err != nil || in.matches {
		return in, err
	}
	history, err := in.history.Child(s.view, path.Base(at), 0)
	if err != nil || len(history) == 0 {
		return visit{}, err
	}
	return s.visitChild(in, history)
}

// visitChild visits a path in a directory that does not match.
func (s *search) visitChild(in visit, history PathHistory) (done visit, err error) {
	done = s.addOccupants(in, history)
	s.visits["/"+in.prefix+history[0].Name] = done
	if done.matches {
		err = s.walk(done)
	}
	return done, err
}

// visitTowardMatches visits the paths in a directory, and those beneath the directories that may lead to a match.
func (s *search) visitTowardMatches(in visit, leadsToMatch func(directory string) bool) error {
	return s.eachChild(in, func(history PathHistory) error {
		done, err := s.visitChild(in, history)
		if err != nil || done.matches || !leadsToMatch(in.prefix+history[0].Name) {
			return err
		}
		return s.visitTowardMatches(done, leadsToMatch)
	})
}

// walk records the occupants of all paths beneath top.
func (s *search) walk(top visit) (err error) {
	for waiting := []visit{top}; len(waiting) > 0 && err == nil; {
		in := waiting[len(waiting)-1]
		waiting = waiting[:len(waiting)-1]
		err = s.eachChild(in, func(history PathHistory) error {
			done := s.addOccupants(in, history)
			if len(history.directories()) > 0 {
				waiting = append(waiting, done)
			}
			return nil
		})
	}
	return err
}

// eachChild calls fn with the history of each name in a directory, up to its first error.
func (s *search) eachChild(in visit, fn func(PathHistory) error) (err error) {
	for next, more := "", true; more && err == nil; more = next != "" {
		var page []PathHistory
		page, next, err = in.history.Children(s.view, next, 0)
		for i := 0; i < len(page) && err == nil; i++ {
			err = fn(page[i])
		}
	}
	return err
}

// addOccupants adds the occupants of a path in a directory, and reaches those that match.
func (s *search) addOccupants(in visit, history PathHistory) visit {
	s.swaps.recordHandovers(history)
	at := in.prefix + history[0].Name
	asFile, asDirectory := s.match(at, false), in.matches || s.match(at, true)
	byName := asFile && !s.match(in.prefix+anyName, false)
	for i, one := range history {
		o := occupant{PathVersion: &history[i], path: at, matches: asDirectory}
		if one.File {
			o.matches, o.byName = in.matches || asFile, byName
		}
		s.all[one.Entity] = append(s.all[one.Entity], o)
		if o.matches {
			s.waiting = append(s.waiting, one.Entity)
		}
	}
	return visit{history, at + "/", asDirectory}
}

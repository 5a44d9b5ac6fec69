package tree

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
)

// Purge is what removing some paths from all history takes with it.
type Purge struct {
	// Entities are the nodes that ever had such a path, and those that were ever in them.
	Entities map[int64]bool
	// Paths are all that those nodes had, sorted; Others are the ones that do not match.
	Paths, Others []string
	// Namesakes are those of Others that a node which stays has had too, and may be another version.
	Namesakes []string
	// Policies are the paths whose stored policies go, sorted.
	Policies []string
	// Notes are the new values of the notes that name such a path.
	Notes map[catalog.NoteID][]byte
	// Record is the next value of AttributePurged.
	Record []byte
}

// occupant is a node that had a path.
type occupant struct {
	path                string
	parent              int64
	file, matches, live bool
}

// FindPurge finds the nodes whose path ever matched. Paths have no slash in front, and what is
// beneath a match matches too. It refuses to take nothing, everything unless mayTakeAll, and a node that
// lives on under a path that does not match. The spared nodes stay, with all directories that they were in.
func FindPurge(v *catalog.View, match func(path string, directory bool) bool, spared []int64, mayTakeAll bool) (*Purge, error) {
	swaps := newSwaps()
	all, err := occupants(v, match, swaps)
	if err != nil {
		return nil, err
	}
	p := &Purge{Entities: make(map[int64]bool)}
	children := make(map[int64][]int64)
	sameFile := swaps.sameFiles()
	if err := addRemade(v, sameFile); err != nil {
		return nil, err
	}
	var waiting []int64
	for entity, places := range all {
		for _, o := range places {
			children[o.parent] = append(children[o.parent], entity)
			if o.matches {
				waiting = append(waiting, entity)
			}
		}
	}
	stays := withDirectories(spared, all)
	paths := make(map[string]bool) // whether each matches
	for ; len(waiting) > 0; waiting = waiting[1:] {
		entity := waiting[0]
		if p.Entities[entity] || stays[entity] {
			continue
		}
		waiting = append(waiting, sameFile[entity]...)
		delete(sameFile, entity)
		if all[entity] == nil { // a file's first entity may be forgotten
			continue
		}
		p.Entities[entity], waiting = true, append(waiting, children[entity]...)
		for _, o := range all[entity] {
			if o.live && !o.matches {
				return nil, Refuse(Invalid, "%s had such a path, or was in a directory that had; purge its present path too, or remove it first", Quote("/"+o.path))
			}
			paths["/"+o.path] = paths["/"+o.path] || o.matches
		}
	}
	p.Notes = make(map[catalog.NoteID][]byte)
	notes := notePurge{match: match, paths: paths, shared: p.sharedPaths(all, paths), notes: p.Notes}
	if err := notes.find(v); err != nil {
		return nil, err
	}
	switch {
	case len(paths) == 0:
		return nil, Refuse(Missing, "no revision has a path that matches")
	case len(p.Entities) == len(all) && !mayTakeAll:
		return nil, Refuse(Invalid, "everything that the database ever had matches; to be rid of all of it, remove its file")
	}
	p.Paths = slices.Sorted(maps.Keys(paths))
	p.Others = slices.DeleteFunc(slices.Clone(p.Paths), func(path string) bool { return paths[path] })
	p.findNamesakes(all)
	p.Policies = notes.policies
	p.Record, err = p.record(v, paths, notes.shared)
	return p, err
}

// withDirectories returns some nodes, and all that were ever above them.
func withDirectories(entities []int64, all map[int64][]occupant) map[int64]bool {
	found := make(map[int64]bool)
	for waiting := slices.Clone(entities); len(waiting) > 0; waiting = waiting[1:] {
		if found[waiting[0]] {
			continue
		}
		found[waiting[0]] = true
		for _, o := range all[waiting[0]] {
			waiting = append(waiting, o.parent)
		}
	}
	return found
}

// sharedPaths returns those of the purged nodes' paths that a node which stays has had too.
func (p *Purge) sharedPaths(all map[int64][]occupant, purged map[string]bool) map[string]bool {
	shared := make(map[string]bool)
	for entity, places := range all {
		for _, o := range places {
			_, had := purged["/"+o.path]
			if had && !p.Entities[entity] {
				shared["/"+o.path] = true
			}
		}
	}
	return shared
}

// findNamesakes looks for what may be other versions of a purged file: a save by rename makes a new
// node, and only that one takes part in a later move. They may as well be unrelated, so they stay.
// A directory that was made in place of a moved one is none, nor is what it holds.
func (p *Purge) findNamesakes(all map[int64][]occupant) {
	newest := make(map[string]int64) // of the purged nodes with a path that does not match
	files := make(map[occupant]bool)
	for entity := range p.Entities {
		for _, o := range all[entity] {
			if !o.matches {
				newest[o.path] = max(newest[o.path], entity)
				files[occupant{path: o.path, parent: o.parent, file: o.file}] = o.file
			}
		}
	}
	found := make(map[string]bool)
	for entity, places := range all {
		for _, o := range places {
			alike := entity < newest[o.path] || files[occupant{path: o.path, parent: o.parent, file: o.file}]
			if alike && !p.Entities[entity] {
				found["/"+o.path] = true
			}
		}
	}
	p.Namesakes = slices.Sorted(maps.Keys(found))
}

// occupants returns every path that each node had in a readable revision. It shows swaps each path's history.
func occupants(v *catalog.View, match func(path string, directory bool) bool, swaps *swaps) (map[int64][]occupant, error) {
	type directory struct {
		history PathHistory
		prefix  string
		matches bool
	}
	all := make(map[int64][]occupant)
	for waiting := []directory{{history: Top(catalog.Root)}}; len(waiting) > 0; {
		d := waiting[len(waiting)-1]
		waiting = waiting[:len(waiting)-1]
		for next, more := "", true; more; more = next != "" {
			page, after, err := d.history.Children(v, next)
			if err != nil {
				return nil, err
			}
			for _, history := range page {
				swaps.note(history)
				path := d.prefix + history[0].Name
				asFile, asDirectory := d.matches || match(path, false), d.matches || match(path, true)
				for _, one := range history {
					o := occupant{path, one.Parent, one.File, one.File && asFile || !one.File && asDirectory, one.Until == catalog.Live}
					if known := all[one.Entity]; len(known) == 0 || known[len(known)-1] != o {
						all[one.Entity] = append(known, o)
					}
				}
				if len(history.directories()) > 0 {
					waiting = append(waiting, directory{history, path + "/", asDirectory})
				}
			}
			next = after
		}
	}
	return all, nil
}

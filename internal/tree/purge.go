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

	// The last revision and the last forget that it has seen.
	after int64
	mark  catalog.ForgetMark
}

// Selection says what a purge takes.
type Selection struct {
	// Match gets paths without a slash in front. What is beneath a match matches too.
	Match func(path string, directory bool) bool
	// Path, if not empty, is the one path that matches, with a slash in front. Match is not used then.
	Path string
	// Spared are nodes that stay, with all directories that they were in.
	Spared []int64
	// All lets it take every node. It must be set with Path.
	All bool
}

// FindPurge finds the nodes whose path ever matched. It refuses to take nothing, everything unless the
// selection allows that, and a node that lives on under a path that does not match.
//
// It walks all paths, unless the selection has a Path, or earlier is its result with no forget since. Then it
// costs what it takes, and what was named since.
func FindPurge(v *catalog.View, of *Selection, earlier *Purge) (*Purge, error) {
	match := of.Match
	if of.Path != "" {
		match = func(path string, _ bool) bool { return path == of.Path[1:] }
	}
	s, err := newSearch(v, match)
	if err != nil {
		return nil, err
	}
	p := &Purge{Entities: make(map[int64]bool)}
	p.after, err = v.LastRevision()
	if err == nil {
		p.mark, err = v.ForgetMark()
	}
	if err != nil {
		return nil, err
	}
	if earlier != nil && earlier.mark != p.mark { // a pull may have brought revisions back
		earlier = nil
	}
	if err := s.run(of, earlier); err != nil {
		return nil, err
	}
	all, sameFile := s.all, s.swaps.sameFiles(s.remade)
	children := make(map[int64][]int64)
	var waiting []int64
	for entity, places := range all {
		for _, o := range places {
			children[o.parent] = append(children[o.parent], entity)
			if o.matches {
				waiting = append(waiting, entity)
			}
		}
	}
	stays := withDirectories(of.Spared, all)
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
	case len(p.Entities) == len(all) && !of.All && earlier == nil:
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

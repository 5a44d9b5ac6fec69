package tree

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A purge follows what it takes through moves, since a secret is the same under any name. But an import only infers
// moves, from equal content. The purge of one directory must not take another's backups on such a guess.
//
// Invariants:
//
//   - A directory goes with all of its versions, and no version stays that lay in it.
//   - A file that matches by its own name goes with all of its versions.
//   - Of any other file, no version goes that lies beyond an inferred move into or out of what is purged.
//
// Steps:
//
//  1. Take the directories that match, and those that were ever in them.
//  2. Divide the history of each file in them at those inferred moves. Take the parts that were inside at some time.
//  3. Take the entities that a swap of names has given the same file.

// reach decides which versions a purge takes.
type reach struct {
	*search
	of    *Selection
	purge *Purge
	stays map[int64]bool
	// sameFile links the entities of one file.
	sameFile map[int64][]int64
	imports  Imports
}

// findVersions sets a purge's Entities and Cut.
func (s *search) findVersions(of *Selection, imports Imports, p *Purge) {
	r := &reach{search: s, of: of, purge: p, sameFile: s.swaps.sameFiles(s.remade), imports: imports}
	r.findExempt()
	r.takeDirectories()
	r.takeAll(slices.Clone(of.Nodes), r.sameFile)
	for _, entity := range slices.Sorted(maps.Keys(s.all)) {
		occupants := s.all[entity]
		if occupants[0].File && slices.ContainsFunc(occupants, r.isInside) {
			r.takeFile(entity, occupants)
		}
	}
	maps.DeleteFunc(p.Cut, func(id catalog.VersionID, _ bool) bool { return p.Entities[id.Entity] })
}

// findExempt sets r.stays to the exempt nodes and all directories that were ever above them.
func (r *reach) findExempt() {
	r.stays = make(map[int64]bool)
	for waiting := slices.Clone(r.of.Exempt); len(waiting) > 0; waiting = waiting[1:] {
		if r.stays[waiting[0]] {
			continue
		}
		r.stays[waiting[0]] = true
		for _, o := range r.all[waiting[0]] {
			if !r.of.NotExempt[o.id()] {
				waiting = append(waiting, o.Parent)
			}
		}
	}
}

func (r *reach) takeDirectories() {
	children := make(map[int64][]int64)
	waiting := slices.Clone(r.of.Nodes)
	for entity, occupants := range r.all {
		for _, o := range occupants {
			if o.File {
				break
			}
			children[o.Parent] = append(children[o.Parent], entity)
			if o.matches {
				waiting = append(waiting, entity)
			}
		}
	}
	r.takeAll(waiting, children)
}

// takeAll takes some nodes whole, and all that links lead to. It removes the links that it has followed.
func (r *reach) takeAll(waiting []int64, links map[int64][]int64) {
	for ; len(waiting) > 0; waiting = waiting[1:] {
		entity := waiting[0]
		if r.stays[entity] {
			continue
		}
		waiting = append(waiting, links[entity]...)
		delete(links, entity)
		if r.all[entity] != nil { // a file's first entity may be forgotten
			r.purge.Entities[entity] = true
		}
	}
}

func (r *reach) isInside(o occupant) bool { return o.matches || r.purge.Entities[o.Parent] }

// takeFile takes steps 2 and 3 for a file that was inside at some time.
func (r *reach) takeFile(entity int64, occupants []occupant) {
	cut := r.purge.Cut
	slices.SortFunc(occupants, func(a, b occupant) int { return cmp.Compare(a.Since, b.Since) })
	if r.stays[entity] {
		for _, o := range occupants {
			if r.of.NotExempt[o.id()] && r.isInside(o) {
				cut[o.id()] = true
			}
		}
		return
	}
	going := r.partsInside(occupants)
	if len(going) == len(occupants) || slices.ContainsFunc(occupants, func(o occupant) bool { return o.byName }) {
		r.takeAll([]int64{entity}, r.sameFile)
		return
	}
	for _, o := range going {
		cut[o.id()] = true
	}
	r.stays[entity] = true // no link leads back to the rest of it
	for _, other := range r.sameFile[entity] {
		next := occupants[0] // to the other entity
		if other > entity {
			next = occupants[len(occupants)-1]
		}
		if cut[next.id()] {
			r.takeAll([]int64{other}, r.sameFile)
		}
	}
}

// partsInside takes step 2 for the occupants of one file, which are in the order of time.
func (r *reach) partsInside(occupants []occupant) (going []occupant) {
	first := 0
	for next := 1; next <= len(occupants); next++ {
		if next < len(occupants) && !r.isInferredCrossing(occupants[next-1], occupants[next]) {
			continue
		}
		if slices.ContainsFunc(occupants[first:next], r.isInside) {
			going = append(going, occupants[first:next]...)
		}
		first = next
	}
	return going
}

// isInferredCrossing reports whether an import may have moved a file across the border.
func (r *reach) isInferredCrossing(from, to occupant) bool {
	if from.Parent == to.Parent || r.isInside(from) == r.isInside(to) {
		return false
	}
	destinations := r.imports[r.gaps.FirstKeptAtOrAfter(to.Since)]
	return destinations.Covers("/"+from.path) || destinations.Covers("/"+to.path)
}

package salvage

import (
	"maps"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// resolveSlots gives each changed node its slot, or moves a node to the lost and found directory if that is
// impossible.
func (t *tree) resolveSlots() {
	for _, entity := range t.unresolved {
		n := t.nodes[entity]
		if n == nil || !n.live {
			continue
		}
		if !t.events.found.LogWhole && n.parent != catalog.Root {
			if t.above(entity, n.parent) {
				t.toLostAndFound(entity)
			}
			t.directory(n.parent)
		}
		other, taken := t.children[n.slot]
		if taken && other == t.attic {
			t.toLostAndFound(entity)
			continue
		}
		if t.children[n.slot] = entity; taken && other != entity {
			t.toLostAndFound(other)
		}
	}
	t.unresolved = t.unresolved[:0]
}

// above reports whether a node is the given directory or one of its ancestors.
func (t *tree) above(entity, directory int64) bool {
	for range len(t.nodes) + 1 {
		if directory == entity {
			return true
		}
		above, ok := t.nodes[directory]
		if !ok || directory == catalog.Root {
			return false
		}
		directory = above.parent
	}
	return true
}

// directory makes a directory of which nothing else is known.
func (t *tree) directory(entity int64) {
	if n := t.nodes[entity]; n == nil || !n.live {
		if len(t.facts[entity]) > 0 {
			return // this very transaction removes it; tidy finds its children
		}
		t.makeDirectory(entity, slot{t.lostAndFound(), "directory-" + strconv.FormatInt(entity, 10)})
	}
}

func (t *tree) makeDirectory(entity int64, at slot) {
	n := &node{slot: t.free(at, entity), named: true, live: true, others: make(map[string][]byte)}
	t.nodes[entity], t.children[n.slot] = n, entity
	t.say(entity, n.facts(entity)...)
}

// free returns an unused slot: at itself, or at with a number after its name if at is taken or just was.
func (t *tree) free(at slot, number int64) slot {
	for stem := shorten(at.name); t.children[at] != 0 || t.held[at] != 0; number++ {
		at.name = stem + "-" + strconv.FormatInt(number, 10)
	}
	return at
}

// lostAndFound returns the directory for nodes without a slot, creating it if needed.
func (t *tree) lostAndFound() int64 {
	if !t.made {
		t.made = true
		t.makeDirectory(t.attic, slot{catalog.Root, t.atticName})
	}
	return t.attic
}

// toLostAndFound moves a node there.
func (t *tree) toLostAndFound(entity int64) {
	n := t.nodes[entity]
	if n.parent == t.attic && t.children[n.slot] == entity {
		return
	}
	to := t.free(slot{t.lostAndFound(), n.name}, entity)
	t.vacate(entity, n.slot)
	n.slot, t.children[to] = to, entity
	n.since.parent, n.since.name = 0, 0
	t.say(entity, catalog.IntFact(entity, catalog.AttributeParent, to.parent), catalog.TextFact(entity, catalog.AttributeName, to.name))
}

// detached returns the topmost nodes that the root does not reach: those whose parent is
// gone or is a file, and one of each loop.
func (t *tree) detached() (tops []int64) {
	climbedFrom := make(map[int64]int64, len(t.nodes))
	for _, start := range slices.Sorted(maps.Keys(t.nodes)) {
		for at := start; t.nodes[at].live; at = t.nodes[at].parent {
			if from, seen := climbedFrom[at]; seen {
				if from == start {
					tops = append(tops, at)
				}
				break
			}
			climbedFrom[at] = start
			parent := t.nodes[at].parent
			if parent == catalog.Root {
				break
			}
			if n := t.nodes[parent]; n == nil || n.file {
				tops = append(tops, at)
				break
			}
		}
	}
	return tops
}

// maxName is how many bytes a name may have.
const maxName = 4096

func shorten(name string) string {
	cut := min(len(name), maxName-24)
	for cut > 0 && cut < len(name) && name[cut]&0xc0 == 0x80 {
		cut-- // within a character
	}
	return name[:cut]
}

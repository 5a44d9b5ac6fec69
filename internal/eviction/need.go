package eviction

import (
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// Need replaces the objects that a user of the cache needs, and returns the sorted paths that have got room and are
// to be downloaded. The maps have a lower bound of each object's bytes. NeedOf must answer for after already. If
// after is nil, the user has left.
//
// Spare copies make way if all the objects fit then. Otherwise the user's recent misses must first pay, together, for
// the download of one object, so that a glance at a large user evicts nothing. An object that gets no room gets no
// entry either, since a large user would push out the histories of all others.
func (c *Cache) Need(before, after map[objectstore.Path]int64) (booked []objectstore.Path) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replace(onlyIn(before, after), onlyIn(after, before), after == nil)
	var lacking []objectstore.Path
	claimed, paid := c.used.claimed, int64(0)
	for path, size := range after {
		e := c.peek(path)
		if !e.isKept {
			lacking = append(lacking, path)
			claimed += max(e.size, size) - e.reserved
			paid += c.recentlyPaid(e.history)
		}
	}
	slices.Sort(lacking)
	for _, path := range lacking {
		known := c.peek(path)
		size := max(known.size, after[path])
		taken := c.used.total
		if paid >= c.price(0, size) {
			taken = c.used.claimed // spare copies are free room
		}
		if claimed > c.capacity && !known.isLocal && taken+size > c.capacity && c.NeedOf(path) != Exempt {
			continue
		}
		e := c.entry(path)
		c.change(e, func() { e.size = size })
		if c.keepIfFits(e) && !e.isLocal {
			booked = append(booked, path)
		}
	}
	return booked
}

// recentlyPaid returns what an object's misses have paid within Config.Memory, apart from a first pass.
func (c *Cache) recentlyPaid(h history) int64 {
	if c.now()-h.lastRead >= int64(c.Memory) {
		return 0
	}
	return min(h.unpaid, h.saved)
}

// replace lets go of some objects, and hands their history to the added ones: what a compaction writes is read as
// often as what it replaces. A replaced copy is evicted before those of a user that has left, and may come back.
func (c *Cache) replace(dropped, added []objectstore.Path, hasLeft bool) {
	past := history{since: c.now()}
	for _, path := range dropped {
		e := c.entries[path]
		if e == nil {
			continue
		}
		past.saved, past.since = past.saved+e.saved, min(past.since, e.since)
		c.change(e, func() { e.isKept = e.isKept && (e.isLocal || e.need == Needed) })
		if !hasLeft && e.need == Unneeded {
			c.giveUp(e)
		}
	}
	for _, path := range added {
		if past.saved > 0 || c.entries[path] != nil {
			e := c.entry(path)
			c.change(e, func() { e.saved, e.since = e.saved+past.saved/int64(len(added)), min(e.since, past.since) })
		}
	}
}

// onlyIn returns the sorted paths of a that b lacks.
func onlyIn(a, b map[objectstore.Path]int64) (paths []objectstore.Path) {
	for path := range a {
		_, isShared := b[path]
		if !isShared {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

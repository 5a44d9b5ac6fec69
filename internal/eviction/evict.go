package eviction

import (
	"container/list"
	"math"

	"github.com/stardustdb/stardust/objectstore"
)

// first returns the first entries of lists that have bytes together, and extra more. It passes over the objects that
// are being written, and those in skip.
func first(lists []*list.List, bytes int64, extra int, skip map[objectstore.Path]bool) (entries []*entry) {
	for _, l := range lists {
		for element := l.Front(); element != nil && (bytes > 0 || extra > 0); element = element.Next() {
			e := element.Value.(*entry)
			if e.reserved > 0 || skip[e.path] {
				continue
			}
			if bytes <= 0 {
				extra--
			}
			entries = append(entries, e)
			bytes -= e.size
		}
	}
	return entries
}

// takeVictims gives up the room of the first entries of lists that have bytes together, and returns their paths.
func (c *Cache) takeVictims(bytes int64, skip map[objectstore.Path]bool, lists ...*list.List) (paths []objectstore.Path) {
	victims := first(lists, bytes, 0, skip)
	c.giveUp(victims...)
	for _, e := range victims {
		if e.need != Exempt { // it may have just become so
			paths = append(paths, e.path)
		}
	}
	return paths
}

// Reserve reports whether size more bytes may be written to an object's temporary file, and makes room for them. evict
// removes a copy before it returns, if it can. An object that is refused loses its booked room.
func (c *Cache) Reserve(path objectstore.Path, size int64, evict func(objectstore.Path) bool) bool {
	c.reserving.Lock()
	defer c.reserving.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	e, limit := c.entry(path), c.Limit
	c.change(e, func() { e.reserved += size })
	var lists []*list.List
	switch {
	case e.need == Exempt, e.need == OnDemand && e.reserved <= limit:
		lists = []*list.List{&c.spare, &c.kept}
	case c.used.claimed <= limit:
		lists = []*list.List{&c.spare}
	}
	tried := map[objectstore.Path]bool{}
	for c.used.total > limit {
		victims := c.takeVictims(c.used.total-limit, tried, lists...)
		if len(victims) == 0 {
			break
		}
		c.hasEvicted = true
		c.mu.Unlock()
		for _, victim := range victims {
			tried[victim] = true
			evict(victim)
		}
		c.mu.Lock()
	}
	if c.used.total > limit && e.need != Exempt {
		c.change(e, func() { e.reserved, e.isKept = e.reserved-size, e.isKept && e.isLocal })
		return false
	}
	return true
}

// Release ends a reservation of size bytes.
func (c *Cache) Release(path objectstore.Path, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(path)
	c.change(e, func() { e.reserved -= size })
}

// Slack returns how many bytes of other files may be on the disk while an object is written, within the limit.
func (c *Cache) Slack(path objectstore.Path) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.NeedOf(path) == Exempt {
		return math.MaxInt64
	}
	return max(0, c.Limit-c.used.total)
}

// Surplus returns the copies to evict because they exceed the capacity. A copy counts until it is removed. If size
// bytes have not fitted on the disk, Surplus first lowers the capacity for them, unless all copies have fewer.
func (c *Cache) Surplus(size int64) []objectstore.Path {
	c.mu.Lock()
	defer c.mu.Unlock()
	if size > 0 && size <= c.used.local {
		c.capacity = min(c.capacity, c.used.local-size)
	}
	return c.takeVictims(c.used.local-c.capacity, nil, &c.spare, &c.kept)
}

// Spare returns spare copies to evict from a full disk: enough for size bytes, and for all that is yet to be written.
func (c *Cache) Spare(size int64) []objectstore.Path {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.takeVictims(max(size, c.used.total-c.used.local, 1), nil, &c.spare)
}

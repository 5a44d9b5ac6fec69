package eviction

import (
	"container/list"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Need is a policy's interest in an object.
type Need uint8

const (
	// Unneeded is for an object whose copy is always spare.
	Unneeded Need = iota
	// OnDemand is for an object that is downloaded only for its readers. Any write of it may evict other copies.
	OnDemand
	// Needed is for an object that has its room booked before it is downloaded, and keeps the room if its copy is lost.
	Needed
	// Exempt is for an object that is never refused or evicted, even beyond the limit.
	Exempt
)

// Config says how a Cache decides. Its functions must not call the Cache.
type Config struct {
	Limit       int64 // in bytes
	NeedOf      func(objectstore.Path) Need
	RequestCost int64 // what a request costs, in bytes
	// Now is the clock. If it is nil, time is counted in the bytes that are read, and the two periods must be zero.
	Now func() time.Duration
	// MinPeriod is the shortest period in which savings are compared. Memory is how long past reads count. Without
	// Memory, an object starts afresh whenever it is refused.
	MinPeriod, Memory time.Duration
}

const (
	// NoLimit is the Config.Limit of a cache that only orders the spare copies for a full disk.
	NoLimit = math.MaxInt64
	// maxAbsent is how many objects without a copy are remembered, unless there are more copies than that.
	maxAbsent = 10_000
	// regrowthDivisor is how many installed bytes raise the capacity by one. Only trying can show whether a disk that
	// was full has free space again.
	regrowthDivisor = 8
)

// entry is what a Cache knows of an object.
type entry struct {
	path     objectstore.Path
	need     Need
	size     int64 // zero if unknown, and a lower bound until the object has been asked for
	reserved int64 // the bytes of its temporary files
	isLocal  bool
	isKept   bool // it has room: for its copy, or booked for its download
	history

	list    *list.List // the one of the Cache's lists that has the entry, or nil
	element *list.Element
}

// usage has the bytes that objects take.
type usage struct {
	claimed int64 // kept objects, and temporary files
	total   int64 // those, and spare copies
	local   int64 // all copies
}

func (u *usage) add(e *entry, sign int64) {
	claimed, local := e.reserved, int64(0)
	if e.isKept {
		claimed = max(e.size, e.reserved) // a temporary file is still reserved when it becomes the copy
	}
	if e.isLocal {
		local = e.size
	}
	u.claimed += sign * claimed
	u.total += sign * max(claimed, local)
	u.local += sign * local
}

// A Cache knows what takes a mirror's room, and what that saves. Its methods may be called concurrently.
type Cache struct {
	Config

	// reserving keeps two reservations from making room for the same bytes. It is locked before mu.
	reserving sync.Mutex

	mu      sync.Mutex
	entries map[objectstore.Path]*entry
	// Each list begins with the entry that goes first. Exempt entries are in none.
	kept, spare, absent list.List
	used                usage
	capacity            int64 // the limit, or less after a full disk
	bytesRead           int64
	hasEvicted          bool
}

// New returns an empty cache.
func New(config Config) *Cache {
	return &Cache{Config: config, capacity: config.Limit, entries: map[objectstore.Path]*entry{}}
}

// Owner is embedded in a policy. It shows the mirror the policy's Cache, without an exported method.
type Owner struct{ owned *Cache }

// Owner returns what the cache's policy embeds.
func (c *Cache) Owner() Owner { return Owner{c} }

func (o Owner) ownedCache() *Cache { return o.owned }

// Of returns the Cache of a policy that embeds an Owner and has a limit, or else nil.
func Of(policy any) *Cache {
	owner, ok := policy.(interface{ ownedCache() *Cache })
	if !ok || owner.ownedCache().Limit == NoLimit {
		return nil
	}
	return owner.ownedCache()
}

// entry returns the entry of a path, which is new if there was none. c.mu is held, here and in all unexported methods.
func (c *Cache) entry(path objectstore.Path) *entry {
	e := c.entries[path]
	if e == nil {
		if c.absent.Len() >= max(maxAbsent, c.kept.Len()) {
			c.forget(c.absent.Front().Value.(*entry))
		}
		e = &entry{path: path, since: c.now()}
		c.entries[path] = e
		c.change(e, func() {})
	}
	return e
}

// peek returns a copy of a path's entry, or the zero entry.
func (c *Cache) peek(path objectstore.Path) entry {
	if c.entries[path] == nil {
		return entry{}
	}
	return *c.entries[path]
}

// forget drops an entry if it takes no room.
func (c *Cache) forget(e *entry) {
	if e != nil && e.list == &c.absent {
		c.absent.Remove(e.element)
		delete(c.entries, e.path)
	}
}

// change calls edit, which may change an entry's size or state, and keeps the sums and lists right. It also asks for
// the entry's need again.
func (c *Cache) change(e *entry, edit func()) {
	c.used.add(e, -1)
	e.need = c.NeedOf(e.path)
	edit()
	e.isKept = e.isKept && e.need != Unneeded || e.isLocal && e.need == Exempt
	c.used.add(e, +1)

	var place *list.List
	switch {
	case e.isKept && e.need == Exempt:
	case e.isKept:
		place = &c.kept
	case e.isLocal:
		place = &c.spare
	case e.reserved == 0:
		place = &c.absent
	}
	if e.list != place && e.list != nil {
		e.list.Remove(e.element)
	}
	if e.list != place && place != nil {
		e.element = place.PushBack(e)
	}
	e.list = place
}

// giveUp takes the room of entries, and makes their copies the next to be evicted.
func (c *Cache) giveUp(entries ...*entry) {
	for _, e := range slices.Backward(entries) {
		c.change(e, func() { e.isKept = false })
		if e.list == &c.spare {
			c.spare.MoveToFront(e.element)
		}
	}
}

// keepIfFits gives an entry room if that takes only free room and spare copies, and reports whether it does.
func (c *Cache) keepIfFits(e *entry) bool {
	fits := e.isKept || e.need == Exempt || c.used.claimed+e.size-e.reserved <= c.capacity
	c.change(e, func() { e.isKept = fits })
	return fits
}

// Admit notes the size of an object that is about to be downloaded, and reports whether the object may have a copy.
// It books the room of one that is needed.
func (c *Cache) Admit(path objectstore.Path, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(path)
	if !e.isLocal {
		c.change(e, func() { e.size = size })
	}
	if e.need == OnDemand {
		return size <= c.Limit
	}
	return e.need == Exempt || c.keepIfFits(e)
}

// Installed records a copy of size bytes.
func (c *Cache) Installed(path objectstore.Path, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(path)
	c.change(e, func() { e.size, e.isLocal, e.isKept, e.unpaid = size, true, true, 0 })
	c.touch(e)
	if size > c.Limit { // the copy was made under a larger limit
		c.giveUp(e)
	} else {
		c.capacity = max(size, c.capacity+min(c.Limit-c.capacity, size/regrowthDivisor+1))
	}
}

// Removed records that a copy is gone.
func (c *Cache) Removed(path objectstore.Path) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(path)
	c.change(e, func() { e.isLocal, e.isKept = false, e.isKept && e.need == Needed })
	switch {
	case !e.isLoopConfirmed && e.saved > 0 && e.saved < c.price(e.size, e.size):
		c.noteSignOfLoop(e)
	case c.Memory == 0:
		c.forget(e)
	}
}

// Forget drops what is known of an object that has no copy, since the object is about to be replaced.
func (c *Cache) Forget(path objectstore.Path) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(c.entries[path])
}

// Lookup returns an object's size, which is zero if it is not known, and whether the object has room.
func (c *Cache) Lookup(path objectstore.Path) (size int64, isKept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.peek(path)
	return e.size, e.isKept
}

// Bytes returns the size of all copies.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used.local
}

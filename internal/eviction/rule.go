package eviction

import (
	"cmp"
	"container/list"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// requiredAdvantage is how many times more an object must save than the copies that it displaces. Equal objects
	// would otherwise displace each other by chance.
	requiredAdvantage = 2.5
	// requestsInPrice is how many requests an object's misses pay beside its bytes. A download in vain then adds at
	// most a tenth to the requests.
	requestsInPrice = 10
	// longReadDivisor divides Config.RequestCost into the length of the shortest long read. A scan by shorter reads
	// makes so many requests that a copy pays off before the scan ends.
	longReadDivisor = 4
	// extraCandidates is how many more copies are ranked than have to make way. It bounds the time of a decision.
	extraCandidates = 32
	// longestLoop is how many times the limit may be read between two passes of a loop. An object that was only
	// scanned is treated as new after that.
	longestLoop = 3
	// firstSignDivisor divides the limit into what may be read between an object's first sign of a loop and its return.
	// One scan gives that sign too, so this bounds the misses that a scan adds if its objects then become hot.
	firstSignDivisor = 4
)

// history is what the reads of an object have cost. Its times are those of Cache.now.
type history struct {
	saved, since int64 // the cost of all reads since a time
	lastRead     int64
	unpaid       int64 // the cost of the misses since the last decision about a download
	firstPass    int64 // the bytes of the long misses that are left out of saved; see Cache.notePass
	lastLongMiss int64
	// loopedAt is Cache.bytesRead when the object lost a copy that had not paid its price, or was refused another.
	// Both are signs of a loop. It is zero if there is no such sign.
	loopedAt int64
	// isLoopConfirmed is true if the sign at loopedAt has followed another within one pass.
	isLoopConfirmed bool
}

// shorten limits the history to the last period, at the same rate of savings.
func (h *history) shorten(now, period int64) {
	if now-h.since > period {
		h.saved = int64(float64(h.saved) * float64(period) / float64(now-h.since))
		h.since = now - period
	}
}

func (c *Cache) now() int64 {
	if c.Now == nil {
		return c.bytesRead
	}
	return int64(c.Now())
}

// price returns what an object's misses must cost before missing bytes of it are downloaded. A scan reads a little
// more than the object, such as a footer twice, and never comes back. So the bytes beyond one pass pay for half of
// the download, which then adds at most two thirds to the bytes that were read.
func (c *Cache) price(size, missing int64) int64 {
	return size + missing/2 + requestsInPrice*c.RequestCost
}

// noteSignOfLoop sets an entry's loopedAt. A whole pass may lie between two signs, which is one limit more than
// longestLoop.
func (c *Cache) noteSignOfLoop(e *entry) {
	e.isLoopConfirmed = e.loopedAt > 0 && (c.bytesRead-e.loopedAt)/(longestLoop+1) < c.Limit
	e.loopedAt = c.bytesRead
}

func (c *Cache) isInLoop(e *entry) bool {
	readSince := c.bytesRead - e.loopedAt
	if e.isLoopConfirmed {
		return readSince/longestLoop < c.Limit
	}
	return e.loopedAt > 0 && readSince <= c.Limit/firstSignDivisor
}

// touch makes an entry the most recently read. A spare copy stays where it is, unless it can get its room back.
func (c *Cache) touch(e *entry) {
	e.lastRead = c.now()
	if e.list == &c.spare && e.need != Unneeded {
		c.keepIfFits(e)
	}
	if e.list == &c.kept || e.list == &c.absent {
		e.list.MoveToBack(e.element)
	}
}

// Read records requests for an object, and bytes that were read of it, whether or not it has a copy. c may be nil.
func (c *Cache) Read(path objectstore.Path, requests, bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cost := requests*c.RequestCost + bytes
	if cost == 0 && c.entries[path] == nil {
		return
	}
	e := c.entry(path)
	c.bytesRead += bytes
	if c.Memory > 0 {
		e.shorten(c.now(), int64(c.Memory))
	}
	e.saved += cost
	c.touch(e)
}

// A Miss is a read of an object that has no copy. Its numbers are bytes.
type Miss struct {
	Path    objectstore.Path
	Size    int64 // of the object
	Length  int64 // of the read
	Missing int64 // what the object's temporary file lacks
}

// notePass records the time of a long miss, and reports whether the miss may belong to a single scan or compaction,
// because the long misses before it do not add up to the object. Without a RequestCost, the price alone keeps one pass
// from starting a download.
func (c *Cache) notePass(e *entry, miss Miss) (isFirstPass bool) {
	if c.RequestCost == 0 || miss.Length < min(c.RequestCost/longReadDivisor, miss.Size/2) {
		return false
	}
	if c.now()-e.lastLongMiss >= int64(c.Memory) { // or the scans of two nights would look like a loop
		e.firstPass, e.unpaid = 0, max(0, e.unpaid-e.firstPass)
	}
	e.lastLongMiss = c.now()
	return e.firstPass < miss.Size
}

// AdmitsBytes reports whether the bytes of a miss may begin a temporary file, and makes room for the object if so.
// mayReadAll says that the read looks like a part of a read of the whole object.
func (c *Cache) AdmitsBytes(miss Miss, mayReadAll bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, price := c.entry(miss.Path), c.price(miss.Size, 0)
	if mayReadAll && c.RequestCost == 0 {
		price = c.price(0, 0)
	}
	switch {
	case miss.Length < min(miss.Size, c.RequestCost): // the download would need more requests for the gaps
		return false
	case e.isKept, e.need == Exempt, c.used.total+miss.Size <= c.capacity, miss.Size > c.Limit:
		return true // Admit refuses an object above the limit, and notes its size
	case c.notePass(e, miss), e.unpaid+miss.Length < price:
		return false
	case miss.Length == miss.Size && !c.isInLoop(e):
		e.shorten(c.now(), int64(c.Memory)) // without Memory, the object is new
	}
	wins, _ := c.displace(e, miss.Size, e.saved+miss.Length)
	if !wins && miss.Length == miss.Size {
		e.shorten(c.now(), int64(c.Memory))
		e.unpaid = 0
		c.noteSignOfLoop(e)
	}
	return wins
}

// Missed follows the Read of a finished miss, and reports whether the rest of the object is to be downloaded now.
// It has made room then. isDue says that the mirror would download the object if there were no limit.
func (c *Cache) Missed(miss Miss, isDue bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(miss.Path)
	cost := miss.Length + c.RequestCost
	if c.notePass(e, miss) {
		e.firstPass, e.saved = e.firstPass+miss.Length, max(0, e.saved-cost)
		if miss.Length >= c.RequestCost/longReadDivisor {
			cost = miss.Length // with its requests, one pass would pay the whole price
		}
	}
	e.unpaid += cost
	isRoomScarce := c.hasEvicted || c.used.total+miss.Missing > c.capacity // a temporary file may have evicted already
	switch {
	case !isDue, e.isKept, e.need == Exempt:
		return isDue
	case isRoomScarce && e.unpaid < c.price(miss.Size, miss.Missing):
		return false
	}
	wins, obstacle := c.displace(e, miss.Missing, e.saved)
	if obstacle != nil {
		// No small object saves as much as a large copy, though many together may. So the copy is charged for them.
		obstacle.saved = max(0, obstacle.saved-min(e.unpaid, e.saved))
	}
	if !wins {
		e.shorten(c.now(), int64(c.Memory))
	}
	e.unpaid = 0
	return wins
}

// displace is steps 2 to 4 of the rule. It reports whether bytes more fit for an object that saves saved in its
// period. If they do not, obstacle may be a copy that has stayed only because it is larger than the object.
func (c *Cache) displace(e *entry, bytes, saved int64) (wins bool, obstacle *entry) {
	c.change(e, func() {})
	rivals, shortfall := []*list.List{&c.spare}, c.used.total+bytes-c.capacity
	switch e.need {
	case OnDemand:
		rivals = append(rivals, &c.kept)
	case Needed:
		rivals, shortfall = []*list.List{&c.kept}, c.used.claimed+bytes-c.capacity
	}
	if shortfall <= 0 {
		return true, nil
	}
	now := c.now()
	periodOf := func(x *entry) int64 { return max(now-x.since, int64(c.MinPeriod)) }
	savings := func(x *entry) float64 {
		if x.lastRead <= now-periodOf(e) {
			return 0
		}
		return float64(x.saved) * min(1, float64(periodOf(e))/float64(max(periodOf(x), 1)))
	}
	perByte := func(x *entry) float64 { return savings(x) / float64(max(x.size, 1)) }

	candidates := first(rivals, shortfall, extraCandidates, nil)
	slices.SortStableFunc(candidates, func(a, b *entry) int { return cmp.Compare(perByte(a), perByte(b)) })
	lost, affordable := 0.0, float64(saved)/requiredAdvantage
	for i, victim := range candidates {
		lost += savings(victim)
		shortfall -= victim.size
		switch {
		case lost < affordable && shortfall <= 0:
			c.giveUp(candidates[:i+1]...)
			return true, nil
		case lost >= affordable && perByte(victim)*float64(bytes) < affordable:
			return false, victim
		case lost >= affordable:
			return false, nil
		}
	}
	return e.need == OnDemand, nil // temporary files have the rest of the room, and the mirror drops idle ones for it
}

package mirror

import "github.com/stardustdb/stardust/objectstore"

// A download that follows ranged reads fetches bytes that nobody has asked for. It pays off only if the copy stays
// long enough. Under a limit, copies can evict each other before that, and the mirror then fetches more than its
// readers would without it. So under an LRU, a download may evict copies only if its object's misses have already
// cost more than the whole object, and twice what those copies have saved in the same time. A loop over too many
// objects then keeps a part of them, and a download that evicts adds at most two thirds to its object's cost.
// A draft of ranges takes room too, and follows the same rule unless its reader may go on to read everything.
//
// Time is measured in bytes read, so the rule depends on no clock. A read of a whole object and a write fetch nothing
// extra, and evict the least recently used copies without this rule.

// requiredAdvantage is how many times more an object must be read than the copies that it evicts.
const requiredAdvantage = 2

// usage is how many bytes of an object were read since a time of the economy.
type usage struct{ bytes, since int64 }

// downloadPlan describes a download that the misses of an object have made due.
type downloadPlan struct {
	path       objectstore.Path
	size       int64
	missing    int64 // the bytes that the object's draft lacks
	isPathBusy bool  // a download or a write of the path is under way
}

// downloadDecision is an economy's answer to a downloadPlan.
type downloadDecision uint8

const (
	downloadNow     downloadDecision = iota
	downloadLater                    // ask again after the next miss
	downloadRefused                  // count the object's misses from zero again
)

// economy weighs the bytes that a mirror fetches and keeps because of streamed misses. Its methods may be called
// concurrently, and do not call the mirror.
type economy interface {
	// now returns the economy's time: the bytes that were read so far.
	now() int64
	recordHit(path objectstore.Path, bytes int64)
	recordMiss(bytes int64)
	// admitsRange reports whether a range of an object of size bytes may begin a draft. mayReadAll is true if
	// the range looks like a part of a read of the whole object.
	admitsRange(size int64, missed usage, mayReadAll bool) bool
	decideDownload(plan downloadPlan, missed usage) downloadDecision
	// downloadsUnasked is false if only reads may lead to a download.
	downloadsUnasked() bool
}

// economyOf returns the economy of a policy.
func economyOf(policy Policy) economy {
	own, ok := policy.(economy)
	if ok {
		return own
	}
	return unlimited{}
}

// downloadsUnasked reports whether the mirror downloads an object that has been written or overwritten before a read
// asks for the object.
func (m *Mirror) downloadsUnasked() bool {
	return !m.options.StreamMisses || m.economy.downloadsUnasked()
}

// unlimited is the economy of a policy that evicts nothing for lack of room, so that every download can pay off.
type unlimited struct{}

func (unlimited) now() int64                                          { return 0 }
func (unlimited) recordHit(objectstore.Path, int64)                   {}
func (unlimited) recordMiss(int64)                                    {}
func (unlimited) admitsRange(int64, usage, bool) bool                 { return true }
func (unlimited) decideDownload(downloadPlan, usage) downloadDecision { return downloadNow }
func (unlimited) downloadsUnasked() bool                              { return true }

var _ economy = (*LRU)(nil)

func (l *LRU) now() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytesRead
}

func (l *LRU) recordHit(path objectstore.Path, bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesRead += bytes
	element := l.items[path]
	if element != nil {
		item := element.Value.(*lruItem)
		item.saved.bytes += bytes
		item.lastUsed = l.bytesRead
	}
}

func (l *LRU) recordMiss(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesRead += bytes
}

func (l *LRU) admitsRange(size int64, missed usage, mayReadAll bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size > l.maxBytes || l.shortfall(size) <= 0 { // Admit refuses an oversized object, and remembers it
		return true
	}
	return (mayReadAll || missed.bytes >= size) && l.outweighsVictims(size, missed)
}

func (l *LRU) decideDownload(plan downloadPlan, missed usage) downloadDecision {
	l.mu.Lock()
	defer l.mu.Unlock()
	isRoomScarce := l.hasEvicted || l.shortfall(plan.missing) > 0 // a draft may have evicted for this download
	// A scan reads a little more than the object, such as a footer twice, and then never comes back. So the bytes
	// beyond one pass must pay for half of the download.
	isReadAgain := missed.bytes-plan.size >= plan.missing/2
	switch {
	case plan.isPathBusy, isRoomScarce && !isReadAgain:
		return downloadLater
	case plan.size > l.maxBytes, !l.outweighsVictims(plan.missing, missed):
		return downloadRefused
	}
	if len(l.missedBeforeDownload) >= maxDemands { // failed downloads leave their entries
		clear(l.missedBeforeDownload)
	}
	l.missedBeforeDownload[plan.path] = missed
	return downloadNow
}

func (*LRU) downloadsUnasked() bool { return false }

// shortfall returns how many bytes of copies must be evicted for size more bytes to fit. l.mu is held.
func (l *LRU) shortfall(size int64) int64 { return l.bytes + l.reservedBytes + size - l.capacity }

// outweighsVictims reports whether an object's misses are worth more than the copies that size more bytes would
// evict. A copy that was not read since the first of those misses is worth nothing. Any other is taken to save bytes
// at its average rate. l.mu is held.
func (l *LRU) outweighsVictims(size int64, missed usage) bool {
	period, saved := float64(l.bytesRead-missed.since), 0.0
	needed := l.shortfall(size)
	for element := l.byRecency.Back(); element != nil && needed > 0; element = element.Prev() {
		victim := element.Value.(*lruItem)
		needed -= victim.size
		if victim.lastUsed > missed.since {
			saved += period * float64(victim.saved.bytes) / float64(max(1, l.bytesRead-victim.saved.since))
		}
		if requiredAdvantage*saved > float64(missed.bytes) {
			return false
		}
	}
	return true
}

// newItem returns the item of a new copy. The misses that have led to its download count as bytes that it saves.
// l.mu is held.
func (l *LRU) newItem(path objectstore.Path, size int64) *lruItem {
	missed, wasMissed := l.missedBeforeDownload[path]
	delete(l.missedBeforeDownload, path)
	if !wasMissed {
		missed = usage{since: l.bytesRead}
	}
	return &lruItem{path: path, size: size, saved: missed, lastUsed: l.bytesRead}
}

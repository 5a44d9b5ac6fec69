package space

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// worth ranks copies. The lowest are evicted first.
type worth int

const (
	spare worth = iota
	recentlyUsed
	pinned
	untouchable // exempt, or being written
)

// worthOf ranks a stored SST. l.mu is held.
func (l *Ledger) worthOf(path objectstore.Path, s *sst, now time.Duration) worth {
	switch {
	case s.reserved > 0 || l.config.IsExempt(path):
		return untouchable
	case s.isPinned:
		return pinned
	case now-s.lastUse < l.config.SpareAfter:
		return recentlyUsed
	}
	return spare
}

// groupKey is what the copies have in common that are evicted together: a tenant, or else a folder.
type groupKey struct {
	worth  worth
	tenant *Tenant
	folder string
}

type group struct {
	groupKey
	paths   []objectstore.Path
	bytes   int64
	lastUse time.Duration
	clients int // 1 if a client has the tenant open, and may read its copies without the mirror
}

// groups returns the copies that are worth at most highest, in the order of their eviction. l.mu is held.
func (l *Ledger) groups(highest worth) []*group {
	candidates, now := l.loose, l.config.Now()
	if highest >= pinned {
		candidates = l.ssts
	}
	byKey := map[groupKey]*group{}
	for path, s := range candidates {
		key := groupKey{worth: l.worthOf(path, s, now), tenant: s.leftBy}
		if !s.isLocal || key.worth > highest {
			continue
		}
		if s.isPinned {
			key.tenant = s.neededBy[0]
		}
		if key.tenant == nil {
			key.folder = path.Parent()
		}
		g := byKey[key]
		if g == nil {
			g = &group{groupKey: key, lastUse: longAgo}
			byKey[key] = g
		}
		if key.tenant != nil && !key.tenant.IsIdle.Load() {
			g.clients = 1
		}
		g.paths = append(g.paths, path)
		g.bytes += s.size
		g.lastUse = max(g.lastUse, s.lastUse)
	}
	return slices.SortedFunc(maps.Values(byKey), func(a, b *group) int {
		return cmp.Or(cmp.Compare(a.worth, b.worth), cmp.Compare(a.clients, b.clients), cmp.Compare(a.lastUse, b.lastUse))
	})
}

// evictUntil calls evict for whole groups of copies, until isEnough is true of the bytes of those groups. l.mu is
// held, but not during evict.
func (l *Ledger) evictUntil(highest worth, isEnough func(evicted int64) bool, evict func(objectstore.Path)) {
	if isEnough(0) {
		return
	}
	var evicted int64
	for _, g := range l.groups(highest) {
		if g.clients > 0 {
			g.tenant.lastEviction.Store(int64(l.config.Now()))
		}
		for _, path := range g.paths {
			s := l.ssts[path]
			if s == nil || s.isPinned && highest < pinned { // its tenant has just come back
				continue
			}
			l.change(path, (*sst).unpin)
			l.mu.Unlock()
			evict(path)
			l.mu.Lock()
		}
		evicted += g.bytes
		if isEnough(evicted) {
			return
		}
	}
}

// Reserve reports whether size more bytes may be written to an SST's temporary file, and makes room for them. evict
// removes a copy before it returns, if it can. An SST that is refused loses its pin.
func (l *Ledger) Reserve(path objectstore.Path, size int64, evict func(objectstore.Path)) bool {
	l.evicting.Lock()
	defer l.evicting.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	isExempt := l.config.Limit == 0 || l.config.IsExempt(path)
	highest := spare
	switch {
	case isExempt:
		highest = pinned
	case l.ssts[path] != nil && l.ssts[path].isPinned:
		highest = recentlyUsed // such copies were spare when the room was promised
	case !l.fits(size):
		return false
	}
	l.change(path, func(s *sst) { s.reserved += size })
	l.evictUntil(highest, func(int64) bool { return l.excess() <= 0 }, evict)
	if isExempt || l.excess() <= 0 {
		return true
	}
	l.change(path, func(s *sst) {
		s.reserved -= size
		s.unpin()
	})
	return false
}

// Release ends a reservation of size bytes.
func (l *Ledger) Release(path objectstore.Path, size int64) {
	l.lockAndChange(path, func(s *sst) { s.reserved -= size })
}

// excess returns how many of the stored bytes exceed the limit. l.mu is held.
func (l *Ledger) excess() int64 {
	if l.config.Limit == 0 {
		return 0
	}
	return l.stored - l.config.Limit
}

// Trim calls evict for the copies that exceed the limit, as after a run with a higher one. evict may act later.
func (l *Ledger) Trim(evict func(objectstore.Path)) {
	l.evicting.Lock()
	defer l.evicting.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	excess := l.excess()
	l.evictUntil(pinned, func(evicted int64) bool { return evicted >= excess }, evict)
}

// fullDiskEcho is how long after a full disk further failures count as the same event.
const fullDiskEcho = 500 * time.Millisecond

// DiskIsFull calls evict for enough spare copies that all pinned SSTs can be local, and for at least size bytes.
// evict may act later.
func (l *Ledger) DiskIsFull(size int64, evict func(objectstore.Path)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.config.Now()-l.lastFullDisk < fullDiskEcho {
		return
	}
	l.lastFullDisk = l.config.Now()
	var missing int64
	for _, s := range l.ssts {
		if !s.isLocal {
			missing += s.promised()
		}
	}
	l.evictUntil(spare, func(evicted int64) bool { return evicted >= max(size, missing, 1) }, evict)
}

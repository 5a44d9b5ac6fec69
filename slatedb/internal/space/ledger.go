// Package space divides a mirror's disk among more databases than it holds. It only keeps the books: its caller
// downloads and evicts.
//
// A cache that always makes room for the latest database downloads in circles once the databases in use do not fit.
// So room is promised, and a promise is kept:
//
//   - A [Tenant] is a database. While it is in use, it needs the SSTs of its latest manifest.
//   - A needed SST can be pinned. It then counts against the limit, whether or not its copy has arrived. Clones
//     share the pin, which ends when the last of them has let go.
//   - Every other copy is loose: that of a tenant out of use, of a checkpoint, of a running compaction, or of an
//     earlier run. A loose copy is spare once nobody has used it for a while.
//
// The rules:
//
//  1. A tenant's missing SSTs are pinned all together or not at all, and only if they fit beside all that is not
//     spare. A loose copy is made under the same condition. So no tenant in use displaces another.
//  2. Copies and temporary files stay within the limit. Copies are evicted only when bytes are about to be written,
//     or the disk is full. Those of the tenant that was unused longest go first, all at once.
//  3. An exempt SST is never refused or evicted. It displaces even pinned ones.
package space

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// longAgo is the last use of a copy that is not known to have had one.
const longAgo = time.Duration(math.MinInt64 / 2)

// Config says how a Ledger decides. Its functions must not call the Ledger.
type Config struct {
	Limit      int64                // in bytes; zero means none
	SpareAfter time.Duration        // how long a loose copy must be unused to be spare
	Now        func() time.Duration // the clock of all times here
	IsExempt   func(objectstore.Path) bool
}

// A Tenant is one database. The zero value needs nothing.
type Tenant struct {
	// IsIdle and LastUse, a time of Config.Now, are set by the caller. They decide whose copies go first.
	IsIdle  atomic.Bool
	LastUse atomic.Int64

	lacksRoom    atomic.Bool
	lastEviction atomic.Int64
	needs        map[objectstore.Path]int64 // guarded by Ledger.mu
}

// LacksRoom reports whether the tenant needs an SST that is not pinned.
func (t *Tenant) LacksRoom() bool { return t.lacksRoom.Load() }

// LastEviction returns when the tenant has last lost copies although it was not idle, or zero.
func (t *Tenant) LastEviction() time.Duration { return time.Duration(t.lastEviction.Load()) }

// sst is an SST that is needed, local or being written.
type sst struct {
	size     int64 // a lower bound until the SST is local
	reserved int64 // the bytes of its temporary files
	isLocal  bool
	isPinned bool
	neededBy []*Tenant
	leftBy   *Tenant // the last tenant that went out of use while it needed the SST; may be nil
	lastUse  time.Duration
}

// stored returns the SST's bytes on the disk. A temporary file is still reserved when it becomes the copy.
func (s *sst) stored() int64 {
	if s.isLocal {
		return max(s.size, s.reserved)
	}
	return s.reserved
}

// promised returns the bytes that the SST's pin takes.
func (s *sst) promised() int64 {
	if s.isPinned {
		return max(s.size, s.reserved)
	}
	return 0
}

// unpin withdraws the SST's room from the tenants that need it.
func (s *sst) unpin() {
	s.isPinned = false
	for _, t := range s.neededBy {
		t.lacksRoom.Store(true)
	}
}

// A Ledger knows what takes room, and for whom. Its methods may be called concurrently.
type Ledger struct {
	config Config

	// evicting keeps two reservations from making room for the same bytes. It is locked before mu.
	evicting sync.Mutex

	mu               sync.Mutex
	ssts             map[objectstore.Path]*sst
	loose            map[objectstore.Path]*sst // those that are stored, and not pinned
	stored, promised int64                     // the sums over ssts
	recovered        time.Duration             // counts the copies of an earlier run, to keep their order
	lastFullDisk     time.Duration
}

// New returns an empty ledger.
func New(config Config) *Ledger {
	return &Ledger{config: config, ssts: map[objectstore.Path]*sst{}, loose: map[objectstore.Path]*sst{}, lastFullDisk: longAgo}
}

// change applies edit to an SST, and keeps the sums and maps right. l.mu is held.
func (l *Ledger) change(path objectstore.Path, edit func(*sst)) {
	s := l.ssts[path]
	if s == nil {
		s = &sst{lastUse: longAgo}
		l.ssts[path] = s
	}
	stored, promised := s.stored(), s.promised()
	edit(s)
	l.stored += s.stored() - stored
	l.promised += s.promised() - promised
	isStored := s.isLocal || s.reserved > 0
	if isStored && !s.isPinned {
		l.loose[path] = s
	} else {
		delete(l.loose, path)
	}
	if !isStored && len(s.neededBy) == 0 {
		delete(l.ssts, path)
	}
}

func (l *Ledger) lockAndChange(path objectstore.Path, edit func(*sst)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.change(path, edit)
}

// Need replaces the SSTs that a tenant needs. sizes has a lower bound of each one's bytes, and is kept. Need returns
// the sorted paths that have got room, and are to be downloaded. A tenant that lacks room calls it again later.
func (l *Ledger) Need(t *Tenant, sizes map[objectstore.Path]int64) []objectstore.Path {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path := range t.needs {
		_, isStillNeeded := sizes[path]
		if !isStillNeeded {
			l.letGo(t, path, func(s *sst) { s.leftBy, s.lastUse = nil, longAgo }) // a compaction's reads are no sign of more
		}
	}
	var missing []objectstore.Path
	var missingBytes int64
	for path, size := range sizes {
		_, wasNeeded := t.needs[path]
		l.change(path, func(s *sst) {
			if !wasNeeded {
				s.neededBy = append(s.neededBy, t)
			}
			s.isPinned = s.isPinned || s.isLocal
			if !s.isPinned {
				s.size = max(s.size, size)
				missing = append(missing, path)
				missingBytes += max(s.size-s.reserved, 0)
			}
		})
	}
	t.needs = sizes
	isLimited := func(path objectstore.Path) bool { return !l.config.IsExempt(path) }
	t.lacksRoom.Store(slices.ContainsFunc(missing, isLimited) && !l.fits(missingBytes))
	if t.LacksRoom() {
		return nil
	}
	for _, path := range missing {
		l.change(path, func(s *sst) { s.isPinned = true })
	}
	slices.Sort(missing)
	return missing
}

// Leave records that a tenant is out of use. Its copies stay until their room is wanted.
func (l *Ledger) Leave(t *Tenant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path := range t.needs {
		l.letGo(t, path, func(s *sst) { s.leftBy, s.lastUse = t, max(s.lastUse, time.Duration(t.LastUse.Load())) })
	}
	t.needs = nil
	t.lacksRoom.Store(false)
}

// letGo ends a tenant's need of an SST, and calls ifLast if no other tenant needs the SST. l.mu is held.
func (l *Ledger) letGo(t *Tenant, path objectstore.Path, ifLast func(*sst)) {
	l.change(path, func(s *sst) {
		s.neededBy = slices.DeleteFunc(s.neededBy, func(other *Tenant) bool { return other == t })
		if len(s.neededBy) == 0 {
			s.isPinned = false
			ifLast(s)
		}
	})
}

// fits reports whether more bytes fit beside all that is not spare. l.mu is held.
func (l *Ledger) fits(bytes int64) bool {
	free := l.config.Limit - l.promised - bytes
	if l.config.Limit == 0 || free >= l.stored {
		return true
	}
	now := l.config.Now()
	for path, s := range l.loose {
		if l.worthOf(path, s, now) != spare {
			free -= s.stored()
		}
	}
	return free >= 0
}

// IsPinned reports whether an SST is needed, and has room.
func (l *Ledger) IsPinned(path objectstore.Path) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.ssts[path]
	return s != nil && s.isPinned
}

// Admit reports whether a copy of size bytes may be begun. mayBeLoose is false if only a pinned SST is wanted.
func (l *Ledger) Admit(path objectstore.Path, size int64, mayBeLoose bool) bool {
	if l.config.Limit == 0 || l.config.IsExempt(path) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var known sst
	l.change(path, func(s *sst) {
		if !s.isLocal {
			s.size = size
		}
		known = *s
	})
	return known.isPinned || mayBeLoose && len(known.neededBy) == 0 && l.fits(size-known.reserved)
}

// Read records a read of an SST.
func (l *Ledger) Read(path objectstore.Path) {
	now := l.config.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.ssts[path]
	if s != nil {
		s.lastUse = now
	}
}

// Installed records a copy of size bytes. One without a reservation is of an earlier run; the oldest comes first.
func (l *Ledger) Installed(path objectstore.Path, size int64) {
	l.lockAndChange(path, func(s *sst) {
		s.size, s.isLocal, s.isPinned = size, true, len(s.neededBy) > 0
		if s.reserved == 0 {
			l.recovered++
			s.lastUse = longAgo + l.recovered
		} else if !s.isPinned {
			s.lastUse = l.config.Now()
		}
	})
}

// Removed records that a copy is gone.
func (l *Ledger) Removed(path objectstore.Path) {
	l.lockAndChange(path, func(s *sst) { s.isLocal = false })
}

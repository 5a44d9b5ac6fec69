package bucketdb

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// siblingFiles implements lazy.Nearby for a slot. It opens the replicas of the other slots when content is first
// missing, and may be used concurrently.
type siblingFiles struct {
	cache   *Cache
	own     slot
	options *stardust.Options

	mu       sync.Mutex
	bySlot   map[slot]siblingFile
	files    []*replica.DB // those of bySlot that are open; replaced, and never changed
	wasAsked bool          // since the last call of closeIfUnused
}

// siblingFile is another slot's replica. db is nil if that does not open, as with another key.
type siblingFile struct {
	db   *stardust.DB
	info fs.FileInfo
}

// Known implements lazy.Nearby.
func (s *siblingFiles) Known() []*replica.DB {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wasAsked = true
	return s.files
}

// Discover implements lazy.Nearby.
func (s *siblingFiles) Discover() []*replica.DB {
	before := s.Known()
	slots := s.cache.siblingsOf(s.own)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sibling := range slots {
		if _, isKnown := s.bySlot[sibling]; isKnown {
			continue
		}
		info, err := os.Stat(sibling.replicaPath())
		if err != nil {
			continue // it is still being made
		}
		db, _ := stardust.Open(sibling.replicaPath(), s.options)
		s.bySlot[sibling] = siblingFile{db, info}
		if db != nil {
			s.files = append(slices.Clip(s.files), (*core.DB)(db).Replica())
		}
	}
	// Include what another goroutine has opened meanwhile.
	return slices.DeleteFunc(slices.Clone(s.files), func(f *replica.DB) bool { return slices.Contains(before, f) })
}

// closeOutdated closes the replicas that were deleted or replaced, which would otherwise keep their space on the disk. It
// also lets Discover try again those that did not open.
func (s *siblingFiles) closeOutdated() {
	s.closeWhere(func(at slot, f siblingFile) bool {
		now, err := os.Stat(at.replicaPath())
		return f.db == nil || err != nil || !system.MayBeSame(f.info, now)
	})
}

// closeIfUnused closes all replicas if no content was missing since the last call.
func (s *siblingFiles) closeIfUnused() {
	s.mu.Lock()
	wasAsked := s.wasAsked
	s.wasAsked = false
	s.mu.Unlock()
	if !wasAsked {
		s.closeAll()
	}
}

func (s *siblingFiles) closeAll() { s.closeWhere(func(slot, siblingFile) bool { return true }) }

func (s *siblingFiles) closeWhere(isDue func(slot, siblingFile) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := len(s.bySlot)
	maps.DeleteFunc(s.bySlot, func(at slot, f siblingFile) bool {
		if !isDue(at, f) {
			return false
		}
		if f.db != nil {
			_ = f.db.Close() // it was only read
		}
		return true
	})
	if len(s.bySlot) == count {
		return
	}
	s.files = nil
	for _, f := range s.bySlot {
		if f.db != nil {
			s.files = append(s.files, (*core.DB)(f.db).Replica())
		}
	}
}

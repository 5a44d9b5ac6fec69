package mirror

import (
	"errors"
	"sync"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// cause says why a copy is given up.
type cause uint8

const (
	// Whoever holds the path's turn removes the files at once.
	evicted  cause = iota // the policy or the scan has let it go
	outdated              // its object is written or deleted through the mirror, or it is hidden already

	// Others cannot wait for the turn or the disk, and only hide the copy from reads.
	superseded // by a write, which sees to the removal
	displaced  // by another copy, whose reservation does
	truncated  // as a read without verification has found; the next copy replaces the files

	// These also put the removal in line.
	deletedByOthers
	overwrittenByOthers
	unreadable
)

// reason is why a copy is given up, and which.
type reason struct {
	cause cause
	of    *local.Entry // for a caller without the turn: the copy that it has judged
	err   error        // what is wrong with an unreadable one
}

func overwritten(e *local.Entry) reason { return reason{cause: overwrittenByOthers, of: e} }

func damaged(e *local.Entry, err error) reason { return reason{cause: unreadable, of: e, err: err} }

// discarded is what discard has done.
type discarded struct {
	had bool  // there was such a copy
	err error // why its files are left; that is logged, and tried again later
}

// discard is the one way in which the mirror gives up a copy. When it returns, no new read gets it.
func (m *Mirror) discard(path objectstore.Path, why reason) (result discarded) {
	if errors.Is(why.err, ErrDiskStalled) {
		return result // that says nothing about the copy
	}
	switch why.cause {
	case evicted, outdated:
		result.had, result.err = m.local.Remove(path)
	case superseded, displaced:
		result.had = m.local.Hide(path, why.of)
	case truncated:
		result.had = m.local.Forget(path, why.of)
	default:
		result.had = m.hideAndRemove(path, why)
	}
	if !result.had {
		return result
	}
	switch why.cause {
	case evicted, displaced:
		bump(&m.counters.Evictions, 1)
	case truncated:
		m.local.Tally.Dropped.Add(1)
		m.logger.Warn("local copy is truncated", "path", path)
	case deletedByOthers:
		bump(&m.counters.StaleCopies, 1)
		m.keeper.deleted(path)
	case overwrittenByOthers:
		bump(&m.counters.StaleCopies, 1)
		m.logger.Warn("dropping local copy of overwritten object", "path", path)
	case unreadable:
		m.logger.Warn("local copy is damaged; dropping it", "path", path, "error", why.err)
	}
	return result
}

// hideAndRemove is the part of discard for a copy that the policy still counts on. If its object
// exists, the path is noted as dropped until it is local again, and its download begins. With
// StreamMisses, a new version is left to the reads that want it.
func (m *Mirror) hideAndRemove(path objectstore.Path, why reason) bool {
	// After Close, the directory may be another mirror's.
	if m.local.Index.Get(path) != why.of || !m.gate.enter() {
		return false
	}
	defer m.gate.leave()
	idle := m.ordering.Idle(path) // or a download would cancel an eviction that waits
	if why.cause != deletedByOthers {
		m.dropped.add(path)
	}
	if !m.local.Hide(path, why.of) {
		return false
	}
	m.evictions.enqueue(path, &eviction{binding: true, guarded: true})
	if why.cause != unreadable {
		m.mark(path)
	}
	if idle && (why.cause == unreadable || why.cause == overwrittenByOthers && !m.options.StreamMisses) {
		m.downloads.Launch(path, download.Demand{Background: true, Prefetch: true, Detached: why.cause == overwrittenByOthers})
	}
	return true
}

// maxDropped bounds the paths that are remembered as dropped.
const maxDropped = 100_000

// pathSet is a bounded set of paths. The zero value is empty. It may be used concurrently.
type pathSet struct {
	mu    sync.Mutex
	paths map[objectstore.Path]bool
}

func (s *pathSet) add(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.paths == nil || len(s.paths) >= maxDropped {
		s.paths = map[objectstore.Path]bool{}
	}
	s.paths[path] = true
}

func (s *pathSet) remove(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.paths, path)
}

func (s *pathSet) has(path objectstore.Path) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paths[path]
}

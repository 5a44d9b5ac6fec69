package mirror

import (
	"errors"
	"sync"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// reservation is the share of a [Limiter]'s bytes that one temporary file may take. Under other
// policies it is always granted. It may be used concurrently.
type reservation struct {
	m *Mirror

	mu       sync.Mutex
	bytes    int64
	released bool
	waited   bool // for removals, which it does only once
}

// GrowTo makes the reservation at least so many bytes, and reports whether the policy allows that.
func (r *reservation) GrowTo(bytes int64) bool {
	limiter, ok := r.m.policy.(Limiter)
	if !ok {
		return true
	}
	if r.reserve(limiter, bytes) {
		return true
	}
	return r.m.drafts.RetireIdle() && r.reserve(limiter, bytes)
}

// reserve asks the limiter, which may evict the copies of paths that have no operation.
func (r *reservation) reserve(limiter Limiter, bytes int64) bool {
	wait := func() {}
	defer func() { wait() }() // without the lock
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes <= r.bytes {
		return true
	}
	m, hidden := r.m, map[objectstore.Path]func(){} // with what ends each turn
	granted := !r.released && limiter.Reserve(bytes-r.bytes, func(path objectstore.Path) bool {
		release, ok := m.ordering.TryTurn(path)
		if !ok {
			return false
		}
		if m.local.Disk.Trails() {
			hidden[path] = release
			return m.discard(path, reason{cause: displaced}).had
		}
		defer release()
		return m.discard(path, reason{cause: evicted}).err == nil
	})
	if granted {
		r.bytes = bytes
	}
	if len(hidden) > 0 {
		removed := m.local.Disk.Background(func() {
			for path, release := range hidden {
				m.discard(path, reason{cause: outdated})
				release()
			}
		})
		if !r.waited { // the disk may be no larger than the limit
			wait = removed
		}
		r.waited = true
	}
	return granted
}

// Release gives the bytes back, once the file is removed or has become a copy.
func (r *reservation) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > 0 {
		r.m.policy.(Limiter).Release(r.bytes)
	}
	r.bytes, r.released = 0, true
}

// noteOutcome records how the making of a copy of size bytes has ended. If it did not fit, the path
// backs off and the policy may make space.
func (m *Mirror) noteOutcome(path objectstore.Path, size int64, err error) {
	m.local.Room.Note(path, err)
	maker, ok := m.policy.(SpaceMaker)
	if ok && local.IsFailure(err) && errors.Is(err, objectstore.ErrNoSpace) {
		maker.MakeSpace(max(size, 0), Handle{m})
	}
}

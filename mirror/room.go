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
}

// GrowTo makes the reservation at least so many bytes, and reports whether the policy allows that.
func (r *reservation) GrowTo(bytes int64) bool {
	limiter, ok := r.m.policy.(Limiter)
	if !ok {
		return true
	}
	reserve := func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		if bytes > r.bytes && (r.released || !limiter.Reserve(bytes-r.bytes, r.m.evictNow)) {
			return false
		}
		r.bytes = max(r.bytes, bytes)
		return true
	}
	return reserve() || r.m.drafts.RetireIdle() && reserve()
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

// evictNow removes the copy of a path that has no operation, and reports whether it is gone.
func (m *Mirror) evictNow(path objectstore.Path) bool {
	release, ok := m.ordering.TryTurn(path)
	if !ok {
		return false
	}
	defer release()
	return m.discard(path, reason{cause: evicted}).err == nil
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

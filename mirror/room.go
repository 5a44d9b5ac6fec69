package mirror

import (
	"context"
	"errors"
	"sync"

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

// growTo makes the reservation at least so many bytes, and reports whether the policy allows that.
func (r *reservation) growTo(bytes int64) bool {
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
	return reserve() || r.m.drafts.retireIdle(0) && reserve()
}

// release gives the bytes back, once the file is removed or has become a copy.
func (r *reservation) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > 0 {
		r.m.policy.(Limiter).Release(r.bytes)
	}
	r.bytes, r.released = 0, true
}

// evictNow removes the copy of a path that has no operation, and reports whether it is gone.
func (m *Mirror) evictNow(path objectstore.Path) bool {
	release, ok := m.ordering.tryTurn(path)
	if !ok {
		return false
	}
	defer release()
	had, err := m.local.Remove(path)
	if had {
		bump(&m.counters.Evictions, 1)
	}
	return err == nil
}

// noteOutcome records how the making of a copy of size bytes has ended. If it did not fit, the path
// backs off and the policy may make space.
func (m *Mirror) noteOutcome(path objectstore.Path, size int64, err error) {
	m.local.Room.Note(path, err)
	if maker, ok := m.policy.(SpaceMaker); ok && isLocalFailure(err) && errors.Is(err, objectstore.ErrNoSpace) {
		maker.MakeSpace(max(size, 0), Handle{m})
	}
}

// checkRoom returns a Local if the object of a flight did not fit last time, and still would not.
// It costs a HEAD, where the download would find out by filling the disk.
func (m *Mirror) checkRoom(ctx context.Context, f *flight) error {
	if !m.local.Room.Lacked(f.path) {
		return nil
	}
	object, err := m.headOnce(ctx, f.path, objectstore.Extensions{})
	if err != nil {
		return nil // the download meets the error too, and knows what to do about it
	}
	f.size.Store(object.Meta.Size)
	return m.local.Probe(ctx, f.path, object.Meta.Size)
}

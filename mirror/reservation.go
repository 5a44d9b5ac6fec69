package mirror

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// limiterOf returns the limiter of a policy, or nil if it has none.
func limiterOf(policy Policy) PathLimiter {
	switch limiter := policy.(type) {
	case Limiter:
		return anyPathLimiter{limiter}
	case PathLimiter:
		return limiter
	}
	return nil
}

// anyPathLimiter is a Limiter as a PathLimiter.
type anyPathLimiter struct{ Limiter }

func (l anyPathLimiter) ReserveFor(_ objectstore.Path, size int64, evict func(objectstore.Path) bool) bool {
	return l.Reserve(size, evict)
}

func (l anyPathLimiter) ReleaseFor(_ objectstore.Path, size int64) { l.Release(size) }

// reservation is the part of a policy's byte budget that is reserved for one temporary file. If the policy has no
// limiter, every request is granted. A reservation may be used concurrently.
type reservation struct {
	m    *Mirror
	path objectstore.Path
	// usableBytes is a part of bytes for which the disk is known to have been cleared.
	usableBytes atomic.Int64

	mu                   sync.Mutex
	bytes                int64
	isReleased           bool
	hasWaitedForRemovals bool // reserve has waited for removals, which it does only once
}

// GrowTo raises the reservation to at least the given number of bytes, and reports whether the policy allows that.
func (r *reservation) GrowTo(bytes int64) bool {
	if r.m.limiter == nil || bytes <= r.usableBytes.Load() {
		return true
	}
	patience, cancel := context.WithTimeout(context.Background(), r.m.options.MaxCopyDelay)
	defer cancel()
	isGranted := r.reserve(bytes) || r.m.drafts.RetireIdle() && r.reserve(bytes)
	if !isGranted || !r.awaitFreedSpace(patience) {
		return false
	}
	r.usableBytes.Store(bytes)
	return true
}

// removalPoll is how often a reservation looks whether the removals that it waits for are done.
const removalPoll = 2 * time.Millisecond

// awaitFreedSpace waits until the files that are still being removed fit the limit beside all others, and reports
// whether they do before ctx ends. The policy has stopped counting those files, whoever has evicted them.
func (r *reservation) awaitFreedSpace(ctx context.Context) bool {
	m := r.m
	for m.cache != nil && m.local.Disk.IsAsync() && m.cache.Slack(r.path) < m.local.UnfreedBytes() {
		if clock.Sleep(ctx, removalPoll) != nil {
			return false
		}
	}
	return true
}

// reserve asks the limiter to raise the reservation to bytes. To free space, the limiter may evict the copies of
// paths that have no operation in progress.
func (r *reservation) reserve(bytes int64) bool {
	wait := func() {}
	defer func() { wait() }() // runs after r.mu is unlocked
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes <= r.bytes {
		return true
	}
	m, hidden := r.m, map[objectstore.Path]func(){} // hidden maps each path to the release of its lock
	granted := !r.isReleased && m.limiter.ReserveFor(r.path, bytes-r.bytes, func(path objectstore.Path) bool {
		release, ok := m.pathQueues.TryLock(path)
		if !ok {
			return false
		}
		if m.local.Disk.IsAsync() {
			hidden[path] = release
			return m.discard(path, discardReason{cause: causeSpaceNeeded}).hadCopy
		}
		defer release()
		return m.discard(path, discardReason{cause: causeEvicted}).err == nil
	})
	if granted {
		r.bytes = bytes
	}
	if len(hidden) > 0 {
		removed := m.local.Disk.RunInBackground(func() {
			for path, release := range hidden {
				m.discard(path, discardReason{cause: causeOutdated})
				release()
			}
		})
		if !r.hasWaitedForRemovals { // wait for the space, since the disk may be no larger than the limit
			wait = removed
		}
		r.hasWaitedForRemovals = true
	}
	return granted
}

// Release returns the reserved bytes to the policy. It is called once the temporary file is removed or has become a
// local copy.
func (r *reservation) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > 0 {
		r.m.limiter.ReleaseFor(r.path, r.bytes)
	}
	r.bytes, r.isReleased = 0, true
	r.usableBytes.Store(0)
}

// recordCopyOutcome records the result of trying to make a local copy of size bytes. If the disk was full, further
// copies of the path back off, and a [SpaceMaker] policy is asked to free space.
func (m *Mirror) recordCopyOutcome(path objectstore.Path, size int64, err error) {
	m.local.NoSpace.Record(path, err)
	maker, ok := m.policy.(SpaceMaker)
	if ok && local.IsDiskError(err) && errors.Is(err, objectstore.ErrNoSpace) {
		maker.MakeSpace(max(size, 0), Handle{m})
	}
}

package local

import (
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// A full disk is tried again after firstPause, then after twice as long each
	// time, up to maxPause.
	firstPause = time.Second
	maxPause   = time.Minute
	// maxLacking bounds how many paths a Room remembers.
	maxLacking = 100_000
)

// Room remembers the paths whose copies did not fit on the disk, so that they aren't
// downloaded again by every call while nothing has changed. They are tried again after
// a pause, when a copy is removed, and when one of them fits. Others are tried at any
// time: a smaller object may fit. It may be used concurrently.
type Room struct {
	clock Waiter

	mu      sync.Mutex
	lacking map[objectstore.Path]struct{}
	cause   error
	pause   time.Duration // the last one; zero while the disk has room
	until   time.Time     // its end
}

// Check returns nil when a copy of path may be tried, and else an Error that is
// marked Untried.
func (r *Room) Check(path objectstore.Path) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, lacks := r.lacking[path]; !lacks || !r.clock.Now().Before(r.until) {
		return nil
	}
	return &Error{Path: path, Op: "wait for space", Source: r.cause, Untried: true}
}

// Note records the outcome of making a copy of path.
func (r *Room) Note(path objectstore.Path, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failure, ok := errors.AsType[*Error](err)
	switch {
	case err == nil:
		if _, lacked := r.lacking[path]; lacked {
			delete(r.lacking, path)
			r.pause, r.until = 0, time.Time{}
		}
	case ok && failure.Is(objectstore.ErrNoSpace) && !failure.Untried:
		if len(r.lacking) >= maxLacking {
			clear(r.lacking)
		}
		if r.lacking == nil {
			r.lacking = map[objectstore.Path]struct{}{}
		}
		r.lacking[path] = struct{}{}
		r.cause = failure.Source
		// Concurrent attempts share one pause.
		if now := r.clock.Now(); !now.Before(r.until) {
			r.pause = min(max(firstPause, 2*r.pause), maxPause)
			r.until = now.Add(r.pause)
		}
	}
}

// freed ends the pause: a copy was removed.
func (r *Room) freed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.until = time.Time{}
}

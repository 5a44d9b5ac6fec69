package local

import (
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// maxLacking bounds how many paths a Room remembers.
const maxLacking = 100_000

// roomBackoff gives the pauses after which a full disk is tried again.
var roomBackoff = objectstore.Backoff{Init: time.Second, Max: time.Minute}

// UnfitPaths remembers the paths whose copies did not fit on the disk, so that they aren't
// downloaded again by every call while nothing has changed. They are tried again after
// a pause, when a copy is removed, and when one of them fits. Others are tried at any
// time: a smaller object may fit. It may be used concurrently.
type UnfitPaths struct {
	clock Waiter

	mu      sync.Mutex
	lacking map[objectstore.Path]struct{}
	cause   error
	pauses  int       // since the disk last had room
	until   time.Time // the end of the last one
}

// Check returns nil when a copy of path may be tried, and else an Error that is
// marked Untried.
func (r *UnfitPaths) Check(path objectstore.Path) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, lacks := r.lacking[path]; !lacks || !r.clock.Now().Before(r.until) {
		return nil
	}
	return &Error{Path: path, Op: "wait for space", Source: r.cause, Untried: true}
}

// Lacked reports whether the last copy of path did not fit.
func (r *UnfitPaths) Lacked(path objectstore.Path) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, lacked := r.lacking[path]
	return lacked
}

// Record records the outcome of making a copy of path.
func (r *UnfitPaths) Record(path objectstore.Path, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failure, ok := errors.AsType[*Error](err)
	switch {
	case err == nil:
		if _, lacked := r.lacking[path]; lacked {
			delete(r.lacking, path)
			r.pauses, r.until = 0, time.Time{}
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
			r.until = now.Add(roomBackoff.Bound(r.pauses))
			r.pauses++
		}
	}
}

// freed ends the pause: a copy was removed.
func (r *UnfitPaths) freed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.until = time.Time{}
}

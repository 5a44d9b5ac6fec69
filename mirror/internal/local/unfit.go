package local

import (
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// maxNoSpacePaths limits how many paths a NoSpacePaths remembers.
const maxNoSpacePaths = 100_000

// diskFullBackoff determines the pauses before copies that did not fit on the disk are tried again.
var diskFullBackoff = objectstore.Backoff{Init: time.Second, Max: time.Minute}

// NoSpacePaths remembers the paths whose local copies did not fit on the disk, so that they are not downloaded
// again on every call. Those paths are tried again after a backoff, when any copy is removed, or when one of them
// fits. Other paths are tried at any time, since a smaller object may fit. NoSpacePaths may be used concurrently.
type NoSpacePaths struct {
	clock Clock

	mu           sync.Mutex
	paths        map[objectstore.Path]struct{}
	cause        error
	backoffCount int       // backoffs since a remembered path last fitted, or a copy was removed
	backoffUntil time.Time // the end of the latest backoff
}

// Check returns an [Error] with Untried set if the last copy of path did not fit, and the backoff has not ended.
// Otherwise it returns nil.
func (r *NoSpacePaths) Check(path objectstore.Path) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, lacks := r.paths[path]; !lacks || !r.clock.Now().Before(r.backoffUntil) {
		return nil
	}
	return &Error{Path: path, Op: "wait for space", Source: r.cause, Untried: true}
}

// Contains reports whether the last attempt to copy path failed because the disk was full.
func (r *NoSpacePaths) Contains(path objectstore.Path) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, lacked := r.paths[path]
	return lacked
}

// Record records the result of trying to make a local copy of path. A full disk adds the path and starts a backoff.
// Success removes the path.
func (r *NoSpacePaths) Record(path objectstore.Path, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failure, ok := errors.AsType[*Error](err)
	switch {
	case err == nil:
		if _, lacked := r.paths[path]; lacked {
			delete(r.paths, path)
			r.backoffCount, r.backoffUntil = 0, time.Time{}
		}
	case ok && failure.Is(objectstore.ErrNoSpace) && !failure.Untried:
		if len(r.paths) >= maxNoSpacePaths {
			clear(r.paths)
		}
		if r.paths == nil {
			r.paths = map[objectstore.Path]struct{}{}
		}
		r.paths[path] = struct{}{}
		r.cause = failure.Source
		// Concurrent attempts that fail share one backoff period.
		if now := r.clock.Now(); !now.Before(r.backoffUntil) {
			r.backoffUntil = now.Add(diskFullBackoff.Bound(r.backoffCount))
			r.backoffCount++
		}
	}
}

// endBackoff ends the current backoff early. It is called when the removal of a copy has freed disk space.
// The next backoff is the shortest, since an attempt that failed before the removal may still be recorded.
func (r *NoSpacePaths) endBackoff() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.backoffCount, r.backoffUntil = 0, time.Time{}
}

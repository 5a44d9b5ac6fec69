package local

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/objectstore"
)

// FailedRemovals is the set of paths whose files could not be removed. The next startup may accept those files as
// local copies again, even though their objects may have been deleted.
type FailedRemovals struct {
	mu             sync.Mutex
	paths          map[objectstore.Path]bool
	isFinalAttempt atomic.Bool
}

// BeginFinalAttempt declares that removals will not be retried, because the mirror is closing. From now on, a
// failed removal tries to truncate the .meta file, which invalidates the copy.
func (l *FailedRemovals) BeginFinalAttempt() { l.isFinalAttempt.Store(true) }

// set adds path to the set if hasFailed is true, and deletes it from the set otherwise.
func (l *FailedRemovals) set(path objectstore.Path, hasFailed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !hasFailed:
		delete(l.paths, path)
	case l.paths == nil:
		l.paths = map[objectstore.Path]bool{path: true}
	default:
		l.paths[path] = true
	}
}

// Count returns how many paths have files that could not be removed.
func (l *FailedRemovals) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.paths)
}

// All returns the sorted paths whose files could not be removed.
func (l *FailedRemovals) All() []objectstore.Path {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]objectstore.Path, 0, len(l.paths))
	for path := range l.paths {
		all = append(all, path)
	}
	slices.Sort(all)
	return all
}

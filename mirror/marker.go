package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// With Options.MaxCopyDelay, a call that makes a copy stale may return before the copy's files are removed. After a
// crash, the next mirror would find those files, and serve them while the remote is slow or down.
//
// So such a call creates an empty marker file, whose name identifies the path. The marker is removed once the disk
// has caught up. A mirror that finds a marker at startup serves that path's copy only after the remote has confirmed
// the copy. Each marker has a unique name, so that a delayed removal cannot delete the next marker.
//
// A slow disk cannot create a marker for each path of a bulk delete in time. The general marker, which stands for
// all paths, then takes their place.
//
// On a full disk, creating a marker may fail. Calls then wait for their removals instead, which need no free space.
// The general marker is tried for as long as removals are outstanding.

const (
	// staleMarkerInterval is how often a mirror checks whether the disk has caught up, so that markers can be
	// removed.
	staleMarkerInterval = time.Second
	// maxStaleMarkers is how many paths can have a marker of their own.
	maxStaleMarkers = 10_000
)

// staleMarkers is the state of this mirror's marker files. The zero value has none.
type staleMarkers struct {
	mu     sync.Mutex
	byPath map[objectstore.Path]*staleMarker // the general marker is under local.AllPaths
	// waited is how long calls have waited for the markers of single paths since the last updateStaleMarkers.
	waited time.Duration
	// hasUnmarkedChanges is true if a creation has failed since the last updateStaleMarkers.
	hasUnmarkedChanges bool

	lateCreations   atomic.Int64 // creations that are still running after MaxCopyDelay
	hasCreateFailed atomic.Bool  // the last attempt to create a marker failed
}

// staleMarker is one marker file, which may still be in creation.
type staleMarker struct {
	name                    string
	isCreated               atomic.Bool
	createdOrTimedOut       <-chan struct{} // closed when the creation has ended or has taken MaxCopyDelay
	wasNeededSinceLastCheck bool            // guarded by staleMarkers.mu
}

// ensureStaleMarker creates a marker, if necessary, when the object at path changes and the disk may still hold its
// old files. It returns true if a marker is needed, but its creation failed or was too slow.
func (m *Mirror) ensureStaleMarker(path objectstore.Path) (isMarkerMissing bool) {
	if !m.local.Disk.IsAsync() || !m.needsFreshnessCheck(path) {
		return false
	}
	if m.hasNoCopyOrOperation(path) && !m.hasUnfinishedRemovals() {
		return false
	}
	k := &m.staleMarkers
	k.mu.Lock()
	isDiskLate := k.lateCreations.Load() > 0
	if k.byPath[path] == nil && (isDiskLate || k.waited >= m.options.MaxCopyDelay || len(k.byPath) >= maxStaleMarkers) {
		path = local.AllPaths
	}
	marker := m.findOrCreateStaleMarker(path)
	marker.wasNeededSinceLastCheck = true
	k.mu.Unlock()
	if isDiskLate {
		return !marker.isCreated.Load()
	}
	began := time.Now() //nolint:forbidigo // measures real elapsed time, not the mirror's clock
	<-marker.createdOrTimedOut
	if path != local.AllPaths {
		k.mu.Lock()
		k.waited += time.Since(began)
		k.mu.Unlock()
	}
	return !marker.isCreated.Load()
}

// findOrCreateStaleMarker returns the marker of path. If there is none, it starts the creation on another goroutine.
// m.staleMarkers.mu is held.
func (m *Mirror) findOrCreateStaleMarker(path objectstore.Path) *staleMarker {
	k := &m.staleMarkers
	if k.byPath[path] != nil {
		return k.byPath[path]
	}
	if k.byPath == nil {
		k.byPath = map[objectstore.Path]*staleMarker{}
	}
	awaited, stopWaiting := context.WithCancel(context.Background())
	marker := &staleMarker{name: m.local.Join(local.NewMarkerName(path)), createdOrTimedOut: awaited.Done()}
	k.byPath[path] = marker
	timer := time.AfterFunc(m.options.MaxCopyDelay, func() {
		k.lateCreations.Add(1)
		stopWaiting()
	})
	go func() { // nothing waits for this goroutine, since the disk call may hang
		defer stopWaiting()
		file, err := m.options.VFS.Create(marker.name) // bypass the stall check, to try even during a stall
		if !timer.Stop() {
			k.lateCreations.Add(-1)
		}
		k.hasCreateFailed.Store(err != nil)
		if err != nil {
			k.mu.Lock()
			defer k.mu.Unlock()
			delete(k.byPath, path)
			k.hasUnmarkedChanges = true
			return
		}
		_ = file.Close() // nothing was written
		marker.isCreated.Store(true)
	}()
	return marker
}

// hasUnfinishedRemovals reports whether the disk may have files whose removal has failed or stalled.
func (m *Mirror) hasUnfinishedRemovals() bool {
	return m.local.Disk.Err() != nil || m.local.FailedRemovals.Count() > 0
}

// hasDiskCaughtUp reports whether the disk has finished the writes and removals of path, which may be
// local.AllPaths.
func (m *Mirror) hasDiskCaughtUp(path objectstore.Path) bool {
	if path != local.AllPaths {
		return m.pathQueues.IsIdle(path) && !m.hasUnfinishedRemovals()
	}
	_, tickets := m.pathQueues.Counts()
	return tickets[order.Write]+tickets[order.Delete] == 0 && !m.hasUnfinishedRemovals()
}

// updateStaleMarkers removes the markers with whose paths the disk has caught up. Unless closing is true, a marker
// must also have been unused since the previous call. After a failed creation, updateStaleMarkers tries the general
// marker while the disk is behind.
func (m *Mirror) updateStaleMarkers(closing bool) {
	k := &m.staleMarkers
	var obsolete []string
	k.mu.Lock()
	k.waited = 0
	for _, path := range slices.Sorted(maps.Keys(k.byPath)) {
		marker := k.byPath[path]
		inUse := marker.wasNeededSinceLastCheck && !closing
		marker.wasNeededSinceLastCheck = false
		if marker.isCreated.Load() && !inUse && m.hasDiskCaughtUp(path) {
			obsolete = append(obsolete, marker.name)
			delete(k.byPath, path)
		}
	}
	if k.hasUnmarkedChanges && !closing && !m.hasDiskCaughtUp(local.AllPaths) {
		m.findOrCreateStaleMarker(local.AllPaths)
	}
	k.hasUnmarkedChanges = false // another failure sets the flag again
	k.mu.Unlock()
	for _, name := range obsolete {
		m.local.RemoveTemp("", name)
	}
}

// staleMarkerLoop calls updateStaleMarkers every staleMarkerInterval, until ctx ends.
func (m *Mirror) staleMarkerLoop(ctx context.Context) {
	for m.options.Clock.Sleep(ctx, staleMarkerInterval) == nil {
		m.updateStaleMarkers(false)
	}
}

// clearOldStaleMarkers confirms each suspect copy with a HEAD to the remote, and then removes the named marker
// files, which earlier mirrors left behind. A listing would not be enough, since it does not show an object's
// attributes.
func (m *Mirror) clearOldStaleMarkers(ctx context.Context, names []string) {
	m.logger.Warn("the last mirror ended while objects were being changed, so their copies need the remote's confirmation")
	for _, x := range m.local.Index.All() {
		for try := 0; m.local.Index.TrustOf(x.Path) == local.Suspect; try++ {
			err := m.checkFreshnessWithTimeout(ctx, x.Path, objectstore.Extensions{}, m.options.StallTimeout)
			if err == nil || errors.Is(err, objectstore.ErrNotFound) {
				break
			}
			if ctx.Err() == nil && !objectstore.IsTransient(err) && !errors.Is(err, objectstore.ErrUnauthenticated) {
				m.discard(x.Path, overwrittenReason(x.Entry)) // the error is permanent, so the copy can never be confirmed
				break
			}
			if m.options.Clock.Sleep(ctx, retentionBackoff.Bound(try)) != nil {
				return
			}
		}
	}
	for _, name := range names {
		m.local.RemoveTemp("", m.local.Join(name))
	}
}

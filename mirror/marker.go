package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// With Options.MaxCopyDelay, a call that makes a copy stale may return before the files are gone. After a
// crash the next mirror would find them, and serve them while its remote is slow or down.
//
// So the first such call creates an empty file, the marker, which is removed once the disk has caught up.
// A mirror that finds a marker reads no copy until the remote has confirmed it. Each marker has a name of
// its own, so that a late removal cannot take the next.
//
// A full disk may refuse the marker. Calls then wait for their removals instead, which need no room, and
// the marker is tried again for as long as the disk is behind.

// markerInterval is how often a mirror looks whether the disk has caught up.
const markerInterval = time.Second

// marker is the marker of this mirror. The zero value is none.
type marker struct {
	mu      sync.Mutex
	name    string
	made    *atomic.Bool    // the file exists
	awaited <-chan struct{} // closed when no call is to wait for that any more
	used    bool            // since the last look
	refused atomic.Bool     // the last creation has failed
}

// mark makes sure that there is a marker, if the disk may have files of a path whose object changes. It
// reports whether the disk has refused that, or was too slow.
func (m *Mirror) mark(path objectstore.Path) (unmarked bool) {
	if !m.local.Disk.Trails() || !m.confirms(path) {
		return false
	}
	if m.hasNothingOf(path) && !m.owesRemovals() {
		return false
	}
	k := &m.marker
	k.mu.Lock()
	k.used = true
	if k.name == "" {
		m.createMarker()
	}
	made, awaited := k.made, k.awaited
	k.mu.Unlock()
	<-awaited
	return !made.Load()
}

// createMarker begins to create a marker. marker.mu is held.
func (m *Mirror) createMarker() {
	k := &m.marker
	name, made := m.local.Join(local.MarkerPrefix+rand.Text()), new(atomic.Bool)
	awaited, end := context.WithTimeout(context.Background(), m.options.MaxCopyDelay)
	k.name, k.made, k.awaited = name, made, awaited.Done()
	go func() { // like a late call to the disk, it is not waited for
		defer end()
		file, err := m.options.VFS.Create(name) // also while other calls are stalled
		k.refused.Store(err != nil)
		if err != nil {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.name = ""
			return
		}
		_ = file.Close() // nothing was written
		made.Store(true)
	}()
}

// owesRemovals reports whether the disk may have files whose removal has failed or stalled.
func (m *Mirror) owesRemovals() bool {
	return m.local.Disk.Err() != nil || m.local.Leftovers.Count() > 0
}

// unmark removes the marker if the disk has caught up. Before the close, it must also have been unused
// since the last call. If the disk is behind, it tries a refused marker again.
func (m *Mirror) unmark(closing bool) {
	k, name := &m.marker, ""
	k.mu.Lock()
	_, turns := m.ordering.Load()
	inUse := k.used && !closing
	k.used = false
	caughtUp := turns[order.Write]+turns[order.Delete] == 0 && !m.owesRemovals()
	if k.name != "" && k.made.Load() && caughtUp && !inUse {
		name, k.name = k.name, ""
	}
	if k.name == "" && k.refused.Load() && !caughtUp && !closing {
		m.createMarker()
	}
	k.mu.Unlock()
	if name != "" {
		m.local.CleanTemp("", name)
	}
}

// keepUnmarking calls unmark from time to time, until ctx ends.
func (m *Mirror) keepUnmarking(ctx context.Context) {
	for m.options.Clock.Sleep(ctx, markerInterval) == nil {
		m.unmark(false)
	}
}

// clearMarkers has the remote confirm each suspect copy, and then removes the markers of earlier mirrors.
// A listing would not do: it does not show an object's attributes.
func (m *Mirror) clearMarkers(ctx context.Context, names []string) {
	m.logger.Warn("the last mirror ended before its disk had caught up, so each copy needs the remote's confirmation")
	for _, x := range m.local.Index.All() {
		for try := 0; m.local.Index.TrustOf(x.Path) == local.Suspect; try++ {
			err := m.confirmForRead(ctx, x.Path, objectstore.Extensions{}, m.options.StallTimeout)
			if err == nil || errors.Is(err, objectstore.ErrNotFound) {
				break
			}
			if ctx.Err() == nil && !objectstore.IsTransient(err) && !errors.Is(err, objectstore.ErrUnauthenticated) {
				m.discard(x.Path, overwritten(x.Entry)) // it will never be confirmed
				break
			}
			if m.options.Clock.Sleep(ctx, keepBackoff.Bound(try)) != nil {
				return
			}
		}
	}
	for _, name := range names {
		m.local.CleanTemp("", m.local.Join(name))
	}
}

package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// Evict removes the local copies of the paths, each in its turn, and returns their
// number once all are gone. It never touches the remote. A copy whose eviction a later
// operation cancels stays and doesn't count. The error is ctx's when that ends first;
// the evictions happen all the same. It is a [Local] when files could not be removed:
// their copies are not served, and the removal is tried again.
func (m *Mirror) Evict(ctx context.Context, paths ...objectstore.Path) (removed int, err error) {
	if m.closed.Load() {
		return 0, m.fail("evict", "", objectstore.ErrClosed)
	}
	type outcome struct {
		did bool
		err error
	}
	outcomes := make(chan outcome, len(paths))
	for _, path := range paths {
		m.dropped.remove(path)
		m.evictions.enqueue(path, &eviction{done: func(did bool, err error) { outcomes <- outcome{did, err} }})
	}
	var failed error
	for range paths {
		select {
		case o := <-outcomes:
			if o.did {
				removed++
			}
			if o.err != nil {
				failed = errors.Join(failed, m.fail("evict", "", o.err))
			}
		case <-ctx.Done():
			return removed, m.fail("evict", "", ctx.Err())
		}
	}
	return removed, failed
}

// evict implements Handle.Evict.
func (m *Mirror) evict(paths []objectstore.Path) {
	if m.closed.Load() {
		return
	}
	for _, path := range paths {
		m.dropped.remove(path)
		m.evictions.evict(path)
	}
}

// sweep tries again to remove the files that could not be removed, unless their
// paths have local copies again. It waits for the attempts.
func (m *Mirror) sweep() {
	var wg sync.WaitGroup
	for _, path := range m.local.Leftovers.All() {
		wg.Add(1)
		m.evictions.enqueue(path, &eviction{guarded: true, done: func(bool, error) { wg.Done() }})
	}
	wg.Wait()
}

// warnOfLeftovers is called at the close, after which nobody knows that those files are no copies.
func (m *Mirror) warnOfLeftovers() {
	const message = "some copies could not be removed, and may be served after the next start; delete the directory before that"
	if !m.local.Disk.AwaitPutOff() {
		m.logger.Error(message, "directory", m.local.Dir, "error", ErrDiskStalled)
	}
	paths := m.local.Leftovers.All()
	if len(paths) > 0 {
		m.logger.Error(message, "directory", m.local.Dir, "count", len(paths), "first", paths[0])
	}
}

// evictor removes local copies in the background, one at a time, when the turn
// of each has come.
type evictor struct {
	local    *local.Dir
	ordering *order.Lines
	stats    *counters
	marker   *marker
	patience time.Duration // Options.MaxCopyDelay
	discard  func(objectstore.Path, reason) discarded

	wg     sync.WaitGroup
	mu     sync.Mutex
	queue  []*eviction
	busy   bool
	since  time.Time // when it last became busy
	closed bool
}

// eviction is the removal of one local copy.
type eviction struct {
	turn *order.Turn
	// guarded removes only files that have no entry: a copy is newer than the decision.
	guarded bool
	// binding evictions remove what must not be served. No later operation cancels them, and they
	// happen at the close, too. One that is not guarded follows a write, and leaves a copy whose
	// ETag is keep.
	binding bool
	keep    string
	begins  func() // runs when its turn begins; may be nil
	// done is told whether a copy was removed, and why it could not be; may be
	// nil.
	done func(removed bool, err error)
}

// evict queues the removal of the local copy of path.
func (v *evictor) evict(path objectstore.Path) {
	if !v.local.Contains(path) && v.ordering.Idle(path) {
		return
	}
	v.enqueue(path, &eviction{})
}

// supersede hides a copy and queues its removal, unless it has an ETag, which may be empty. An operation
// may be in line that began before the write. So it either keeps that from installing its copy, or waits.
func (v *evictor) supersede(ctx context.Context, path objectstore.Path, etag string) {
	done := make(chan struct{})
	e := &eviction{binding: true, keep: etag, done: func(bool, error) { close(done) }}
	if v.local.Disk.Trails() {
		e.begins = v.local.Index.Overtake(path)
	}
	v.forget(path, etag)
	v.enqueue(path, e)
	v.await(ctx, done)
}

// await waits for the removal of a stale copy, which closes done, for as long as a call may.
func (v *evictor) await(ctx context.Context, done <-chan struct{}) {
	switch {
	case !v.local.Disk.Trails():
		select {
		case <-done:
		case <-ctx.Done():
		}
	case v.marker.refused.Load(): // only the removal then keeps the copy from being found after a crash
		wait := v.local.Disk.Background(func() { <-done })
		wait()
	case !v.isBehind(): // readers in other processes see the files, and not the index
		clock.Await(ctx, done, v.patience)
	}
}

// isBehind reports whether removals have been going on for longer than a call would wait.
func (v *evictor) isBehind() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.busy && time.Since(v.since) >= v.patience
}

// enqueue takes the eviction's turn.
func (v *evictor) enqueue(path objectstore.Path, e *eviction) {
	kind := order.Evict
	if e.binding {
		kind = order.Delete
	}
	e.turn = &order.Turn{
		Path: path, Kind: kind, Merge: !e.guarded && !e.binding && e.done == nil,
		Start: func() { v.push(e) },
		Canceled: func() {
			bump(&v.stats.EvictionsCanceled, 1)
			e.tell(false, nil)
		},
	}
	if e.binding && !e.guarded {
		// Reads must not find a copy that an earlier download brought, however long the line is.
		e.turn.Waits = func() { v.forget(path, e.keep) }
		e.turn.Start = func() { v.forget(path, e.keep); v.push(e) }
	}
	v.ordering.Enqueue(e.turn)
}

func (v *evictor) push(e *eviction) {
	v.mu.Lock()
	if v.closed {
		v.mu.Unlock()
		v.run(e, true)
		return
	}
	defer v.mu.Unlock()
	v.queue = append(v.queue, e)
	if !v.busy {
		v.busy = true
		v.since = time.Now() //nolint:forbidigo // how long it takes, whatever the time is
		v.wg.Go(v.work)
	}
}

func (v *evictor) work() {
	for {
		v.mu.Lock()
		if len(v.queue) == 0 {
			v.queue, v.busy = nil, false
			v.mu.Unlock()
			return
		}
		e := v.queue[0]
		v.queue[0] = nil
		v.queue = v.queue[1:]
		closed := v.closed
		v.mu.Unlock()
		v.run(e, closed)
	}
}

// run ends an eviction's turn, unless it was canceled, and before the close
// also evicts.
func (v *evictor) run(e *eviction, closed bool) {
	if v.ordering.Begin(e.turn) {
		if e.begins != nil {
			e.begins()
		}
		var removed bool
		var err error
		if !closed || e.binding {
			removed, err = v.remove(e)
		}
		v.ordering.Finish(e.turn)
		e.tell(removed, err)
	}
}

// forget drops from the map a copy with an ETag other than keep.
func (v *evictor) forget(path objectstore.Path, keep string) {
	// A relabeling may replace the entry meanwhile.
	for current := v.local.Index.Get(path); current != nil && !current.IsOf(keep); current = v.local.Index.Get(path) {
		v.discard(path, reason{cause: superseded, of: current})
	}
}

func (v *evictor) remove(e *eviction) (bool, error) {
	path := e.turn.Path
	if e.binding && v.local.Disk.Trails() && !v.local.Index.HasFiles(path) {
		return false, nil // or the writes of one key could queue removals faster than a slow disk makes them
	}
	if e.guarded && v.local.Contains(path) {
		return false, nil
	}
	if current := v.local.Index.Get(path); e.binding && current != nil && current.IsOf(e.keep) {
		return false, nil
	}
	why := reason{cause: evicted}
	if e.binding {
		why.cause = outdated
	}
	result := v.discard(path, why)
	return (result.had || e.guarded) && result.err == nil, result.err
}

func (e *eviction) tell(removed bool, err error) {
	if e.done != nil {
		e.done(removed, err)
	}
}

// close drops the evictions that wait, binding ones aside, and waits for those
// that run.
func (v *evictor) close() {
	v.mu.Lock()
	v.closed = true
	v.mu.Unlock()
	v.wg.Wait()
}

// cause says why a copy is given up.
type cause uint8

const (
	// Whoever holds the path's turn removes the files at once.
	evicted  cause = iota // the policy or the scan has let it go
	outdated              // its object is written or deleted through the mirror, or it is hidden already

	// Others cannot wait for the turn or the disk, and only hide the copy from reads.
	superseded // by a write, which sees to the removal
	displaced  // by another copy, whose reservation does
	truncated  // as a read without verification has found; the next copy replaces the files

	// These also put the removal in line.
	deletedByOthers
	overwrittenByOthers
	unreadable
)

// reason is why a copy is given up, and which.
type reason struct {
	cause cause
	of    *local.Entry // for a caller without the turn: the copy that it has judged
	err   error        // what is wrong with an unreadable one
}

func overwritten(e *local.Entry) reason { return reason{cause: overwrittenByOthers, of: e} }

func damaged(e *local.Entry, err error) reason { return reason{cause: unreadable, of: e, err: err} }

// discarded is what discard has done.
type discarded struct {
	had bool  // there was such a copy
	err error // why its files are left; that is logged, and tried again later
}

// discard is the one way in which the mirror gives up a copy. When it returns, no new read gets it.
func (m *Mirror) discard(path objectstore.Path, why reason) (result discarded) {
	if errors.Is(why.err, ErrDiskStalled) {
		return result // that says nothing about the copy
	}
	switch why.cause {
	case evicted, outdated:
		result.had, result.err = m.local.Remove(path)
	case superseded, displaced:
		result.had = m.local.Hide(path, why.of)
	case truncated:
		result.had = m.local.Forget(path, why.of)
	default:
		result.had = m.hideAndRemove(path, why)
	}
	if !result.had {
		return result
	}
	switch why.cause {
	case evicted, displaced:
		bump(&m.counters.Evictions, 1)
	case truncated:
		m.local.Tally.Dropped.Add(1)
		m.logger.Warn("local copy is truncated", "path", path)
	case deletedByOthers:
		bump(&m.counters.StaleCopies, 1)
		m.keeper.deleted(path)
	case overwrittenByOthers:
		bump(&m.counters.StaleCopies, 1)
		m.logger.Warn("dropping local copy of overwritten object", "path", path)
	case unreadable:
		m.logger.Warn("local copy is damaged; dropping it", "path", path, "error", why.err)
	}
	return result
}

// hideAndRemove is the part of discard for a copy that the policy still counts on. If its object
// exists, the path is noted as dropped until it is local again, and its download begins. With
// StreamMisses, a new version is left to the reads that want it.
func (m *Mirror) hideAndRemove(path objectstore.Path, why reason) bool {
	// After Close, the directory may be another mirror's.
	if m.local.Index.Get(path) != why.of || !m.gate.enter() {
		return false
	}
	defer m.gate.leave()
	idle := m.ordering.Idle(path) // or a download would cancel an eviction that waits
	if why.cause != deletedByOthers {
		m.dropped.add(path)
	}
	if !m.local.Hide(path, why.of) {
		return false
	}
	m.evictions.enqueue(path, &eviction{binding: true, guarded: true})
	if why.cause != unreadable {
		m.mark(path)
	}
	if idle && (why.cause == unreadable || why.cause == overwrittenByOthers && !m.options.StreamMisses) {
		m.downloads.Launch(path, download.Demand{Background: true, Prefetch: true, Detached: why.cause == overwrittenByOthers})
	}
	return true
}

// maxDropped bounds the paths that are remembered as dropped.
const maxDropped = 100_000

// pathSet is a bounded set of paths. The zero value is empty. It may be used concurrently.
type pathSet struct {
	mu    sync.Mutex
	paths map[objectstore.Path]bool
}

func (s *pathSet) add(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.paths == nil || len(s.paths) >= maxDropped {
		s.paths = map[objectstore.Path]bool{}
	}
	s.paths[path] = true
}

func (s *pathSet) remove(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.paths, path)
}

func (s *pathSet) has(path objectstore.Path) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paths[path]
}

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

package mirror

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// Evict removes the local copies of the paths, each after the earlier operations on its path. It waits for the
// removals, and returns how many copies it removed. It never touches the remote. If a later operation cancels an
// eviction, that copy remains and is not counted.
//
// If ctx ends first, Evict returns ctx's error, but the evictions still happen. The error is a [Local] if files
// could not be removed. Those copies are not served, and their removal is retried later.
func (m *Mirror) Evict(ctx context.Context, paths ...objectstore.Path) (removed int, err error) {
	if m.closed.Load() {
		return 0, m.wrapError("evict", "", objectstore.ErrClosed)
	}
	type outcome struct {
		did bool
		err error
	}
	outcomes := make(chan outcome, len(paths))
	for _, path := range paths {
		m.staleOrDamagedPaths.remove(path)
		m.evictions.enqueue(path, &queuedEviction{onDone: func(wasRemoved bool, err error) { outcomes <- outcome{wasRemoved, err} }})
	}
	var failed error
	for range paths {
		select {
		case o := <-outcomes:
			if o.did {
				removed++
			}
			if o.err != nil {
				failed = errors.Join(failed, m.wrapError("evict", "", o.err))
			}
		case <-ctx.Done():
			return removed, m.wrapError("evict", "", ctx.Err())
		}
	}
	return removed, failed
}

// evict queues the removal of the paths' local copies, without waiting. It implements Handle.Evict.
func (m *Mirror) evict(paths []objectstore.Path) {
	if m.closed.Load() {
		return
	}
	for _, path := range paths {
		m.staleOrDamagedPaths.remove(path)
		m.evictions.evict(path)
	}
}

// retryFailedRemovals tries again to remove the files whose removal has failed, and waits for the attempts. It
// skips paths that have a local copy again.
func (m *Mirror) retryFailedRemovals() {
	var wg sync.WaitGroup
	for _, path := range m.local.FailedRemovals.All() {
		wg.Add(1)
		m.evictions.enqueue(path, &queuedEviction{skipsIfIndexed: true, onDone: func(bool, error) { wg.Done() }})
	}
	wg.Wait()
}

// logFailedRemovals logs an error if any files could not be removed. Close calls it, because the next mirror cannot
// know that those files are invalid copies.
func (m *Mirror) logFailedRemovals() {
	const message = "some copies could not be removed, and may be served after the next start; delete the directory before that"
	if !m.local.Disk.AwaitDeferred() {
		m.logger.Error(message, "directory", m.local.Dir, "error", ErrDiskStalled)
	}
	if !m.earlyChanges.isEmpty() {
		m.logger.Error(message, "directory", m.local.Dir, "error", m.local.CheckInUse(""))
	}
	paths := m.local.FailedRemovals.All()
	if len(paths) > 0 {
		m.logger.Error(message, "directory", m.local.Dir, "count", len(paths), "first", paths[0])
	}
}

// evictor removes local copies on a background goroutine, one at a time. Each removal first waits in the queue of
// its path.
type evictor struct {
	local        *local.Dir
	pathQueues   *order.PathQueues
	stats        *counters
	marker       *staleMarkers
	maxCopyDelay time.Duration // how long a call waits for a removal; zero means no limit
	discard      func(objectstore.Path, discardReason) discardResult

	wg           sync.WaitGroup
	mu           sync.Mutex
	queue        []*queuedEviction
	isWorking    bool
	workingSince time.Time // when isWorking last became true
	closed       bool
}

// queuedEviction is a request to remove the local copy of one path.
type queuedEviction struct {
	ticket *order.Ticket
	// skipsIfIndexed skips the removal if the path has an index entry, because such a copy is newer than the
	// decision to remove.
	skipsIfIndexed bool
	// isUncancelable is set when removing a copy that must not be served. No later operation cancels such an eviction,
	// and it runs even during Close. Without skipsIfIndexed, a mandatory eviction follows a write, and retains a
	// copy whose ETag is keepETag.
	isUncancelable bool
	keepETag       string
	onBegin        func() // runs once the eviction holds the path lock; may be nil
	// onDone is called when the eviction ends, with whether a copy was removed and any error. It may be nil.
	onDone func(removed bool, err error)
}

// evict queues the removal of the local copy of path.
func (v *evictor) evict(path objectstore.Path) {
	if !v.local.Contains(path) && v.pathQueues.IsIdle(path) {
		return
	}
	v.enqueue(path, &queuedEviction{})
}

// evictAfterWrite hides the local copy of path after a write, and queues its removal. It retains a copy with the given
// etag, which may be empty. An operation that began before the write may still be queued, and could install an
// outdated copy. So supersede either blocks that installation (with Options.MaxCopyDelay) or waits for the
// operation.
func (v *evictor) evictAfterWrite(ctx context.Context, path objectstore.Path, etag string) {
	done := make(chan struct{})
	e := &queuedEviction{isUncancelable: true, keepETag: etag, onDone: func(bool, error) { close(done) }}
	if v.local.Disk.IsAsync() {
		e.onBegin = v.local.Index.BlockWriteInstalls(path)
	}
	v.hideUnlessETag(path, etag)
	v.enqueue(path, e)
	v.awaitRemoval(ctx, done)
}

// awaitRemoval waits until done is closed by the removal of a stale copy. With Options.MaxCopyDelay, it waits for
// that long at most.
func (v *evictor) awaitRemoval(ctx context.Context, done <-chan struct{}) {
	switch {
	case !v.local.Disk.IsAsync():
		select {
		case <-done:
		case <-ctx.Done():
		}
	// Without a marker file, only the removal keeps the stale copy from being served after a crash.
	case v.marker.hasCreateFailed.Load():
		wait := v.local.Disk.RunInBackground(func() { <-done })
		wait()
	case !v.isBacklogged(): // readers in other processes see the files, not the in-memory index
		clock.Await(ctx, done, v.maxCopyDelay)
	}
}

// isBacklogged reports whether the evictor has been working without a break for at least Options.MaxCopyDelay.
func (v *evictor) isBacklogged() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.isWorking && time.Since(v.workingSince) >= v.maxCopyDelay
}

// enqueue puts an eviction into the queue of its path.
func (v *evictor) enqueue(path objectstore.Path, e *queuedEviction) {
	kind := order.Evict
	if e.isUncancelable {
		kind = order.Delete
	}
	e.ticket = &order.Ticket{
		Path: path, Kind: kind, CanMerge: !e.skipsIfIndexed && !e.isUncancelable && e.onDone == nil,
		OnReady: func() { v.handToWorker(e) },
		OnCanceled: func() {
			addToCounter(&v.stats.EvictionsCanceled, 1)
			e.notify(false, nil)
		},
	}
	if e.isUncancelable && !e.skipsIfIndexed {
		// An earlier operation in the queue may install an outdated copy. Hide such a copy as soon as each
		// operation ends, so that reads do not find it while this eviction waits.
		e.ticket.OnPredecessorFinished = func() { v.hideUnlessETag(path, e.keepETag) }
		e.ticket.OnReady = func() { v.hideUnlessETag(path, e.keepETag); v.handToWorker(e) }
	}
	v.pathQueues.Enqueue(e.ticket)
}

// handToWorker hands an eviction that has reached the head of its path's queue to the background goroutine. After
// close, it runs the eviction directly.
func (v *evictor) handToWorker(e *queuedEviction) {
	v.mu.Lock()
	if v.closed {
		v.mu.Unlock()
		v.run(e, true)
		return
	}
	defer v.mu.Unlock()
	v.queue = append(v.queue, e)
	if !v.isWorking {
		v.isWorking = true
		v.workingSince = time.Now() //nolint:forbidigo // measures real elapsed time, not the mirror's clock
		v.wg.Go(v.workerLoop)
	}
}

func (v *evictor) workerLoop() {
	for {
		v.mu.Lock()
		if len(v.queue) == 0 {
			v.queue, v.isWorking = nil, false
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

// run takes the path lock, removes the copy, and releases the lock. It does nothing if the eviction was canceled.
// If closed is true, only a mandatory eviction removes its copy.
func (v *evictor) run(e *queuedEviction, closed bool) {
	if v.pathQueues.Begin(e.ticket) {
		if e.onBegin != nil {
			e.onBegin()
		}
		var removed bool
		var err error
		if !closed || e.isUncancelable {
			removed, err = v.remove(e)
		}
		v.pathQueues.Finish(e.ticket)
		e.notify(removed, err)
	}
}

// hideUnlessETag hides the local copy of path from reads, unless the copy has the ETag keep.
func (v *evictor) hideUnlessETag(path objectstore.Path, keep string) {
	// Loop, because a concurrent metadata update may replace the entry.
	for current := v.local.Index.Get(path); current != nil && !current.HasETag(keep); current = v.local.Index.Get(path) {
		v.discard(path, discardReason{cause: causeSuperseded, entry: current})
	}
}

// remove deletes the files of the eviction's path, if the eviction's conditions allow it. The caller holds the path
// lock.
func (v *evictor) remove(e *queuedEviction) (bool, error) {
	path := e.ticket.Path
	if e.isUncancelable && v.local.Disk.IsAsync() && !v.local.Index.HasFiles(path) {
		// Skip the disk. Otherwise repeated writes of one key could queue removals faster than a slow disk
		// completes them.
		return false, nil
	}
	if e.skipsIfIndexed && v.local.Contains(path) {
		return false, nil
	}
	if current := v.local.Index.Get(path); e.isUncancelable && current != nil && current.HasETag(e.keepETag) {
		return false, nil
	}
	why := discardReason{cause: causeEvicted}
	if e.isUncancelable {
		why.cause = causeOutdated
	}
	result := v.discard(path, why)
	return (result.hadCopy || e.skipsIfIndexed) && result.err == nil, result.err
}

// notify passes the eviction's result to onDone, if that is set.
func (e *queuedEviction) notify(removed bool, err error) {
	if e.onDone != nil {
		e.onDone(removed, err)
	}
}

// close makes the evictor skip all waiting evictions except mandatory ones, and waits for its goroutine to finish.
func (v *evictor) close() {
	v.mu.Lock()
	v.closed = true
	v.mu.Unlock()
	v.wg.Wait()
}

// discardCause is the reason why a local copy is discarded. It also determines how discard removes the copy.
type discardCause uint8

const (
	// With these two causes, the caller holds the path lock, and the files are removed at once.
	causeEvicted  discardCause = iota // the policy or the remote scan has evicted the copy
	causeOutdated                     // the object is written or deleted through the mirror, or the copy is already hidden

	// With these three causes, the caller cannot wait for the path lock or the disk, so the copy is only hidden
	// from reads.
	causeSuperseded  // a write has replaced the object, and queues the removal itself
	causeSpaceNeeded // another copy needs the space, and its reservation removes the files
	causeTruncated   // an unverified read found the file too short; the next copy replaces the files

	// With these three causes, the copy is hidden from reads, and its removal is queued.
	causeDeletedByOthers
	causeOverwrittenByOthers
	causeUnreadable
)

// discardReason tells discard why to discard a local copy, and which copy.
type discardReason struct {
	cause discardCause
	entry *local.Entry // for a caller without the path lock: the copy that the caller examined
	err   error        // with causeUnreadable: the read error
}

// overwrittenReason returns the reason for discarding the copy e after another client has overwritten its object.
func overwrittenReason(e *local.Entry) discardReason {
	return discardReason{cause: causeOverwrittenByOthers, entry: e}
}

// damagedReason returns the reason for discarding the copy e after reading it has failed with err.
func damagedReason(e *local.Entry, err error) discardReason {
	return discardReason{cause: causeUnreadable, entry: e, err: err}
}

// discardResult is the outcome of Mirror.discard.
type discardResult struct {
	hadCopy bool  // the copy existed and was discarded
	err     error // why the files could not be removed; already logged, and retried later
}

// discard is the only way in which the mirror drops a local copy. After it returns, no new read gets that copy.
func (m *Mirror) discard(path objectstore.Path, why discardReason) (result discardResult) {
	if errors.Is(why.err, ErrDiskStalled) {
		return result // a stalled disk does not mean that the copy is bad
	}
	switch why.cause {
	case causeEvicted, causeOutdated:
		result.hadCopy, result.err = m.local.Remove(path)
	case causeSuperseded, causeSpaceNeeded:
		result.hadCopy = m.local.Hide(path, why.entry)
	case causeTruncated:
		result.hadCopy = m.local.DropEntry(path, why.entry)
	default:
		result.hadCopy = m.hideAndRemove(path, why)
	}
	if !result.hadCopy {
		return result
	}
	switch why.cause {
	case causeEvicted, causeSpaceNeeded:
		addToCounter(&m.counters.Evictions, 1)
	case causeTruncated:
		m.local.ErrorCounts.DroppedEntries.Add(1)
		m.logger.Warn("local copy is truncated", "path", path)
	case causeDeletedByOthers:
		addToCounter(&m.counters.StaleCopies, 1)
		m.retention.recordDeleted(path)
	case causeOverwrittenByOthers:
		addToCounter(&m.counters.StaleCopies, 1)
		if m.isImmutable(path) {
			m.reportImmutableOverwrite(path)
		} else {
			m.logger.Warn("dropping local copy of overwritten object", "path", path)
		}
	case causeUnreadable:
		m.logger.Warn("local copy is damaged; dropping it", "path", path, "error", why.err)
	}
	return result
}

// hideAndRemove hides a stale or damaged copy that the policy still expects to exist, and queues its removal.
// Unless the object was deleted, a download starts. With Options.StreamMisses, an overwritten object is downloaded only
// when reads ask for it. The path of such an object, or of a damaged copy, stays in staleOrDamagedPaths until it is
// local again, so that a ReadLocal does not miss it.
func (m *Mirror) hideAndRemove(path objectstore.Path, why discardReason) bool {
	// After Close, another mirror may own the directory, so its files must not be touched.
	if m.local.Index.Get(path) != why.entry || !m.activeCalls.enter() {
		return false
	}
	defer m.activeCalls.leave()
	idle := m.pathQueues.IsIdle(path) // on a busy path, a download could cancel a waiting eviction
	if why.cause == causeUnreadable || why.cause == causeOverwrittenByOthers && m.options.StreamMisses {
		m.staleOrDamagedPaths.add(path)
	}
	if !m.local.Hide(path, why.entry) {
		return false
	}
	m.evictions.enqueue(path, &queuedEviction{isUncancelable: true, skipsIfIndexed: true})
	if why.cause != causeUnreadable {
		m.ensureStaleMarker(path)
	}
	if idle && (why.cause == causeUnreadable || why.cause == causeOverwrittenByOthers && !m.options.StreamMisses) {
		m.downloads.Launch(path, download.Request{Background: true, Prefetch: true, Detached: why.cause == causeOverwrittenByOthers})
	}
	return true
}

// maxPathSetSize limits the size of a pathSet. A full set is cleared before the next path is added.
const maxPathSetSize = 100_000

// pathSet is a bounded set of paths. The zero value is empty. It may be used concurrently.
type pathSet struct {
	mu    sync.Mutex
	paths map[objectstore.Path]bool
}

func (s *pathSet) add(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.paths == nil || len(s.paths) >= maxPathSetSize {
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

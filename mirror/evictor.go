package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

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

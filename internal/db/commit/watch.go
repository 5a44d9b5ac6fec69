package commit

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Watcher is told of each write before the write can take effect, with the write's context. The queue calls end when the
// outcome is known. Both run on the writer's goroutine, so the write is not acknowledged until end returns. By then
// the write has left the line and ended its turn: end may wait for other writes. A Watcher is called concurrently.
type Watcher func(ctx context.Context) (end func(Touched))

// Touched names the nodes that a write may have made, changed, moved or removed.
type Touched struct {
	Entities []int64
	// All is true if any node may have changed.
	All bool
}

// watchers are those of a Queue.
type watchers struct {
	mu      sync.Mutex
	current *audience
}

// audience is an unchanging list of watchers.
type audience struct {
	list []*Watcher
	// writes counts the writes under way that this list was told of.
	writes atomic.Int64
	// earlier is the audience that this one has replaced, if that still had writes under way.
	earlier *audience
}

// isIdle reports whether the writes of an audience and of all earlier ones have ended. a may be nil.
func (a *audience) isIdle() bool { return a == nil || a.writes.Load() == 0 && a.earlier.isIdle() }

// replace changes the list of watchers, and returns the former audience. edit gets a copy of the list.
func (w *watchers) replace(edit func([]*Watcher) []*Watcher) (former *audience) {
	w.mu.Lock()
	defer w.mu.Unlock()
	former = cmp.Or(w.current, new(audience))
	w.current = &audience{list: edit(slices.Clone(former.list))}
	if !former.isIdle() {
		w.current.earlier = former
	}
	return former
}

// beginWrite counts a write for the present audience, and returns that audience.
func (w *watchers) beginWrite() *audience {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.current == nil {
		w.current = new(audience)
	}
	w.current.writes.Add(1)
	return w.current
}

// Watch tells a watcher of every write that begins from now on, until stop is called. seesAll reports whether the
// watcher is told of all commits. That is so once earlier writes have ended, and until an upstream is attached:
// [Queue.Attach] counts as a last write that touches all nodes.
func (q *Queue) Watch(w Watcher) (seesAll func() bool, stop func()) {
	former := q.watchers.replace(func(list []*Watcher) []*Watcher { return append(list, &w) })
	seesAll = func() bool { return q.holder == nil && !q.HasUpstream() && former.isIdle() }
	return seesAll, func() {
		q.watchers.replace(func(list []*Watcher) []*Watcher {
			return slices.DeleteFunc(list, func(other *Watcher) bool { return other == &w })
		})
	}
}

// tellWatchers begins a write for the watchers, unless they know of it already. The caller calls end.
func (q *Queue) tellWatchers(ctx context.Context, w *Write) (end func()) {
	if w.touched != nil {
		return func() {}
	}
	told := q.watchers.beginWrite()
	list := told.list
	if len(list) == 0 {
		return func() { told.writes.Add(-1) }
	}
	touched := &Touched{All: w.IsPulledFromBucket}
	w.touched = touched
	ends := make([]func(Touched), len(list))
	for i, watcher := range list {
		ends[i] = (*watcher)(ctx)
	}
	return func() {
		for _, end := range ends {
			end(*touched)
		}
		told.writes.Add(-1)
	}
}

// add notes what a plan changes. t may be nil.
func (t *Touched) add(p *Plan) {
	if t == nil {
		return
	}
	t.All = t.All || p.lastReplayedID != 0
	for facts := range catalog.ByEntity(p.facts) {
		t.Entities = append(t.Entities, facts[0].Entity)
	}
	// A purge deletes nodes without a fact for each.
	t.All = t.All || slices.ContainsFunc(p.facts, func(f catalog.Fact) bool { return f.Attribute == catalog.AttributePurge })
}

// Package order keeps the line of operations on each path. Its rules are these (RFC 0034, Ordering):
//
//   - Operations on one path run one after another, in the order in which
//     they took their turn. Those on different paths don't wait for each
//     other.
//   - A download or write cancels the evictions of its path that haven't
//     begun, whether they wait for another operation or for a worker.
//   - A download next to another download in the line joins it.
//   - A detached download for which nobody waits ends when another kind of
//     operation lines up behind it.
//   - Local reads take no part.
package order

import (
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/invariants"
	"github.com/stardustdb/stardust/objectstore"
)

// Kind is what a turn is for.
type Kind uint8

// The kinds of turns.
const (
	Download Kind = iota
	Write
	Evict
	Delete
)

// A Turn is an operation's place in the line of its path. When the turn has
// come, Start runs once, without locks held; it must not block. It then calls,
// or has another goroutine call, Lines.Begin and Lines.Finish.
type Turn struct {
	Path  objectstore.Path
	Kind  Kind
	Start func()
	// Canceled runs when the turn is taken out of the line before it began,
	// without locks held. May be nil.
	Canceled func()
	// Waits runs whenever a turn before this one ends, without locks held. May be nil.
	Waits func()
	// Work is what a download's turn is shared for. Other kinds have none, but for [Lines.YieldBy].
	Work Work
	// Merge lets the turn be dropped if the one before it in line, which hasn't
	// begun, does the same.
	Merge bool

	state turnState // guarded by Lines.mu
}

// Work is a download that several callers share.
type Work interface {
	// Yield runs when another kind of operation lines up behind it, without locks held.
	Yield()
}

type turnState uint8

const (
	turnWaiting turnState = iota
	turnReady             // at the head of the line; start was or is being called
	turnBegun
	turnGone
)

// Lines holds the lines of all paths that have an operation. It may be used concurrently.
type Lines struct {
	mu    sync.Mutex
	lines map[objectstore.Path][]*Turn
	// counts of the turns in all lines, by kind
	counts [Delete + 1]int
}

// New returns empty lines.
func New() *Lines { return &Lines{lines: map[objectstore.Path][]*Turn{}} }

// Enqueue puts turns into the lines of their paths, all at one moment, so that
// two callers that take several can't wait for each other.
func (o *Lines) Enqueue(turns ...*Turn) {
	var after []func()
	o.mu.Lock()
	for _, t := range turns {
		if t.Kind == Write {
			after = o.cancelEvictions(t.Path, after)
		}
		for _, ahead := range o.lines[t.Path] {
			if ahead.Work != nil {
				after = append(after, ahead.Work.Yield)
			}
		}
		after = o.append(t, after)
	}
	o.mu.Unlock()
	run(after)
}

// Share lines a download up, unless it can join the last turn of the line, or is needless while
// nothing is in line. It returns the work to wait for: its own, that which it has joined, or nil.
// Both functions run under the lock.
func (o *Lines) Share(t *Turn, join func(Work) bool, needless func() bool) Work {
	o.mu.Lock()
	after := o.cancelEvictions(t.Path, nil)
	line := o.lines[t.Path]
	work := t.Work
	switch {
	case len(line) > 0 && line[len(line)-1].Kind == Download && join(line[len(line)-1].Work):
		work = line[len(line)-1].Work
	case len(line) == 0 && needless():
		work = nil
	default:
		after = o.append(t, after)
	}
	o.mu.Unlock()
	run(after)
	return work
}

// IsIdle reports whether nothing is in the line of a path and, at the same
// moment, a condition holds.
func (o *Lines) IsIdle(path objectstore.Path, holds func() bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.lines[path]) == 0 && holds()
}

// append puts t into its line. o.mu is held.
func (o *Lines) append(t *Turn, after []func()) []func() {
	line := o.lines[t.Path]
	n := len(line)
	if t.Merge && n > 0 && line[n-1].Merge && line[n-1].state != turnBegun {
		return after
	}
	line = append(line, t)
	o.lines[t.Path] = line
	o.counts[t.Kind]++
	if len(line) == 1 {
		t.state = turnReady
		after = append(after, t.Start)
	}
	return after
}

// cancelEvictions takes the evictions of a path that haven't begun out of its
// line. o.mu is held.
func (o *Lines) cancelEvictions(path objectstore.Path, after []func()) []func() {
	line := o.lines[path]
	for i := 0; i < len(line); {
		t := line[i]
		if t.Kind != Evict || t.state == turnBegun {
			i++
			continue
		}
		after = o.take(path, i, after)
		line = o.lines[path]
	}
	return after
}

// take takes the i-th turn, which hasn't begun, out of a path's line and makes
// the next ready where it was the first. o.mu is held.
func (o *Lines) take(path objectstore.Path, i int, after []func()) []func() {
	t := o.lines[path][i]
	if t.Canceled != nil {
		after = append(after, t.Canceled)
	}
	return o.remove(path, i, after)
}

func (o *Lines) remove(path objectstore.Path, i int, after []func()) []func() {
	line := o.lines[path]
	line[i].state = turnGone
	o.counts[line[i].Kind]--
	copy(line[i:], line[i+1:])
	line[len(line)-1] = nil
	line = line[:len(line)-1]
	if len(line) == 0 {
		delete(o.lines, path)
		return after
	}
	o.lines[path] = line
	if i == 0 {
		line[0].state = turnReady
		after = append(after, line[0].Start)
	}
	return after
}

// Begin marks a turn that has come as begun. It returns false when the turn
// was canceled; then there is nothing to do or finish.
func (o *Lines) Begin(t *Turn) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if t.state != turnReady {
		return false
	}
	t.state = turnBegun
	return true
}

// Cancel takes a turn out of its line. It returns false when the turn had
// begun or is gone already.
func (o *Lines) Cancel(t *Turn) bool {
	o.mu.Lock()
	if t.state != turnReady && t.state != turnWaiting {
		o.mu.Unlock()
		return false
	}
	var after []func()
	for i, other := range o.lines[t.Path] {
		if other == t {
			after = o.take(t.Path, i, nil)
			break
		}
	}
	o.mu.Unlock()
	run(after)
	return true
}

// Finish ends a turn that had begun; the next in line comes up.
func (o *Lines) Finish(t *Turn) {
	o.mu.Lock()
	line := o.lines[t.Path]
	invariants.Check(len(line) > 0 && line[0] == t && t.state == turnBegun, "a turn on %q ended that did not run", t.Path)
	var after []func()
	for _, behind := range line[1:] {
		if behind.Waits != nil {
			after = append(after, behind.Waits)
		}
	}
	after = o.remove(t.Path, 0, after)
	o.mu.Unlock()
	run(after)
}

// Idle reports whether a path has no operation running or waiting.
func (o *Lines) Idle(path objectstore.Path) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.lines[path]) == 0
}

// TryTurn begins a turn on a path that has no operation. It reports false if the path has one. The
// caller calls release to end the turn.
func (o *Lines) TryTurn(path objectstore.Path) (release func(), ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.lines[path]) > 0 {
		return nil, false
	}
	t := &Turn{Path: path, Kind: Delete, state: turnBegun}
	o.lines[path] = []*Turn{t}
	o.counts[t.Kind]++
	return func() { o.Finish(t) }, true
}

// YieldBy has yield called if an operation other than a download waits for a path, now or later in
// the turn that the caller holds. That turn is no download's.
func (o *Lines) YieldBy(path objectstore.Path, yield func()) {
	o.mu.Lock()
	line := o.lines[path]
	line[0].Work = yielder(yield)
	awaited := slices.ContainsFunc(line[1:], func(t *Turn) bool { return t.Kind != Download })
	o.mu.Unlock()
	if awaited {
		yield()
	}
}

type yielder func()

func (y yielder) Yield() { y() }

// Load returns the number of paths with operations, and of turns by kind.
func (o *Lines) Load() (paths int, counts [Delete + 1]int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.lines), o.counts
}

func run(functions []func()) {
	for _, f := range functions {
		f()
	}
}

// Await takes a turn on every path at one moment, and waits until all have begun. The caller
// finishes them. The error is that of ctx.
func (o *Lines) Await(ctx context.Context, kind Kind, paths ...objectstore.Path) ([]*Turn, error) {
	turns := make([]*Turn, len(paths))
	ready := make([]chan struct{}, len(paths))
	for i, path := range paths {
		ready[i] = make(chan struct{})
		turns[i] = &Turn{Path: path, Kind: kind, Start: func() { close(ready[i]) }}
	}
	o.Enqueue(turns...)
	for i := range turns {
		select {
		case <-ready[i]:
		case <-ctx.Done():
		}
		if ctx.Err() != nil { // even if the turn has come: select would choose at random
			for _, t := range turns {
				o.Cancel(t)
			}
			return nil, ctx.Err()
		}
	}
	for _, t := range turns {
		// Only this function cancels them.
		o.Begin(t)
	}
	return turns, nil
}

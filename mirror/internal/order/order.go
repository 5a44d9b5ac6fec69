// Package order serializes the operations on each object path. An operation puts a [Ticket] into the queue of its
// path. From [PathQueues.Begin] to [PathQueues.Finish], the ticket at the head of the queue holds the path lock: no
// other operation runs on that path. The rules are (RFC 0034, Ordering):
//
//   - Operations on one path run one after another, in the order in which they were queued. Operations on different
//     paths do not wait for each other.
//   - A download or write cancels the evictions of its path that have not begun, whether those wait for another
//     operation or for a worker. A download that only finishes an earlier read gives way to those evictions instead.
//   - A download that would be queued directly behind another download joins that download instead.
//   - A detached download with no waiting caller stops when another kind of operation is queued behind it.
//   - Reads of local copies are not queued.
package order

import (
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/invariants"
	"github.com/stardustdb/stardust/objectstore"
)

// Kind is the type of operation that a [Ticket] represents.
type Kind uint8

// The kinds of operations that are queued on a path.
const (
	Download Kind = iota
	Write
	Evict
	Delete
)

// A Ticket is one operation's position in the queue of its path.
type Ticket struct {
	Path objectstore.Path
	Kind Kind
	// OnReady runs once, without locks held, when the ticket reaches the head of its queue. It must not block. It
	// must call PathQueues.Begin and PathQueues.Finish, or have another goroutine call them.
	OnReady func()
	// OnCanceled runs, without locks held, if the ticket is removed from the queue before it has begun. It may be
	// nil.
	OnCanceled func()
	// OnPredecessorFinished runs, without locks held, whenever a ticket ahead of this ticket finishes. It may be
	// nil.
	OnPredecessorFinished func()
	// Work is the download that other callers can join. Tickets of other kinds have no Work, unless
	// [PathQueues.OnContention] has set it.
	Work Work
	// CanMerge allows the queue to drop this ticket as a duplicate if the ticket directly ahead also has CanMerge
	// and has not begun.
	CanMerge bool
	// YieldsToEvictions keeps a download out of a queue that has an eviction, so that the eviction is not canceled.
	YieldsToEvictions bool

	state ticketState // guarded by PathQueues.mu
}

// Work is a download that several callers share.
type Work interface {
	// Yield asks the download to stop if no caller waits for it. Yield runs, without locks held, when another kind
	// of operation is queued behind the download.
	Yield()
}

type ticketState uint8

const (
	ticketWaiting ticketState = iota
	ticketReady               // at the head of the queue; OnReady was or is being called
	ticketBegun
	ticketRemoved
)

// PathQueues holds a queue of tickets for each path that has a running or waiting operation. It may be used
// concurrently.
type PathQueues struct {
	mu     sync.Mutex
	queues map[objectstore.Path][]*Ticket
	// counts has the number of tickets in all queues, by Kind.
	counts [Delete + 1]int
}

// New returns a PathQueues without any tickets.
func New() *PathQueues { return &PathQueues{queues: map[objectstore.Path][]*Ticket{}} }

// Enqueue adds tickets to the queues of their paths in one atomic step. Two callers that each lock several paths
// therefore cannot deadlock.
func (o *PathQueues) Enqueue(tickets ...*Ticket) {
	var callbacks []func()
	o.mu.Lock()
	for _, t := range tickets {
		if t.Kind == Write {
			callbacks = o.cancelEvictions(t.Path, callbacks)
		}
		for _, ahead := range o.queues[t.Path] {
			if ahead.Work != nil {
				callbacks = append(callbacks, ahead.Work.Yield)
			}
		}
		callbacks = o.appendTicket(t, callbacks)
	}
	o.mu.Unlock()
	callAll(callbacks)
}

// EnqueueOrJoin queues the download ticket t, with three exceptions. If the last ticket in the queue is a download
// and join accepts it, the caller shares that download. If the queue is empty and needless returns true, nothing is
// queued. Nor is a ticket that yields to an eviction. The result is the work to wait for: t.Work, the joined
// download, or nil. join and needless run with o.mu held.
func (o *PathQueues) EnqueueOrJoin(t *Ticket, join func(Work) bool, needless func() bool) Work {
	isEviction := func(other *Ticket) bool { return other.Kind == Evict }
	o.mu.Lock()
	if t.YieldsToEvictions && slices.ContainsFunc(o.queues[t.Path], isEviction) {
		o.mu.Unlock()
		return nil
	}
	callbacks := o.cancelEvictions(t.Path, nil)
	queue := o.queues[t.Path]
	work := t.Work
	switch {
	case len(queue) > 0 && queue[len(queue)-1].Kind == Download && join(queue[len(queue)-1].Work):
		work = queue[len(queue)-1].Work
	case len(queue) == 0 && needless():
		work = nil
	default:
		callbacks = o.appendTicket(t, callbacks)
	}
	o.mu.Unlock()
	callAll(callbacks)
	return work
}

// IsIdleAnd reports whether the queue of path is empty and condition is true, checked atomically.
func (o *PathQueues) IsIdleAnd(path objectstore.Path, condition func() bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.queues[path]) == 0 && condition()
}

// appendTicket adds t to the end of its path's queue. It returns callbacks, extended by the functions to call after
// unlocking. o.mu is held.
func (o *PathQueues) appendTicket(t *Ticket, callbacks []func()) []func() {
	queue := o.queues[t.Path]
	n := len(queue)
	if t.CanMerge && n > 0 && queue[n-1].CanMerge && queue[n-1].state != ticketBegun {
		return callbacks
	}
	queue = append(queue, t)
	o.queues[t.Path] = queue
	o.counts[t.Kind]++
	if len(queue) == 1 {
		t.state = ticketReady
		callbacks = append(callbacks, t.OnReady)
	}
	return callbacks
}

// cancelEvictions removes from the queue of path all evictions that have not begun. o.mu is held.
func (o *PathQueues) cancelEvictions(path objectstore.Path, callbacks []func()) []func() {
	queue := o.queues[path]
	for i := 0; i < len(queue); {
		t := queue[i]
		if t.Kind != Evict || t.state == ticketBegun {
			i++
			continue
		}
		callbacks = o.cancelAt(path, i, callbacks)
		queue = o.queues[path]
	}
	return callbacks
}

// cancelAt removes the i-th ticket, which has not begun, from the queue of path, and adds the ticket's OnCanceled
// to callbacks. o.mu is held.
func (o *PathQueues) cancelAt(path objectstore.Path, i int, callbacks []func()) []func() {
	t := o.queues[path][i]
	if t.OnCanceled != nil {
		callbacks = append(callbacks, t.OnCanceled)
	}
	return o.removeAt(path, i, callbacks)
}

// removeAt removes the i-th ticket from the queue of path. If that ticket was the head, the next ticket becomes
// ready, and its OnReady is added to callbacks. o.mu is held.
func (o *PathQueues) removeAt(path objectstore.Path, i int, callbacks []func()) []func() {
	queue := o.queues[path]
	queue[i].state = ticketRemoved
	o.counts[queue[i].Kind]--
	copy(queue[i:], queue[i+1:])
	queue[len(queue)-1] = nil
	queue = queue[:len(queue)-1]
	if len(queue) == 0 {
		delete(o.queues, path)
		return callbacks
	}
	o.queues[path] = queue
	if i == 0 {
		queue[0].state = ticketReady
		callbacks = append(callbacks, queue[0].OnReady)
	}
	return callbacks
}

// Begin gives the path lock to a ticket that has reached the head of its queue. It returns false if the ticket was
// canceled. The caller must then skip the operation, and must not call Finish.
func (o *PathQueues) Begin(t *Ticket) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if t.state != ticketReady {
		return false
	}
	t.state = ticketBegun
	return true
}

// Cancel removes a ticket from its queue. It returns false if the ticket has begun or was already removed.
func (o *PathQueues) Cancel(t *Ticket) bool {
	o.mu.Lock()
	if t.state != ticketReady && t.state != ticketWaiting {
		o.mu.Unlock()
		return false
	}
	var callbacks []func()
	for i, other := range o.queues[t.Path] {
		if other == t {
			callbacks = o.cancelAt(t.Path, i, nil)
			break
		}
	}
	o.mu.Unlock()
	callAll(callbacks)
	return true
}

// Finish releases the path lock that t holds, and makes the next ticket in the queue ready.
func (o *PathQueues) Finish(t *Ticket) {
	o.mu.Lock()
	queue := o.queues[t.Path]
	invariants.Check(len(queue) > 0 && queue[0] == t && t.state == ticketBegun, "a turn on %q ended that did not run", t.Path)
	var callbacks []func()
	for _, behind := range queue[1:] {
		if behind.OnPredecessorFinished != nil {
			callbacks = append(callbacks, behind.OnPredecessorFinished)
		}
	}
	callbacks = o.removeAt(t.Path, 0, callbacks)
	o.mu.Unlock()
	callAll(callbacks)
}

// IsIdle reports whether a path has no running or waiting operation.
func (o *PathQueues) IsIdle(path objectstore.Path) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.queues[path]) == 0
}

// TryLock takes the path lock without waiting. It returns false if the path has a running or waiting operation.
// Otherwise the caller must call release.
func (o *PathQueues) TryLock(path objectstore.Path) (release func(), ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.queues[path]) > 0 {
		return nil, false
	}
	t := &Ticket{Path: path, Kind: Delete, state: ticketBegun}
	o.queues[path] = []*Ticket{t}
	o.counts[t.Kind]++
	return func() { o.Finish(t) }, true
}

// OnContention arranges for yield to be called if an operation other than a download waits for path, now or before
// the lock is released. The caller holds the path lock, with a ticket whose Kind is not Download.
func (o *PathQueues) OnContention(path objectstore.Path, yield func()) {
	o.mu.Lock()
	queue := o.queues[path]
	queue[0].Work = yieldFunc(yield)
	isContended := slices.ContainsFunc(queue[1:], func(t *Ticket) bool { return t.Kind != Download })
	o.mu.Unlock()
	if isContended {
		yield()
	}
}

// yieldFunc adapts a function to the Work interface.
type yieldFunc func()

func (y yieldFunc) Yield() { y() }

// Counts returns the number of paths that have operations, and the number of tickets of each Kind.
func (o *PathQueues) Counts() (paths int, counts [Delete + 1]int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.queues), o.counts
}

func callAll(functions []func()) {
	for _, f := range functions {
		f()
	}
}

// LockAll queues a ticket for every path in one atomic step, and waits until all tickets hold their path locks. The
// caller must Finish each ticket. The only error is ctx.Err().
func (o *PathQueues) LockAll(ctx context.Context, kind Kind, paths ...objectstore.Path) ([]*Ticket, error) {
	tickets := make([]*Ticket, len(paths))
	ready := make([]chan struct{}, len(paths))
	for i, path := range paths {
		ready[i] = make(chan struct{})
		tickets[i] = &Ticket{Path: path, Kind: kind, OnReady: func() { close(ready[i]) }}
	}
	o.Enqueue(tickets...)
	for i := range tickets {
		select {
		case <-ready[i]:
		case <-ctx.Done():
		}
		if ctx.Err() != nil { // checked even if the ticket is ready, since select chooses at random
			for _, t := range tickets {
				o.Cancel(t)
			}
			return nil, ctx.Err()
		}
	}
	for _, t := range tickets {
		// Begin cannot fail, because only LockAll cancels these tickets.
		o.Begin(t)
	}
	return tickets, nil
}

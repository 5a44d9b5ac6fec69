package download

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// A Watcher is told when a flight that it waits for has ended.
type Watcher interface{ Landed(err error) }

// Progress describes a flight that runs; mirror.DownloadProgress has the meanings.
type Progress struct {
	Path       objectstore.Path
	Size, Done int64
	Retries    int
	Err        error
}

// A Flight is one download of a path, shared by all who asked for it while it was next
// to them in line. It goes on as long as one of them is interested.
//
// Its mutex may be locked under that of the lines, never the other way round.
type Flight struct {
	path      objectstore.Path
	turn      *order.Turn
	leaveLine func()        // takes the turn out of its line
	done      chan struct{} // closed when entry and err are final

	entry *local.Entry // the local copy, when err is nil
	err   error

	mu         sync.Mutex
	state      flightState
	force      bool // download even if there is a local copy
	background bool // nobody waits: others go first
	prefetched bool // somebody prefetches: a failure is to be counted
	queued     bool // for a slot
	joined     bool // somebody joined since the remote was asked
	interest   int
	watchers   []Watcher
	cancel     context.CancelFunc // while running

	// detached: it goes on without interest, until another operation waits for its path.
	detached bool
	failure  error // what the last retry was for

	slotted                 bool                        // it runs in one of the queue's slots; set before it begins
	target                  atomic.Pointer[draft.Draft] // of the attempt that runs; else nil
	size, received, retries atomic.Int64
}

type flightState uint8

const (
	flightWaiting flightState = iota
	flightRunning             // the remote is being asked
	flightLeft                // nobody is interested any more
	flightEnded
)

// Path returns the path that is downloaded.
func (f *Flight) Path() objectstore.Path { return f.path }

// Done returns a channel that is closed when the flight has ended.
func (f *Flight) Done() <-chan struct{} { return f.done }

// Err returns how a flight has ended, once it has.
func (f *Flight) Err() error { return f.err }

// join adds other, which isn't in line yet, to the flight. It returns false when it
// can't: the flight is over, abandoned, or will not download what a forced one must.
func (f *Flight) join(other *Flight, promote func(*Flight)) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state != flightWaiting && f.state != flightRunning {
		return false
	}
	// A running flight may have asked the remote before the newcomer's call.
	// Objects are written once, so its bytes are as good; but an answer that there
	// is no object is not: see askAgain.
	f.joined = f.joined || f.state == flightRunning
	f.force = f.force || other.force
	f.interest += other.interest
	f.detached = f.detached || other.detached
	f.prefetched = f.prefetched || other.prefetched
	f.watchers = append(f.watchers, other.watchers...)
	if f.background && !other.background {
		f.background = false
		if f.queued && f.state == flightWaiting {
			promote(f)
		}
	}
	return true
}

// satisfied reports whether a local copy, nil if there is none, makes the
// download needless. f.mu is held, or f is not in line yet.
func (f *Flight) satisfied(current *local.Entry) bool {
	return current != nil && !f.force
}

// replaces reports whether the download is to replace a copy, which a read waits
// for.
func (f *Flight) replaces() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.force
}

// isDetached reports whether the download goes on when nobody waits for it.
func (f *Flight) isDetached() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.detached
}

// begin starts the download; cancel is called when nobody is interested in it
// any more. It returns false, with the flight's end decided, when there is
// nothing to download: current is a local copy that will do, or all have left.
func (f *Flight) begin(cancel context.CancelFunc, current *local.Entry) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.state == flightLeft:
		f.err = context.Canceled
		return false
	case f.satisfied(current):
		f.entry = current
		f.state = flightEnded
		return false
	}
	f.state, f.cancel = flightRunning, cancel
	return true
}

// askAgain is called when the remote has said that there is no object. It reports
// whether somebody has joined since the request: the object may have been written in
// between. If not, nobody can join any more.
func (f *Flight) askAgain() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	again := f.joined
	f.joined = false
	if !again && f.state == flightRunning {
		f.state = flightEnded
	}
	return again
}

// endAttempt stops a flight that has gone on only for the readers of its draft.
func (f *Flight) endAttempt() {
	f.target.Store(nil)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state == flightLeft {
		f.cancel()
	}
}

// retrying counts a retry after err.
func (f *Flight) retrying(err error) {
	f.retries.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failure = err
}

// awaited reports whether more than its being detached keeps the flight going.
func (f *Flight) awaited() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.interest > 0 || !f.detached
}

// Leave ends one caller's interest. watcher may be nil.
func (f *Flight) Leave(watcher Watcher) {
	f.mu.Lock()
	for i, w := range f.watchers {
		if w == watcher {
			f.watchers = append(f.watchers[:i], f.watchers[i+1:]...)
			break
		}
	}
	f.interest--
	f.stopIfUnwanted()
}

// Yield is called when another operation waits for the path: a flight for which nobody
// waits must not hold that up.
func (f *Flight) Yield() {
	f.mu.Lock()
	f.detached = false
	f.stopIfUnwanted()
}

// stopIfUnwanted stops a flight in which nobody is interested. It unlocks f.mu.
func (f *Flight) stopIfUnwanted() {
	if f.interest > 0 || f.detached || f.state == flightEnded || f.state == flightLeft {
		f.mu.Unlock()
		return
	}
	f.state = flightLeft
	cancel := f.cancel
	f.mu.Unlock()
	if cancel != nil {
		cancel()
	} else {
		f.leaveLine()
	}
}

// end makes the flight's outcome known. release ends its turn; it runs when
// nobody can join any more, and before those who wait are told.
func (f *Flight) end(e *local.Entry, err error, release func()) {
	f.mu.Lock()
	f.state = flightEnded
	f.entry, f.err = e, err
	watchers := f.watchers
	f.watchers = nil
	f.mu.Unlock()
	release()
	close(f.done)
	for _, w := range watchers {
		w.Landed(err)
	}
}

// progress describes a flight that runs.
func (f *Flight) progress() Progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Progress{Path: f.path, Size: f.size.Load(), Done: f.received.Load(), Retries: int(f.retries.Load()), Err: f.failure}
}

func (f *Flight) outcome(err error) Outcome {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Outcome{Path: f.path, Size: f.size.Load(), Err: err, Awaited: !f.background, Prefetched: f.prefetched}
}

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

// A Watcher is notified when a download that it has requested ends.
type Watcher interface{ FlightEnded(err error) }

// Progress describes a running download. Its fields are documented at mirror.DownloadProgress.
type Progress struct {
	Path       objectstore.Path
	Size, Done int64
	Retries    int
	Err        error
}

// A Flight is one download of a path. It is shared by all callers that request the path while the download is last
// in the path's queue. It continues as long as one of those callers waits for it, or it is detached.
//
// Flight.mu may be locked while the mutex of order.PathQueues is held, never the other way round.
type Flight struct {
	path         objectstore.Path
	ticket       *order.Ticket
	cancelTicket func()        // removes the ticket from the path's queue
	done         chan struct{} // closed when entry and err are final

	entry *local.Entry // the local copy, when err is nil
	err   error

	mu            sync.Mutex
	state         flightState
	force         bool // download even if there is a local copy
	isBackground  bool // low priority: downloads that callers wait for go first
	isPrefetch    bool // requested by a prefetch, so a failure is counted and logged
	isQueued      bool // the flight has entered the queue for a download slot
	hasLateJoiner bool // a caller joined after the request to the remote was sent
	waiterCount   int
	watchers      []Watcher
	cancel        context.CancelFunc // set once the flight is running

	// detached makes the flight continue without waiters, until another operation waits for its path.
	detached     bool
	lastRetryErr error // the error that caused the last retry

	holdsSlot                    bool                        // runs in a download slot; set before the flight begins
	activeDraft                  atomic.Pointer[draft.Draft] // the draft of the running attempt, or nil
	size, receivedBytes, retries atomic.Int64
}

type flightState uint8

const (
	flightWaiting   flightState = iota
	flightRunning               // the download is in progress
	flightAbandoned             // all callers have left
	flightEnded
)

// Path returns the path that is downloaded.
func (f *Flight) Path() objectstore.Path { return f.path }

// Done returns a channel that is closed when the flight has ended.
func (f *Flight) Done() <-chan struct{} { return f.done }

// Err returns the flight's error, or nil after success. It is valid once Done is closed.
func (f *Flight) Err() error { return f.err }

// join merges the request other, which is not queued yet, into f. It returns false if f has ended or was abandoned.
// It calls promote if f is waiting for a slot and loses its low priority.
func (f *Flight) join(other *Flight, promote func(*Flight)) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state != flightWaiting && f.state != flightRunning {
		return false
	}
	// A running flight may have sent its request before the joining caller's call began. Objects are written once,
	// so the bytes are still valid for that caller. A "not found" response may be outdated, though;
	// shouldRetryNotFound handles that.
	f.hasLateJoiner = f.hasLateJoiner || f.state == flightRunning
	f.force = f.force || other.force
	f.waiterCount += other.waiterCount
	f.detached = f.detached || other.detached
	f.isPrefetch = f.isPrefetch || other.isPrefetch
	f.watchers = append(f.watchers, other.watchers...)
	if f.isBackground && !other.isBackground {
		f.isBackground = false
		if f.isQueued && f.state == flightWaiting {
			promote(f)
		}
	}
	return true
}

// isSatisfiedBy reports whether the existing local copy makes the download unnecessary. current is nil if there is
// no copy. f.mu is held, or f is not queued yet.
func (f *Flight) isSatisfiedBy(current *local.Entry) bool {
	return current != nil && !f.force
}

// isForced reports whether the download must replace any existing local copy. A read waits for such a download.
func (f *Flight) isForced() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.force
}

// isDetached reports whether the download continues when no caller waits for it.
func (f *Flight) isDetached() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.detached
}

// begin moves the flight to the running state. cancel will be called if all callers leave. begin returns false,
// with f.entry or f.err set, if there is nothing to download: the local copy current is sufficient, or all callers
// have left.
func (f *Flight) begin(cancel context.CancelFunc, current *local.Entry) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.state == flightAbandoned:
		f.err = context.Canceled
		return false
	case f.isSatisfiedBy(current):
		f.entry = current
		f.state = flightEnded
		return false
	}
	f.state, f.cancel = flightRunning, cancel
	return true
}

// shouldRetryNotFound is called after a "not found" response. It reports whether a caller has joined since the
// request was sent, in which case the object may have been written in between. If it returns false, no further
// caller can join.
func (f *Flight) shouldRetryNotFound() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	again := f.hasLateJoiner
	f.hasLateJoiner = false
	if !again && f.state == flightRunning {
		f.state = flightEnded
	}
	return again
}

// endAttempt clears the flight's draft. It cancels an abandoned flight, which was kept running only for that
// draft's readers.
func (f *Flight) endAttempt() {
	f.activeDraft.Store(nil)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state == flightAbandoned {
		f.cancel()
	}
}

// recordRetry counts a retry, and remembers err as its cause.
func (f *Flight) recordRetry(err error) {
	f.retries.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastRetryErr = err
}

// hasWaiters reports whether the flight is running for a caller, and not merely because it is detached.
func (f *Flight) hasWaiters() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.waiterCount > 0 || !f.detached
}

// Leave withdraws one caller's request, and stops the flight if no caller is left and it is not detached. watcher
// is that caller's Watcher, or nil.
func (f *Flight) Leave(watcher Watcher) {
	f.mu.Lock()
	for i, w := range f.watchers {
		if w == watcher {
			f.watchers = append(f.watchers[:i], f.watchers[i+1:]...)
			break
		}
	}
	f.waiterCount--
	f.stopIfUnwanted()
}

// Yield is called when another operation waits for the path. It stops the flight once no caller waits for it, even
// if it was detached, so that the operation is not delayed.
func (f *Flight) Yield() {
	f.mu.Lock()
	f.detached = false
	f.stopIfUnwanted()
}

// stopIfUnwanted stops the flight if it has no waiters and is not detached. It is called with f.mu held, and
// unlocks it.
func (f *Flight) stopIfUnwanted() {
	if f.waiterCount > 0 || f.detached || f.state == flightEnded || f.state == flightAbandoned {
		f.mu.Unlock()
		return
	}
	f.state = flightAbandoned
	cancel := f.cancel
	f.mu.Unlock()
	if cancel != nil {
		cancel()
	} else {
		f.cancelTicket()
	}
}

// end publishes the flight's result. release releases the path lock. It runs once no caller can join, and before
// the waiters are notified.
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
		w.FlightEnded(err)
	}
}

// progress returns a snapshot of the running flight's size, received bytes and retries.
func (f *Flight) progress() Progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Progress{Path: f.path, Size: f.size.Load(), Done: f.receivedBytes.Load(), Retries: int(f.retries.Load()), Err: f.lastRetryErr}
}

func (f *Flight) outcome(err error) Outcome {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Outcome{Path: f.path, Size: f.size.Load(), Err: err, HasWaiter: !f.isBackground, IsPrefetch: f.isPrefetch}
}

package stall

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// ErrStalled reports that this disk call has timed out, or that an earlier call has timed out and is still running.
var ErrStalled = errors.New("the disk does not answer")

// ErrTooSlow reports that a local copy was abandoned because the disk is slower than the network transfer. It
// matches ErrStalled.
var ErrTooSlow = fmt.Errorf("%w fast enough", ErrStalled)

// ErrNotCreated reports that the creation of a file has timed out. All later writes to that file fail. It matches
// ErrStalled.
var ErrNotCreated = fmt.Errorf("%w to a new file", ErrStalled)

const (
	// ticksPerTimeout is the number of ticker steps in which a timeout is measured. A process that was suspended
	// counts only one tick for the whole suspension, so it does not mistake that for a disk stall.
	ticksPerTimeout = 8
	// maxConcurrentCalls limits how many disk calls one callRunner runs at a time.
	maxConcurrentCalls = 64
	// maxDeferredCalls limits how many removals can be deferred during a stall.
	maxDeferredCalls = 100_000
)

// callRunner runs disk calls of one kind, either reads or changes, with a timeout. It is stalled while any call is
// late, that is, still running after its timeout. It may be used concurrently.
type callRunner struct {
	kindName string
	logger   *slog.Logger
	slots    chan struct{} // semaphore with one element for each running call

	mu sync.Mutex
	// lateCalls counts the calls that are still running after their timeout. The goroutine that runs the deferred
	// calls counts as one. It is modified under mu.
	lateCalls atomic.Int32
	// deferred holds the calls to run once all late calls have returned.
	deferred []func()
	// stallSignal points to a channel that is closed while any call is late. It is modified under mu.
	stallSignal atomic.Pointer[chan struct{}]
}

func newCallRunner(kind string, logger *slog.Logger) *callRunner {
	l := &callRunner{kindName: kind, logger: logger, slots: make(chan struct{}, maxConcurrentCalls)}
	l.stallSignal.Store(new(make(chan struct{})))
	return l
}

func (l *callRunner) isStalled() bool { return l.lateCalls.Load() > 0 }

// run runs call on another goroutine, and reports whether call returned within timeout. If not, call either never
// starts, or is followed by undo when it returns. undo may be nil.
func (l *callRunner) run(timeout time.Duration, call, undo func()) bool {
	if l.isStalled() {
		return false
	}
	done := make(chan struct{})
	var isDecided atomic.Bool // set when the call returns or times out, whichever is first
	work := func() {
		call()
		<-l.slots
		if isDecided.CompareAndSwap(false, true) {
			close(done)
			return
		}
		if undo != nil {
			undo()
		}
		l.finishLateCall()
	}
	ticker := time.NewTicker(max(timeout/ticksPerTimeout, 1))
	defer ticker.Stop()
	slots, stall := l.slots, *l.stallSignal.Load() // slots is nil once the call has begun
	for left := ticksPerTimeout; left > 0; {
		select {
		case slots <- struct{}{}:
			slots = nil
			go work()
		case <-stall:
			left = 0
		case <-done:
			return true
		case <-ticker.C:
			left--
		}
	}
	return slots == nil && !l.markLate(&isDecided)
}

// markLate counts a timed-out call as late, and returns true. It returns false if the call has just returned.
func (l *callRunner) markLate(isDecided *atomic.Bool) bool {
	l.mu.Lock()
	late := isDecided.CompareAndSwap(false, true)
	first := late && l.addLateCall()
	l.mu.Unlock()
	if first {
		l.logger.Warn("the disk does not answer; going on without it", "calls", l.kindName)
	}
	return late
}

// addLateCall increments lateCalls, and reports whether this begins a stall. l.mu is held.
func (l *callRunner) addLateCall() bool {
	first := l.lateCalls.Add(1) == 1
	if first {
		close(*l.stallSignal.Load())
	}
	return first
}

// finishLateCall is called when a late call has returned. After the last late call, it runs the deferred calls and
// ends the stall.
func (l *callRunner) finishLateCall() {
	l.mu.Lock()
	for l.lateCalls.Load() == 1 && len(l.deferred) > 0 {
		next := l.deferred[0]
		l.deferred = l.deferred[1:]
		l.mu.Unlock()
		next()
		l.mu.Lock()
	}
	hasStallEnded := l.lateCalls.Load() == 1
	if hasStallEnded {
		l.deferred = nil
		l.stallSignal.Store(new(make(chan struct{})))
	}
	l.lateCalls.Add(-1)
	l.mu.Unlock()
	if hasStallEnded {
		l.logger.Warn("the disk answers again", "calls", l.kindName)
	}
}

// runOrDefer runs a call that must not be skipped. If the disk is stalled or the call times out, runOrDefer returns
// nil, and the call still runs exactly once.
func (l *callRunner) runOrDefer(timeout time.Duration, call func() error) error {
	once := sync.OnceValue(call)
	if l.run(timeout, func() { _ = once() }, nil) {
		return once()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// The error is ignored. A scan or the next startup finds the files that a failed call leaves behind.
	l.deferred = append(l.deferred, func() { _ = once() })
	if !l.isStalled() { // the stall has just ended, or all slots were taken
		l.addLateCall()
		go l.finishLateCall()
	}
	return nil
}

// countDeferred returns how many calls are waiting for the end of the stall.
func (l *callRunner) countDeferred() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.deferred)
}

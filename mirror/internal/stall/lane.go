package stall

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// ErrStalled says that the disk has not answered in time, to this call or to one before it.
var ErrStalled = errors.New("the disk does not answer")

// ErrBehind says that a copy is given up because the disk is slower than its transfer. It matches ErrStalled.
var ErrBehind = fmt.Errorf("%w fast enough", ErrStalled)

// ErrNotCreated is the ErrStalled of a file whose creation was late. No later write to it succeeds.
var ErrNotCreated = fmt.Errorf("%w to a new file", ErrStalled)

const (
	// ticks is in how many steps a limit is counted. A process that was suspended has missed only one,
	// so it does not take that for a stall.
	ticks = 8
	// maxCalls bounds the calls that run in a lane at a time.
	maxCalls = 64
	// maxPutOff bounds the removals that are put off.
	maxPutOff = 100_000
)

// lane runs calls of one kind: reads, or changes. It may be used concurrently.
type lane struct {
	kind   string
	logger *slog.Logger
	slots  chan struct{} // has an element for each call that runs

	mu     sync.Mutex
	late   atomic.Int32 // changed under mu; whoever runs putOff counts as one
	putOff []func()
	stall  atomic.Pointer[chan struct{}] // changed under mu; closed while any call is late
}

func newLane(kind string, logger *slog.Logger) *lane {
	l := &lane{kind: kind, logger: logger, slots: make(chan struct{}, maxCalls)}
	l.stall.Store(new(make(chan struct{})))
	return l
}

func (l *lane) isStalled() bool { return l.late.Load() > 0 }

// run makes a call, and reports whether it has returned within a limit. If not, the call is either
// never made, or followed by undo, which may be nil.
func (l *lane) run(limit time.Duration, call, undo func()) bool {
	if l.isStalled() {
		return false
	}
	done := make(chan struct{})
	var settled atomic.Bool // by the call or by its caller, whoever comes first
	work := func() {
		call()
		<-l.slots
		if settled.CompareAndSwap(false, true) {
			close(done)
			return
		}
		if undo != nil {
			undo()
		}
		l.catchUp()
	}
	ticker := time.NewTicker(max(limit/ticks, 1))
	defer ticker.Stop()
	slots, stall := l.slots, *l.stall.Load() // slots is nil once the call has begun
	for left := ticks; left > 0; {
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
	return slots == nil && !l.giveUp(&settled)
}

// giveUp counts a call as late, unless it has just returned.
func (l *lane) giveUp(settled *atomic.Bool) bool {
	l.mu.Lock()
	late := settled.CompareAndSwap(false, true)
	first := late && l.addLate()
	l.mu.Unlock()
	if first {
		l.logger.Warn("the disk does not answer; going on without it", "calls", l.kind)
	}
	return late
}

// addLate counts a late call, and reports whether that begins a stall. l.mu is held.
func (l *lane) addLate() bool {
	first := l.late.Add(1) == 1
	if first {
		close(*l.stall.Load())
	}
	return first
}

// catchUp follows a late call. After the last one it does what was put off, and ends the stall.
func (l *lane) catchUp() {
	l.mu.Lock()
	for l.late.Load() == 1 && len(l.putOff) > 0 {
		next := l.putOff[0]
		l.putOff = l.putOff[1:]
		l.mu.Unlock()
		next()
		l.mu.Lock()
	}
	over := l.late.Load() == 1
	if over {
		l.putOff = nil
		l.stall.Store(new(make(chan struct{})))
	}
	l.late.Add(-1)
	l.mu.Unlock()
	if over {
		l.logger.Warn("the disk answers again", "calls", l.kind)
	}
}

// runOrPutOff makes a call that must not be left out. It returns nil if the call is late or put off.
func (l *lane) runOrPutOff(limit time.Duration, call func() error) error {
	once := sync.OnceValue(call)
	if l.run(limit, func() { _ = once() }, nil) {
		return once()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.putOff = append(l.putOff, func() { _ = once() }) // what a failure leaves is found by a scan or at startup
	if !l.isStalled() {                                // it has just ended, or all slots were taken
		l.addLate()
		go l.catchUp()
	}
	return nil
}

// countPutOff returns how many calls are put off.
func (l *lane) countPutOff() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.putOff)
}

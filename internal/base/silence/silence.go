// Package silence ends work that gets nowhere, however long work that progresses may take.
package silence

import (
	"context"
	"sync"
	"time"
)

// RequestLimit is how long whatever answers requests waits for a bucket that sends nothing. It is short, since web servers
// and their clients give up soon after.
const RequestLimit = 10 * time.Second

// A Timer is a context whose deadline stands still while bytes move; see [Moved]. Its error is
// context.DeadlineExceeded, or its parent's. All methods may be called concurrently.
type Timer struct {
	context.Context //nolint:containedctx // it is a context

	limit   time.Duration
	grace   func() time.Duration // nil unless the timer is one of ForRequest
	outer   *Timer
	done    chan struct{}
	release func() bool

	mu       sync.Mutex
	timer    *time.Timer
	deadline time.Time
	credited time.Time // until when the deadline has stood still
	paused   bool
	hasMoved bool
	err      error
}

type timerKey struct{}

// WithLimit returns a context that ends once limit has passed in which nothing moved. The
// caller calls Stop.
func WithLimit(parent context.Context, limit time.Duration) *Timer {
	return newTimer(parent, limit, nil)
}

func newTimer(parent context.Context, limit time.Duration, grace func() time.Duration) *Timer {
	t := &Timer{Context: parent, limit: limit, grace: grace, done: make(chan struct{})}
	t.outer, _ = parent.Value(timerKey{}).(*Timer)
	t.mu.Lock()
	t.credited = now()
	t.deadline = t.credited.Add(limit)
	t.timer = time.AfterFunc(limit, t.look)
	t.release = context.AfterFunc(parent, func() { t.end(parent.Err()) })
	t.mu.Unlock()
	if err := parent.Err(); err != nil {
		t.end(err) // at once, so that no request begins
	}
	return t
}

// Moved says that a transfer under ctx has advanced since a time, which therefore does not count.
// It does not start the limit anew: attempts that keep failing use it up between them.
func Moved(ctx context.Context, since time.Time) {
	t, _ := ctx.Value(timerKey{}).(*Timer)
	for ; t != nil; t = t.outer {
		t.mu.Lock()
		t.hasMoved = true
		from, to := t.credited, now()
		if since.After(from) {
			from = since
		}
		t.deadline, t.credited = t.deadline.Add(to.Sub(from)), to
		t.mu.Unlock()
	}
}

// HasMoved reports whether [Moved] was ever called for t.
func (t *Timer) HasMoved() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hasMoved
}

// Reset starts the limit anew, after a step that will not be repeated. It ends a pause.
func (t *Timer) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.credited = now()
	t.deadline = t.credited.Add(t.limit)
	t.paused = false
}

// Pause keeps the limit from passing until the next Reset, while the work waits for its own side.
func (t *Timer) Pause() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.paused = true
}

// WithoutLimit returns the parent context, whose transfers now also count for t. The work under that context goes on
// when t expires.
func (t *Timer) WithoutLimit() context.Context { return unlimited{t.Context, t} }

type unlimited struct {
	context.Context //nolint:containedctx // it is a context

	timer *Timer
}

// Value implements context.Context.
func (u unlimited) Value(key any) any { return u.timer.Value(key) }

// Stop ends the context.
func (t *Timer) Stop() { t.end(context.Canceled) }

// Done implements context.Context.
func (t *Timer) Done() <-chan struct{} { return t.done }

// Err implements context.Context.
func (t *Timer) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Value implements context.Context.
func (t *Timer) Value(key any) any {
	if key == (timerKey{}) {
		return t
	}
	return t.Context.Value(key)
}

func (t *Timer) look() {
	t.mu.Lock()
	left := t.deadline.Sub(now())
	if t.paused {
		left = t.limit
	}
	if left <= 0 && t.grace != nil {
		left += t.grace()
	}
	if left > 0 && t.err == nil {
		t.timer.Reset(left)
	}
	t.mu.Unlock()
	if left <= 0 {
		t.end(context.DeadlineExceeded)
	}
}

func (t *Timer) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = err
		t.timer.Stop()
		t.release()
		close(t.done)
	}
}

func now() time.Time { return time.Now() } //nolint:forbidigo // how long it takes, whatever the time is

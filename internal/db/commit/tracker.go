package commit

import (
	"context"
	"sync"
)

// Tracker remembers the newest commit that was made with a context. It is safe for concurrent use.
type Tracker struct {
	outer *Tracker // the tracker that the context had before, or nil

	mu   sync.Mutex
	last int64
}

type trackerKey struct{}

// Track returns a context whose commits are told to a new tracker, and still to the trackers that ctx has.
func Track(ctx context.Context) (context.Context, *Tracker) {
	t := &Tracker{outer: TrackerOf(ctx)}
	return WithTracker(ctx, t), t
}

// WithTracker returns a context whose commits are told to t in place of the trackers of ctx. With nil they are told to
// nobody, which suits a commit that only labels the caller's write.
func WithTracker(ctx context.Context, t *Tracker) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// TrackerOf returns the tracker of a context, or nil.
func TrackerOf(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}

// TellTrackers records a commit in the trackers of a context. A revision of zero stands for no commit.
func TellTrackers(ctx context.Context, revision int64) {
	for t := TrackerOf(ctx); t != nil; t = t.outer {
		t.mu.Lock()
		t.last = max(t.last, revision)
		t.mu.Unlock()
	}
}

// Last returns the revision of the newest commit, or zero.
func (t *Tracker) Last() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

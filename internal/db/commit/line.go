package commit

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
)

// The line lets one writer read, decide and commit while all others wait.
//
// The problem: a transaction that only checks its reads at the commit can lose against a steady writer
// for ever. And a guest that plans a commit needs tables that stand still.
//
// Invariants:
//
//   - While a turn lasts, only its own commit and local writes enter the queue.
//   - A turn begins only when the writes that were admitted before it have finished.
//   - Safety does not rest on the line. A commit checks what it depends on, in its turn or not.
//
// Steps:
//
//  1. A write passes at once if no turn is under way or awaited. Otherwise it joins the line, as every turn does.
//  2. The line is served in order. Neighboring writes are admitted together, and so share a flush.
//  3. A turn with a patience ends once somebody has waited for it that long. Writes also overtake
//     such turns, so they never wait for two in a row.
//  4. A turn without one is exclusive: it lasts until its owner ends it. Whoever has waited for it for
//     MaxWait gives up, except a transaction that waits for a turn and has a deadline.
//  5. Just before a waiter gives up, two kinds of turn yield to it: that of a retry, and one whose owner
//     has been idle for MaxIdle. A canceled waiter fails, but still ends such an idle turn, so that later writes pass.

const (
	// Patience is how long others wait for an automatic turn: that of a retry, or of a guest's plan.
	Patience = 2 * time.Second
	// MaxWait is how long a write waits for one exclusive turn.
	MaxWait = 30 * time.Second
	// MaxIdle is after how long without [Activity] a turn counts as abandoned.
	MaxIdle = 20 * time.Second
	// A waiter keeps a quarter of its time for its own commit, and at most this.
	maxMargin = time.Second
)

// line admits writes and turns to a queue. Its methods may be called concurrently.
type line struct {
	stop <-chan struct{} // the queue's

	mu      sync.Mutex
	waiting []*waiter     // in the order of arrival
	writes  int           // admitted, and not finished
	turn    *Turn         // the one under way, or nil
	begun   chan struct{} // closed when the next turn begins
	last    TurnID        // of the latest turn
}

// waiter is a write or a turn in the line.
type waiter struct {
	turn     *Turn // nil for a write
	arrived  time.Time
	admitted chan struct{}
}

// present returns the turn that is under way, or nil, and a channel that is closed when the next begins.
func (l *line) present() (*Turn, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.turn, l.begun
}

// enterIn admits the commit of a turn, if that is under way. The caller then calls leave.
func (l *line) enterIn(t *Turn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turn != t {
		return false
	}
	l.writes++
	return true
}

// enter waits until a write is admitted. The caller then calls leave.
func (l *line) enter(ctx context.Context) error {
	l.mu.Lock()
	if l.turn == nil && len(l.waiting) == 0 {
		l.writes++
		l.mu.Unlock()
		return nil
	}
	w := l.join(nil)
	l.mu.Unlock()
	return l.await(ctx, w)
}

func (l *line) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes--
	l.admit(false)
}

// join adds a turn, or a write for nil, to the end of the line. l.mu is held.
func (l *line) join(t *Turn) *waiter {
	w := &waiter{t, now(), make(chan struct{})}
	l.waiting = append(l.waiting, w)
	l.admit(false)
	return w
}

// admit serves those that can go on now. After a turn, writes overtake the turns that have a patience. l.mu is held.
func (l *line) admit(afterTurn bool) {
	if l.turn != nil {
		return
	}
	blocked := false
	l.waiting = slices.DeleteFunc(l.waiting, func(w *waiter) bool {
		if w.turn != nil || blocked {
			blocked = blocked || !afterTurn || w.turn.isExclusive()
			return false
		}
		l.writes++
		close(w.admitted)
		return true
	})
	if l.writes > 0 || len(l.waiting) == 0 {
		return
	}
	l.begin(l.waiting[0].turn, l.last.Next())
	close(l.waiting[0].admitted)
	l.waiting = slices.Delete(l.waiting, 0, 1)
}

// begin makes a turn the present one. l.mu is held.
func (l *line) begin(t *Turn, id TurnID) {
	t.id = id
	t.Activity.Touch()
	l.turn, l.last = t, id
	close(l.begun)
	l.begun = make(chan struct{})
}

// await returns nil once a waiter is admitted. After an error it has left the line.
func (l *line) await(ctx context.Context, w *waiter) error {
	for {
		present, next := l.present()
		var expired, urgent <-chan time.Time
		if present != nil && present != w.turn {
			expired, urgent = w.timers(ctx, present)
		}
		for same := true; same; {
			select {
			case <-w.admitted:
				return nil
			case <-next:
				same = false
			case <-urgent:
				present.yield()
			case <-expired:
				if !present.isExclusive() || mayTakeAway(ctx, present) {
					present.End()
				}
				if !present.IsOver() {
					return l.quit(w, errKeptWaiting())
				}
			case <-ctx.Done():
				err := l.quit(w, errWaiting(ctx))
				if mayTakeAway(ctx, present) {
					present.End()
				}
				return err
			case <-l.stop:
				return l.quit(w, ErrClosed)
			}
		}
	}
}

// timers say when a waiter has waited long enough for a turn, and when its deadline is near. Nil means never.
func (w *waiter) timers(ctx context.Context, present *Turn) (expired, urgent <-chan time.Time) {
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && !IsUnattended(ctx) {
		margin := min(deadline.Sub(w.arrived)/4, maxMargin)
		urgent = time.After(time.Until(deadline) - margin)
	}
	isTransaction := w.turn != nil && !w.turn.options.Plan
	switch {
	case !present.isExclusive():
		expired = time.After(present.options.Patience)
	case !isTransaction || !hasDeadline:
		expired = time.After(MaxWait)
	}
	return expired, urgent
}

// mayTakeAway reports whether a waiter that gives up ends a turn, which may be nil.
func mayTakeAway(ctx context.Context, t *Turn) bool {
	return t != nil && t.isAbandoned() && !IsUnattended(ctx)
}

// quit takes a waiter from the line, and returns why. It returns nil if the waiter has just been admitted.
// To a [*status.Error] it adds whose turn it is.
func (l *line) quit(w *waiter, why error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, w)
	if i < 0 {
		return nil
	}
	explained, ok := errors.AsType[*status.Error](why)
	if ok && l.turn != nil {
		explained.Message += " (" + l.turn.describe() + ")"
	}
	l.waiting = slices.Delete(l.waiting, i, i+1)
	l.admit(false)
	return why
}

func errWaiting(ctx context.Context) error {
	return &status.Error{Status: status.Canceled, Message: "it was waiting for another transaction to end", Err: ctx.Err()}
}

func errKeptWaiting() error {
	return &status.Error{
		Status: status.Conflict, Code: status.CodeWritesHeld,
		Message: "an exclusive transaction has kept this write waiting for 30 seconds",
	}
}

type unattendedKey struct{}

// Unattended returns a context for writes whose failure no caller sees. No turn yields to them.
func Unattended(ctx context.Context) context.Context {
	return context.WithValue(ctx, unattendedKey{}, true)
}

// IsUnattended reports whether a context comes from [Unattended].
func IsUnattended(ctx context.Context) bool { return ctx.Value(unattendedKey{}) != nil }

type ownerKey struct{}

// WithOwner returns a context for a caller that can tell when it has an exclusive turn itself. owns is called
// on the goroutine of each write.
func WithOwner(ctx context.Context, owns func() bool) context.Context {
	return context.WithValue(ctx, ownerKey{}, owns)
}

// CheckOwner refuses a write that would wait for its own caller; see [WithOwner].
func CheckOwner(ctx context.Context) error {
	owns, known := ctx.Value(ownerKey{}).(func() bool)
	if known && owns() {
		return &status.Error{Status: status.InvalidArgument, Message: "this thread has an exclusive transaction, for which the write would wait; make it in that transaction, or after it"}
	}
	return nil
}

package commit

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
)

// The line is a waiting line in front of the queue. It grants turns: a turn lets one writer read, decide and commit
// while all other writers wait.
//
// The problem: a transaction that checks its reads only at commit time can lose against a steady writer forever.
// Also, a guest that plans a commit needs tables that do not change meanwhile.
//
// Invariants:
//
//   - During a turn, only the turn's own commit and local writes enter the queue.
//   - A turn begins only when the writes that were admitted before it have finished.
//   - Correctness does not depend on the line. Every commit checks what it depends on, with or without a turn.
//
// Steps:
//
//  1. A write passes at once if no turn is active or waiting. Otherwise the write joins the line, as every turn
//     does.
//  2. The line is served in order. Adjacent writes are admitted together, and so share a flush.
//  3. A turn with a RevokeAfter ends once a waiter has waited that long for it. Writes also overtake such turns, so a
//     write never waits for two of them in a row.
//  4. A turn without a RevokeAfter is exclusive: it lasts until its owner ends it. A waiter gives up after waiting
//     MaxWait for an exclusive turn, unless the waiter is a transaction that wants a turn and has a deadline.
//  5. Just before a waiter gives up, two kinds of turn are ended in its favor: the turn of a retried transaction,
//     and a turn whose owner has been idle for MaxIdle. A canceled waiter fails, but still ends an idle turn, so
//     that later writes can pass.
//  6. A write is overdue once it has waited MaxWait in all, or has waited for a turn that was abandoned. It then moves
//     to the front of the line. So silent turns do not add up.
//
// A waiter sleeps until it is admitted or its own timer fires, so a turn costs the same among any number of waiters.

const (
	// AutomaticTurnTimeout is how long other writers wait for a turn that was taken automatically, for a retried
	// transaction or for a guest's plan.
	AutomaticTurnTimeout = 2 * time.Second
	// MaxWait is how long a write waits for one exclusive turn.
	MaxWait = 30 * time.Second
	// MaxIdle is how long a turn may have no [Activity] before it counts as abandoned.
	MaxIdle = 20 * time.Second
	// A waiter with a deadline reserves a quarter of its time for its own commit, but at most maxDeadlineMargin.
	maxDeadlineMargin = time.Second
)

// waitingLine is the waiting line in front of a Queue. It admits writes and grants turns, in order. Its methods may be
// called concurrently.
type waitingLine struct {
	stop <-chan struct{} // closed when the queue is closed

	mu           sync.Mutex
	waiting      []*waiter     // in the order of arrival
	activeWrites int           // the number of admitted writes that have not finished
	turn         *Turn         // the active turn, or nil
	turnBegan    time.Time     // when the active turn began
	turnBegun    chan struct{} // closed when the next turn begins
	revocation   *time.Timer   // ends the active turn after its RevokeAfter; nil while nobody waits for such a turn
	lastTurnID   TurnID        // the id of the most recent turn
}

// waiter is a write or a turn request that waits in the line.
type waiter struct {
	turn      *Turn // nil for a write
	arrived   time.Time
	admitted  chan struct{}
	isOverdue bool // see step 6; line.mu guards it
}

// isWrite reports whether the waiter is a single write, and not a transaction. A guest may need a turn for a write.
func (w *waiter) isWrite() bool { return w.turn == nil || w.turn.options.IsForGuestPlan }

// activeTurn returns the active turn, or nil, and a channel that is closed when the next turn begins.
func (l *waitingLine) activeTurn() (*Turn, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.turn, l.turnBegun
}

// admitCommitOfTurn admits the commit of turn t, and reports false if t has already ended. After true, the caller must
// call leave.
func (l *waitingLine) admitCommitOfTurn(t *Turn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turn != t {
		return false
	}
	l.activeWrites++
	return true
}

// enter waits until a write is admitted to the queue. If it returns nil, the caller must call leave.
func (l *waitingLine) enter(ctx context.Context) error {
	l.mu.Lock()
	if l.turn == nil && len(l.waiting) == 0 {
		l.activeWrites++
		l.mu.Unlock()
		return nil
	}
	w := l.join(nil)
	l.mu.Unlock()
	return l.await(ctx, w)
}

// hasOneWrite reports whether the caller's write is the only admitted one.
func (l *waitingLine) hasOneWrite() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.activeWrites == 1
}

// leave records that an admitted write has finished, which may let a waiting turn begin.
func (l *waitingLine) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.activeWrites--
	l.admit(false)
}

// join adds a waiter to the end of the line: a request for the turn t, or a write if t is nil. l.mu is held.
func (l *waitingLine) join(t *Turn) *waiter {
	w := &waiter{turn: t, arrived: now(), admitted: make(chan struct{})}
	l.waiting = append(l.waiting, w)
	l.admit(false)
	return w
}

// admit admits the waiters that can proceed now. If afterTurn is set, a turn has just ended, and waiting writes
// overtake the waiting turns that are not exclusive. l.mu is held.
func (l *waitingLine) admit(afterTurn bool) {
	defer l.scheduleRevocation()
	if l.turn != nil {
		return
	}
	blocked := false
	l.waiting = slices.DeleteFunc(l.waiting, func(w *waiter) bool {
		if w.turn != nil || blocked {
			blocked = blocked || !afterTurn || w.turn.isExclusive()
			return false
		}
		l.activeWrites++
		close(w.admitted)
		return true
	})
	if l.activeWrites > 0 || len(l.waiting) == 0 {
		return
	}
	l.beginTurn(l.waiting[0].turn, l.lastTurnID.Next())
	close(l.waiting[0].admitted)
	l.waiting = slices.Delete(l.waiting, 0, 1)
}

// scheduleRevocation keeps the timer of step 3 running for as long as somebody waits for a turn that is not exclusive.
// l.mu is held.
func (l *waitingLine) scheduleRevocation() {
	switch {
	case l.turn == nil || l.turn.isExclusive() || len(l.waiting) == 0:
		l.stopRevocation()
	case l.revocation == nil:
		l.revocation = time.AfterFunc(l.turn.options.RevokeAfter, l.turn.End)
	}
}

// stopRevocation stops the timer of step 3. l.mu is held.
func (l *waitingLine) stopRevocation() {
	if l.revocation != nil {
		l.revocation.Stop()
		l.revocation = nil
	}
}

// beginTurn makes t the active turn, with the given id. l.mu is held.
func (l *waitingLine) beginTurn(t *Turn, id TurnID) {
	t.id = id
	t.Activity.Touch()
	l.turn, l.lastTurnID, l.turnBegan = t, id, now()
	close(l.turnBegun)
	l.turnBegun = make(chan struct{})
}

// await blocks until w is admitted, and then returns nil. If it returns an error, w has left the line.
func (l *waitingLine) await(ctx context.Context, w *waiter) error {
	select {
	case <-w.admitted:
		return nil
	default:
	}
	expired, urgent := w.timers(ctx)
	var nextTurn <-chan struct{} // nil until the waiter's deadline is near
	for {
		select {
		case <-w.admitted:
			return nil
		case <-urgent:
			nextTurn = l.endRevocableTurn(w)
		case <-nextTurn:
			nextTurn = l.endRevocableTurn(w)
		case <-expired:
			remaining := l.checkLongWait(ctx, w)
			if remaining <= 0 {
				return l.removeWaiter(w, errWaitTimedOut())
			}
			expired = time.After(remaining)
		case <-ctx.Done():
			active, _ := l.activeTurn()
			err := l.removeWaiter(w, errCanceledWhileWaiting(ctx))
			if mayRevoke(ctx, active) {
				active.End()
			}
			return err
		case <-l.stop:
			return l.removeWaiter(w, ErrClosed)
		}
	}
}

// timers returns two timers for a new waiter. expired fires when the waiter has waited MaxWait. urgent fires when the
// waiter's deadline is near. A nil channel never fires.
func (w *waiter) timers(ctx context.Context) (expired, urgent <-chan time.Time) {
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && !IsBackgroundWrite(ctx) {
		margin := min(deadline.Sub(w.arrived)/4, maxDeadlineMargin)
		urgent = time.After(time.Until(deadline) - margin)
	}
	if w.isWrite() || !hasDeadline {
		expired = time.After(MaxWait)
	}
	return expired, urgent
}

// endRevocableTurn ends the active turn in favor of w, whose deadline is near, if that turn may be ended. It returns a
// channel that is closed when the next turn begins.
func (l *waitingLine) endRevocableTurn(w *waiter) <-chan struct{} {
	active, next := l.activeTurn()
	if active != nil && active != w.turn {
		active.endIfRevocable()
	}
	return next
}

// checkLongWait applies steps 4 to 6 to a waiter that has waited at least MaxWait. It returns the time until the next
// check, which is not positive if the waiter must give up.
func (l *waitingLine) checkLongWait(ctx context.Context, w *waiter) time.Duration {
	l.mu.Lock()
	if w.isWrite() && !w.isOverdue {
		l.promote(func(other *waiter) bool { return !other.arrived.After(w.arrived) })
		l.admit(false)
	}
	active, remaining := l.turn, MaxWait-now().Sub(l.turnBegan)
	l.mu.Unlock()
	if active == nil || active == w.turn || !active.isExclusive() {
		return MaxWait
	}
	if remaining <= 0 && mayRevoke(ctx, active) {
		active.End()
	}
	if active.HasEnded() {
		return MaxWait
	}
	return remaining
}

// promote marks waiting writes as overdue if isOverdue says so, and moves them before all waiters that are not. l.mu is
// held.
func (l *waitingLine) promote(isOverdue func(*waiter) bool) {
	var overdue, others []*waiter
	for _, w := range l.waiting {
		w.isOverdue = w.isOverdue || w.isWrite() && isOverdue(w)
		if w.isOverdue {
			overdue = append(overdue, w)
		} else {
			others = append(others, w)
		}
	}
	l.waiting = slices.Concat(overdue, others)
}

// mayRevoke reports whether a waiter that is about to give up may end the turn t, because t is abandoned. t may be
// nil.
func mayRevoke(ctx context.Context, t *Turn) bool {
	return t != nil && t.isAbandoned() && !IsBackgroundWrite(ctx)
}

// removeWaiter removes w from the line, and returns why. It returns nil instead if w has just been admitted. If why is
// a [*status.Error], removeWaiter adds the owner of the active turn to its message.
func (l *waitingLine) removeWaiter(w *waiter, why error) error {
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

func errCanceledWhileWaiting(ctx context.Context) error {
	return &status.Error{Status: status.Canceled, Message: "it was waiting for another transaction to end", Err: ctx.Err()}
}

func errWaitTimedOut() error {
	return &status.Error{
		Status: status.Conflict, Code: status.CodeWritesHeld,
		Message: "an exclusive transaction has kept this write waiting for 30 seconds",
	}
}

type backgroundWriteKey struct{}

// WithBackgroundWrite returns a context for background writes, whose failure no caller sees. No turn is ended early in
// favor of such a write that is about to give up.
func WithBackgroundWrite(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundWriteKey{}, true)
}

// IsBackgroundWrite reports whether a context comes from [WithBackgroundWrite].
func IsBackgroundWrite(ctx context.Context) bool { return ctx.Value(backgroundWriteKey{}) != nil }

type turnOwnerKey struct{}

// WithTurnOwnerCheck returns a context that lets [CheckSelfDeadlock] detect a self-deadlock. owns must report whether
// the calling thread holds an exclusive turn. It is called on the goroutine of each write.
func WithTurnOwnerCheck(ctx context.Context, owns func() bool) context.Context {
	return context.WithValue(ctx, turnOwnerKey{}, owns)
}

// CheckSelfDeadlock returns an error if the caller holds an exclusive turn, for which its own write would wait; see
// [WithTurnOwnerCheck].
func CheckSelfDeadlock(ctx context.Context) error {
	owns, known := ctx.Value(turnOwnerKey{}).(func() bool)
	if known && owns() {
		return &status.Error{Status: status.InvalidArgument, Message: "this thread has an exclusive transaction, for which the write would wait; make it in that transaction, or after it"}
	}
	return nil
}

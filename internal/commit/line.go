package commit

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/status"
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
//     MaxWait gives up, unless that is a turn with a deadline.

const (
	// Patience is how long others wait for a turn that no caller has asked for.
	Patience = 2 * time.Second
	// MaxWait is how long a write waits for one exclusive turn.
	MaxWait = 30 * time.Second
)

// line admits writes and turns to a queue. Its methods may be called concurrently.
type line struct {
	stop <-chan struct{} // the queue's

	mu      sync.Mutex
	waiting []*waiter     // in the order of arrival
	writes  int           // admitted, and not finished
	turn    *Turn         // the one under way, or nil
	begun   chan struct{} // closed when the next turn begins
}

// waiter is a write or a turn in the line.
type waiter struct {
	turn     *Turn // nil for a write
	admitted chan struct{}
}

// Turn is the right to make the next commit. Its methods may be called concurrently.
type Turn struct {
	queue    *Queue
	patience time.Duration // zero if it is exclusive
}

type turnKey struct{}

// TakeTurn waits until all earlier writes and turns have finished, or ctx ends. The turn lasts until its
// commit or End. If patience is not zero, it also ends when somebody has waited for it that long.
func (q *Queue) TakeTurn(ctx context.Context, patience time.Duration) (*Turn, error) {
	t := &Turn{q, patience}
	q.line.mu.Lock()
	w := q.line.join(t)
	q.line.mu.Unlock()
	if err := q.line.await(ctx, w); err != nil {
		return nil, err
	}
	return t, nil
}

// Within returns a context whose next write is the turn's commit. If the turn is over by then, that write
// waits like any other.
func (t *Turn) Within(ctx context.Context) context.Context {
	return context.WithValue(ctx, turnKey{}, t)
}

// End lets the next in line go on. It may be called again.
func (t *Turn) End() {
	l := &t.queue.line
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turn == t {
		l.turn = nil
		t.queue.release()
		l.admit(true)
	}
}

// Commit is [Queue.Commit] for the turn's write. It ends the turn, and returns ErrLate if that was over already.
func (t *Turn) Commit(ctx context.Context, w Write) (int64, error) {
	q := t.queue
	if !q.line.enterIn(t) {
		return 0, ErrLate
	}
	defer q.line.leave()
	defer t.End()
	return q.commitAdmitted(ctx, w)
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
	w := &waiter{t, make(chan struct{})}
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
			blocked = blocked || !afterTurn || w.turn.patience == 0
			return false
		}
		l.writes++
		close(w.admitted)
		return true
	})
	if l.writes > 0 || len(l.waiting) == 0 {
		return
	}
	l.turn = l.waiting[0].turn
	close(l.waiting[0].admitted)
	l.waiting = slices.Delete(l.waiting, 0, 1)
	close(l.begun)
	l.begun = make(chan struct{})
}

// await returns nil once a waiter is admitted. After an error it has left the line.
func (l *line) await(ctx context.Context, w *waiter) error {
	_, hasDeadline := ctx.Deadline()
	outwaits := w.turn != nil && hasDeadline
	for {
		l.mu.Lock()
		present, next := l.turn, l.begun
		l.mu.Unlock()
		var expired <-chan time.Time
		if present != nil && (present.patience > 0 || !outwaits) {
			expired = time.After(cmp.Or(present.patience, MaxWait))
		}
		select {
		case <-w.admitted:
			return nil
		case <-next:
		case <-expired:
			if present.patience == 0 {
				return l.quit(w, errKeptWaiting())
			}
			present.End()
		case <-ctx.Done():
			return l.quit(w, errWaiting(ctx))
		case <-l.stop:
			return l.quit(w, ErrClosed)
		}
	}
}

// quit takes a waiter from the line, and returns why. It returns nil if the waiter has just been admitted.
func (l *line) quit(w *waiter, why error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, w)
	if i < 0 {
		return nil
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
		Message: "an exclusive transaction has kept this write waiting for 30 seconds; " +
			"if that is the caller's own, make the write in it, or after it",
	}
}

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

package commit

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// TurnID names a turn in all processes of a file. It is the time at which the turn began, in microseconds
// since 1970, so a later turn has a greater one.
type TurnID uint64

// Next returns the id for a turn that begins now, after the one with this id.
func (id TurnID) Next() TurnID { return max(id+1, TurnID(now().UnixMicro())) }

func now() time.Time { return time.Now() } //nolint:forbidigo // waits take real time, whatever the commits' clock says

// TurnOptions say what a turn is for.
type TurnOptions struct {
	// Patience is how long others wait for it. Zero makes it exclusive.
	Patience time.Duration
	// Plan says that it is for a guest's plan, and not for a caller's transaction. A plan cannot commit without its turn.
	Plan bool
	// Process is the owner's, or zero if that is unknown.
	Process int
}

// Turn is the right to make the next commit. Its methods may be called concurrently.
type Turn struct {
	// Activity is the owner's.
	Activity Activity

	queue   *Queue
	options TurnOptions // the line's lock guards Process
	id      TurnID
	arrived time.Time // when it was asked for
}

// TakeTurn waits until all earlier writes and turns have finished, or ctx ends. The turn lasts until its
// commit or End, or until the line takes it away.
func (q *Queue) TakeTurn(ctx context.Context, options TurnOptions) (*Turn, error) {
	t := &Turn{queue: q, options: options, arrived: now()}
	q.line.mu.Lock()
	w := q.line.join(t)
	q.line.mu.Unlock()
	if err := q.line.await(ctx, w); err != nil {
		return nil, err
	}
	return t, nil
}

// InheritTurn continues an exclusive turn that the file's previous holder gave. Call it before the first write.
func (q *Queue) InheritTurn(id TurnID) *Turn {
	t := &Turn{queue: q, arrived: now()}
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	q.line.begin(t, id)
	return t
}

// FindTurn returns the turn with an id, or nil unless that is under way.
func (q *Queue) FindTurn(id TurnID) *Turn {
	t, _ := q.line.present()
	if t == nil || t.id != id {
		return nil
	}
	return t
}

// Hurry says that a waiting write is about to give up, at a deadline that its context does not have.
func (q *Queue) Hurry() {
	t, _ := q.line.present()
	if t != nil {
		t.yield()
	}
}

type turnKey struct{}

// WithTurn returns a context whose next write is a turn's commit. If the turn is over by then, that write
// waits like any other.
func WithTurn(ctx context.Context, id TurnID) context.Context {
	return context.WithValue(ctx, turnKey{}, id)
}

// TurnOf returns what WithTurn has given a context, or zero.
func TurnOf(ctx context.Context) TurnID {
	id, _ := ctx.Value(turnKey{}).(TurnID)
	return id
}

// ID returns the turn's id.
func (t *Turn) ID() TurnID { return t.id }

// IsOver reports whether the turn has ended.
func (t *Turn) IsOver() bool { return t.queue.FindTurn(t.id) == nil }

// SetProcess names the owner of an inherited turn.
func (t *Turn) SetProcess(process int) {
	t.queue.line.mu.Lock()
	defer t.queue.line.mu.Unlock()
	t.options.Process = process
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

func (t *Turn) isExclusive() bool { return t.options.Patience == 0 }

func (t *Turn) isAbandoned() bool { return t.Activity.Idle() >= max(MaxIdle, t.options.Patience) }

// yield ends a retry's turn, or an abandoned one. No write should fail for those.
func (t *Turn) yield() {
	isRetry := !t.isExclusive() && !t.options.Plan
	if isRetry || t.isAbandoned() {
		t.End()
	}
}

// describe names the owner for an error. The line's lock is held.
func (t *Turn) describe() string {
	owner := "another process"
	if t.options.Process != 0 {
		owner = fmt.Sprintf("process %d", t.options.Process)
	}
	age := max(0, now().Sub(time.UnixMicro(int64(t.id))))
	return fmt.Sprintf("%s has had its turn for %.1f seconds", owner, age.Seconds())
}

// Activity records when the owner of a turn has last used it. Its methods may be called concurrently.
// A nil one records nothing.
type Activity struct {
	mu    sync.Mutex
	last  time.Time
	calls int // under way
}

// Touch records a short call, or some bytes that have moved.
func (a *Activity) Touch() { a.record(0, 0) }

// Begin records a call that lasts until End.
func (a *Activity) Begin() { a.record(1, 0) }

// End records the end of such a call.
func (a *Activity) End() { a.record(-1, 0) }

// SetIdle records what Idle has returned in another process.
func (a *Activity) SetIdle(idle time.Duration) { a.record(0, idle) }

func (a *Activity) record(calls int, ago time.Duration) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls += calls
	a.last = now().Add(-ago)
}

// Idle returns for how long nothing has been recorded, or zero during a call.
func (a *Activity) Idle() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.calls > 0 {
		return 0
	}
	return now().Sub(a.last)
}

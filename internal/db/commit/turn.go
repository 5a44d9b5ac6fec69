package commit

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// TurnID identifies a turn across all processes that use a file. It is the time at which the turn began, in
// microseconds since 1970, so a later turn has a greater id.
type TurnID uint64

// Next returns the id for a turn that begins now. The result is always greater than id.
func (id TurnID) Next() TurnID { return max(id+1, TurnID(now().UnixMicro())) }

func now() time.Time { return time.Now() } //nolint:forbidigo // waits take real time, whatever the commits' clock says

// TurnOptions configures a turn, the write lock that a transaction holds.
type TurnOptions struct {
	// RevokeAfter is how long other writers wait before they end the turn. Zero makes the turn exclusive.
	RevokeAfter time.Duration
	// IsForGuestPlan is true if the turn is for a guest's plan, and not for a caller's transaction. A guest's plan
	// cannot commit once its turn has ended.
	IsForGuestPlan bool
	// IsForUpkeep is true if the turn only keeps writes out during upkeep, which is expected to take long.
	IsForUpkeep bool
	// OwnerPID is the process id of the turn's owner, or zero if it is unknown.
	OwnerPID int

	isForOneWrite bool // the turn belongs to no transaction; see Queue.AdmitIfFree
}

// Turn is a write lock: the right to make the next commit. Its methods may be called concurrently.
type Turn struct {
	// Activity records when the turn's owner last used the turn.
	Activity Activity

	queue   *Queue
	options TurnOptions // line.mu guards options.OwnerPID
	id      TurnID
	arrived time.Time // when the turn was requested
}

// TakeTurn waits until all earlier writes and turns have finished, or ctx ends, and then begins a turn. The turn
// lasts until its commit, until End is called, or until a waiting writer revokes it.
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

// TakeFreeTurn is TakeTurn for a caller that must not wait, neither now nor in the turn's commit. It returns nil if a
// write or a turn is in progress or waiting, or if commits depend on another process or on a bucket.
func (q *Queue) TakeFreeTurn(options TurnOptions) *Turn {
	l := &q.line
	l.mu.Lock()
	defer l.mu.Unlock()
	return q.takeFreeTurnLocked(options)
}

// takeFreeTurnLocked is TakeFreeTurn. line.mu is held.
func (q *Queue) takeFreeTurnLocked(options TurnOptions) *Turn {
	l := &q.line
	isLineEmpty := l.turn == nil && len(l.waiting) == 0 && l.activeWrites == 0
	if !isLineEmpty || !q.IsIdle() {
		return nil
	}
	t := &Turn{queue: q, options: options, arrived: now()}
	l.beginTurn(t, l.lastTurnID.Next())
	return t
}

// AdmitIfFree admits a write before its content is stored, for a caller that must not wait in the line. It returns
// the context for that write, and a function that the caller must call afterwards. It returns two nils if the write
// would wait; see [Queue.TakeFreeTurn].
//
// The write commits in the turn of ctx, or else in a new turn. If a slow disk makes the write lose that turn, the write
// stays admitted, so no other turn begins before it has finished.
func (q *Queue) AdmitIfFree(ctx context.Context, ownerPID int) (_ context.Context, leave func()) {
	l := &q.line
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.turn
	if t == nil {
		t = q.takeFreeTurnLocked(TurnOptions{RevokeAfter: AutomaticTurnTimeout, OwnerPID: ownerPID, isForOneWrite: true})
	} else if t.id != TurnOf(ctx) || l.activeWrites > 0 || !q.IsIdle() {
		t = nil
	}
	if t == nil {
		return nil, nil
	}
	l.activeWrites++
	return context.WithValue(ctx, admittedKey{}, t), func() {
		t.End()
		l.leave()
	}
}

// admittedKey is the context key for the *Turn in which AdmitIfFree has admitted a write.
type admittedKey struct{}

// InheritTurn continues an exclusive turn that the file's previous holder granted. Call it before the first write.
func (q *Queue) InheritTurn(id TurnID) *Turn {
	t := &Turn{queue: q, arrived: now()}
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	q.line.beginTurn(t, id)
	return t
}

// FindTurn returns the active turn if it has the given id, and nil otherwise.
func (q *Queue) FindTurn(id TurnID) *Turn {
	t, _ := q.line.activeTurn()
	if t == nil || t.id != id {
		return nil
	}
	return t
}

// YieldActiveTurn ends the active turn if it belongs to a retried transaction or is abandoned. Call it when a waiting write
// is about to give up, at a deadline that its context does not carry.
func (q *Queue) YieldActiveTurn() {
	t, _ := q.line.activeTurn()
	if t != nil {
		t.endIfRevocable()
	}
}

type turnKey struct{}

// WithTurn returns a context whose next write is the commit of the turn id. If the turn has ended by then, the
// write waits like any other write.
func WithTurn(ctx context.Context, id TurnID) context.Context {
	return context.WithValue(ctx, turnKey{}, id)
}

// TurnOf returns the turn id that WithTurn stored in ctx, or zero.
func TurnOf(ctx context.Context) TurnID {
	id, _ := ctx.Value(turnKey{}).(TurnID)
	return id
}

// ID returns the turn's id.
func (t *Turn) ID() TurnID { return t.id }

// HasEnded reports whether the turn has ended.
func (t *Turn) HasEnded() bool { return t.queue.FindTurn(t.id) == nil }

// SetOwnerPID sets the process id of the owner of an inherited turn.
func (t *Turn) SetOwnerPID(process int) {
	t.queue.line.mu.Lock()
	defer t.queue.line.mu.Unlock()
	t.options.OwnerPID = process
}

// End ends the turn, and unblocks the next waiters. It may be called more than once.
func (t *Turn) End() {
	l := &t.queue.line
	l.mu.Lock()
	if l.turn != t {
		l.mu.Unlock()
		return
	}
	lasted, owner := now().Sub(l.turnBegan), t.options.OwnerPID
	l.turn = nil
	l.stopRevocation()
	if lasted >= MaxIdle && t.isAbandoned() {
		l.promote(func(*waiter) bool { return true })
	}
	t.queue.releaseReservation()
	l.admit(true)
	l.mu.Unlock()
	isTransaction := !t.options.IsForGuestPlan && !t.options.IsForUpkeep && !t.options.isForOneWrite
	if lasted >= longTurn && t.queue.OnLongTurn != nil && isTransaction {
		t.queue.OnLongTurn(owner, lasted)
	}
}

// longTurn is the duration from which a turn is reported to [Queue.OnLongTurn].
const longTurn = 3 * time.Second

// Commit commits w as the turn's write, like [Queue.Commit], and ends the turn. It returns ErrTurnEnded if the turn had
// already ended.
func (t *Turn) Commit(ctx context.Context, w Write) (int64, error) {
	q := t.queue
	defer q.tellWatchers(ctx, &w)()
	if !q.line.admitCommitOfTurn(t) {
		return 0, ErrTurnEnded
	}
	defer q.line.leave()
	defer t.End()
	return q.commitAdmitted(ctx, w)
}

func (t *Turn) isExclusive() bool { return t.options.RevokeAfter == 0 }

func (t *Turn) isAbandoned() bool { return t.Activity.Idle() >= max(MaxIdle, t.options.RevokeAfter) }

// endIfRevocable ends the turn if it belongs to a retried transaction or is abandoned. No other write should fail
// because of such a turn.
func (t *Turn) endIfRevocable() {
	isRetry := !t.isExclusive() && !t.options.IsForGuestPlan
	if isRetry || t.isAbandoned() {
		t.End()
	}
}

// describe returns the turn's owner and age, for an error message. line.mu is held.
func (t *Turn) describe() string {
	owner := "another process"
	if t.options.OwnerPID != 0 {
		owner = fmt.Sprintf("process %d", t.options.OwnerPID)
	}
	age := max(0, now().Sub(time.UnixMicro(int64(t.id))))
	return fmt.Sprintf("%s has had its turn for %.1f seconds", owner, age.Seconds())
}

// Activity records when the owner of a turn last used the turn. Its methods may be called concurrently. A nil
// *Activity records nothing.
type Activity struct {
	mu          sync.Mutex
	lastActive  time.Time
	activeCalls int // the number of calls in progress
}

// Touch records activity now, such as a short call or the transfer of some bytes.
func (a *Activity) Touch() { a.record(0, 0) }

// Begin records the start of a long call. The owner counts as active until End is called.
func (a *Activity) Begin() { a.record(1, 0) }

// End records the end of a call that Begin recorded.
func (a *Activity) End() { a.record(-1, 0) }

// SetIdle sets the idle time to a value that Idle has returned in another process.
func (a *Activity) SetIdle(idle time.Duration) { a.record(0, idle) }

// record adds calls to the number of calls in progress, and sets the time of the last activity to ago before now.
func (a *Activity) record(calls int, ago time.Duration) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.activeCalls += calls
	a.lastActive = now().Add(-ago)
}

// Idle returns the time since the last recorded activity, or zero while a call is in progress.
func (a *Activity) Idle() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.activeCalls > 0 {
		return 0
	}
	return now().Sub(a.lastActive)
}

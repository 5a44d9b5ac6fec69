package engine

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A guest's exclusive turn outlives the holder that has lent it.
//
// The problem: the line is in the holder's memory, and that process may end at any moment.
//
// Invariant: a guest uses an exclusive turn only if it has pinned the turn's id while the lender still held
// the file. So every later holder finds the pin.
//
// Steps:
//
//  1. The guest gets the turn, pins it, and checks that the lender is still there. Otherwise it asks the next holder.
//  2. It reports regularly for how long its batch has been idle. It unpins the turn when either side has ended that.
//  3. A new holder begins with the latest pinned turn under way. Any earlier one was over before that began.
//  4. The guest resumes its reports there. The turn ends if the pin goes, or if the reports stay away.
//
// This file has the owner's side, and turn.go the holder's.

// A guest that has an exclusive turn sends a heartbeat every alivePeriod. It loses the turn after silenceLimit without one.
const (
	alivePeriod  = time.Second
	silenceLimit = 10 * time.Second
)

// Turn is a transaction's right to make the next commit, in the holder or in a guest. It may be lost at any
// time. The commit then waits like any other write.
type Turn struct {
	// ID is for the commit, which ends the turn; see [commit.WithTurn].
	ID commit.TurnID
	// Activity is where the transaction records its calls.
	Activity *commit.Activity
	// End may be called again, and concurrently.
	End func()
}

// TakeTurn is [commit.Queue.TakeTurn] in whichever process holds the file. It returns nil, and no
// error, if that one gives no turns to batches, as those up to release c762c764 do not.
func (e *Engine) TakeTurn(ctx context.Context, patience time.Duration) (*Turn, error) {
	if err := commit.CheckOwner(ctx); err != nil {
		return nil, err
	}
	if e.guest != nil {
		return e.guest.borrowTurn(ctx, patience)
	}
	e.loans.asked.Add(1)
	t, err := e.ownTurn(ctx, commit.TurnOptions{Patience: patience, Process: os.Getpid()})
	if err != nil {
		return nil, err
	}
	return &Turn{t.ID(), &t.Activity, t.End}, nil
}

// ownTurn takes a turn in this engine's queue.
func (e *Engine) ownTurn(ctx context.Context, options commit.TurnOptions) (*commit.Turn, error) {
	t, err := e.Queue.TakeTurn(ctx, options)
	if err != nil {
		return nil, err
	}
	return t, e.reserve(ctx, t)
}

// reserve calls [commit.Queue.Reserve] for a turn that begins. An error ends the turn.
func (e *Engine) reserve(ctx context.Context, t *commit.Turn) error {
	t.Activity.Begin()
	defer t.Activity.End()
	err := e.Queue.Reserve(ctx, t)
	if err != nil {
		t.End()
	}
	return err
}

// Hurry is [commit.Queue.Hurry] in whichever process holds the file. It does not wait.
func (e *Engine) Hurry() {
	if e.guest != nil {
		e.guest.link.tell(&message{Op: opHurry})
	} else if e.Queue != nil {
		e.Queue.Hurry()
	}
}

func (g *guest) borrowTurn(ctx context.Context, patience time.Duration) (t *Turn, err error) {
	g.numbering.Lock()
	g.lastTurn = g.lastTurn.Next()
	m := &message{Op: opTurn, Patience: patience, NewTurn: g.lastTurn, Process: os.Getpid()}
	g.numbering.Unlock()
	m.Deadline, _ = ctx.Deadline()
	err = g.link.use(ctx, func(to *peer) error {
		if !to.hello.LendsTurns {
			return nil
		}
		call, err := to.call(ctx, m)
		if err != nil {
			return err
		}
		answer, err := receive(ctx, call)
		if err != nil || ctx.Err() != nil { // a canceled call has no turn, whatever its answer
			hangUp(call)
			return cmp.Or(err, ctx.Err())
		}
		t = &Turn{ID: cmp.Or(answer.InTurn, m.NewTurn), End: sync.OnceFunc(func() { hangUp(call) })}
		if patience != 0 {
			return nil
		}
		g.keepTurn(t, call)
		if !to.IsAnnounced(g.engine.Container) {
			t.End()
			t = nil
			return errHolderEnded(holder.ErrEnded)
		}
		return nil
	})
	return t, err
}

func hangUp(call *holder.Call[message]) {
	call.Cancel()
	call.Close()
}

// keepTurn pins an exclusive turn, and reports on it to each holder until it ends. It takes the turn's call over.
func (g *guest) keepTurn(t *Turn, call *holder.Call[message]) {
	unpin := g.engine.Container.Pin(container.PinTurn, int64(t.ID))
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	t.Activity = new(commit.Activity)
	t.Activity.Touch()
	t.End = func() {
		unpin() // first, or the holder would wait for the pin to go
		cancel()
		work.Wait()
	}
	work.Go(func() {
		defer unpin()
		err := t.report(ctx, call)
		if g.link.lost(err) {
			_ = g.link.use(ctx, func(to *peer) error { return t.resume(ctx, to) }) // the turn is over either way
		}
	})
}

// resume is report to a holder that has inherited the turn.
func (t *Turn) resume(ctx context.Context, to *peer) error {
	call, err := to.call(ctx, &message{Op: opResume, InTurn: t.ID, Process: os.Getpid(), Idle: t.Activity.Idle()})
	if err != nil {
		return err
	}
	return t.report(ctx, call)
}

// report tells the holder that this process runs, and then ends the call. It returns nil if the holder has ended the turn.
func (t *Turn) report(ctx context.Context, call *holder.Call[message]) error {
	defer hangUp(call)
	for {
		_, err := receiveWithin(ctx, call, alivePeriod)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		call.Send(&message{Op: opAlive, Idle: t.Activity.Idle()})
	}
}

func receiveWithin(ctx context.Context, call *holder.Call[message], limit time.Duration) (*message, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return call.Receive(ctx)
}

// withDeadline is context.WithDeadline, for which the zero time is none.
func withDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if deadline.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, deadline)
}

// pinPoll is how often a holder looks at the pin of a turn whose owner is not connected.
const pinPoll = 10 * time.Millisecond

// loans is what a holder knows of the turns of batches.
type loans struct {
	asked    atomic.Int64 // counts the turns that batches have asked for
	awaiting sync.Map     // has each *commit.Turn whose owner is not connected
	work     sync.WaitGroup
}

// close ends the waits for owners. Their pins stay for the next holder.
func (l *loans) close() {
	l.awaiting.Clear()
	l.work.Wait()
}

// drain refuses new exclusive turns, and waits at most MaxWait for the present one. Each of them holds
// a read lock on lending, so drain takes the write lock.
func drain(lending *sync.RWMutex) {
	returned := make(chan struct{})
	go func() {
		lending.Lock() // for good
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(commit.MaxWait):
	}
}

// lendToPlan gives a guest a turn, unless its batch has one, and commits what it plans in that.
func (v *visit) lendToPlan(ctx context.Context, call *holder.Call[message], m, answer *message) (err error) {
	e := v.engine
	if m.Forgets {
		if err := e.needSound(ctx); err != nil {
			return err
		}
		if err := e.UpdateNeeds(ctx); err != nil {
			return err
		}
	}
	write := e.Queue.Commit
	if !m.Local {
		t := v.findTurn(m.InTurn)
		if t == nil {
			t, err = v.takeTurn(ctx, m)
			if err != nil {
				return err
			}
			defer t.End()
		}
		write = t.Commit
	}
	used := new(turn) // the content in use, which a forget must keep
	if m.Forgets {
		if err := e.describeUse(ctx, used); err != nil {
			return err
		}
	}
	call.Send(&message{Op: opTurn, Turn: used})
	planned, err := call.Receive(ctx)
	if err != nil || planned.Write == nil {
		return err
	}
	return v.commit(ctx, planned.Write, write, answer)
}

// lendToBatch gives a guest's batch a turn. The batch sends its edits by another call.
func (v *visit) lendToBatch(ctx context.Context, call *holder.Call[message], m *message) error {
	v.engine.loans.asked.Add(1)
	v.retries.stop()
	t, err := v.takeTurn(ctx, m)
	if err != nil {
		return err
	}
	if m.Patience == 0 {
		if !v.lending.TryRLock() { // the guest asks the next holder, once this one has hung up
			t.End()
			<-ctx.Done()
			return ctx.Err()
		}
		defer v.lending.RUnlock()
	}
	v.turns.Store(m.NewTurn, t)
	defer v.turns.Delete(m.NewTurn)
	call.Send(&message{Op: opTurn, InTurn: t.ID()})
	v.engine.followOwner(ctx, call, t, m.Patience == 0)
	return nil
}

// takeTurn waits for the turn that an opTurn asks for.
func (v *visit) takeTurn(ctx context.Context, m *message) (*commit.Turn, error) {
	ctx, cancel := withDeadline(ctx, m.Deadline)
	defer cancel()
	return v.engine.ownTurn(ctx, commit.TurnOptions{Patience: m.Patience, Plan: m.NewTurn == 0, Process: m.Process})
}

// findTurn returns a turn, or nil unless that is under way. It accepts the holder's id, and also the
// number that the guest has given its request in NewTurn.
func (v *visit) findTurn(id commit.TurnID) *commit.Turn {
	stored, _ := v.turns.Load(id)
	numbered, found := stored.(*commit.Turn)
	if found {
		id = numbered.ID()
	}
	return v.engine.Queue.FindTurn(id)
}

// followOwner takes a guest's reports until its turn or its call is over. Only an exclusive turn needs them.
func (e *Engine) followOwner(ctx context.Context, call *holder.Call[message], t *commit.Turn, exclusive bool) {
	// Periods are counted, so that a pause of this process is not taken for the guest's silence.
	for silence := time.Duration(0); silence < silenceLimit && !t.IsOver(); {
		m, err := receiveWithin(ctx, call, alivePeriod)
		switch {
		case err == nil:
			silence = 0
			t.Activity.SetIdle(m.Idle)
		case !errors.Is(err, context.DeadlineExceeded):
			e.awaitOwner(t)
			return
		case exclusive:
			silence += alivePeriod
		}
	}
	t.End()
}

// pinnedTurn returns the latest turn that any process has pinned, or zero.
func (e *Engine) pinnedTurn() (latest commit.TurnID) {
	pins, _ := e.Container.Pins(container.PinTurn) // an error only loses the turn, which is safe: its commit is checked
	for _, pin := range pins {
		latest = max(latest, commit.TurnID(pin.Last))
	}
	return latest
}

// inheritTurn continues the turn that the previous holder has lent, if there is one.
func (e *Engine) inheritTurn() {
	id := e.pinnedTurn()
	if id != 0 {
		e.awaitOwner(e.Queue.InheritTurn(id))
	}
}

// awaitOwner ends a turn whose owner is not connected, unless that keeps its pin and resumes in time. It returns at once.
func (e *Engine) awaitOwner(t *commit.Turn) {
	e.loans.awaiting.Store(t, nil)
	e.loans.work.Go(func() {
		for range silenceLimit / pinPoll {
			_, awaited := e.loans.awaiting.Load(t)
			if !awaited || t.IsOver() || e.pinnedTurn() != t.ID() {
				break
			}
			<-time.After(pinPoll)
		}
		if e.loans.awaiting.CompareAndDelete(t, nil) {
			t.End()
		}
	})
}

// resume gives an inherited turn back to its owner.
func (v *visit) resume(ctx context.Context, call *holder.Call[message], m *message) error {
	e := v.engine
	t := e.Queue.FindTurn(m.InTurn)
	if !e.loans.awaiting.CompareAndDelete(t, nil) {
		return commit.ErrLate
	}
	if v.lending.TryRLock() { // or else the turn goes on to the next holder
		defer v.lending.RUnlock()
	}
	t.SetProcess(m.Process)
	if err := e.reserve(ctx, t); err != nil {
		return err
	}
	t.Activity.SetIdle(m.Idle)
	e.followOwner(ctx, call, t, true)
	return nil
}

// retryRest is for how long a guest gets no unasked turn, after it has left one unused.
const retryRest = 10 * commit.Patience

// oldRetries takes turns on behalf of a guest of release c762c764. That asks for none, and so would lose every
// race against batches that do. After a conflict, its holder waits for a turn before it answers. The guest's next
// write is that turn's commit. It may be used concurrently.
type oldRetries struct {
	mu      sync.Mutex
	turn    *commit.Turn // or nil
	asked   int64        // loans.asked at the guest's last conflict
	resumes time.Time    // the end of a retryRest
	stopped bool
}

// prepare takes a turn for the guest's next try, if other batches have asked for any since its last conflict.
func (r *oldRetries) prepare(ctx context.Context, e *Engine) {
	r.mu.Lock()
	before := r.asked
	r.asked = e.loans.asked.Load()
	needed := r.asked != before && !r.stopped && e.options.Now().After(r.resumes)
	r.mu.Unlock()
	if !needed {
		return
	}
	t, err := e.ownTurn(commit.Unattended(ctx), commit.TurnOptions{Patience: commit.Patience})
	if err != nil {
		return // the guest tries without one
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turn = t
	if r.stopped {
		t.End()
	}
}

// take returns the turn that prepare has taken, or nil.
func (r *oldRetries) take(now time.Time) *commit.Turn {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.turn
	r.turn = nil
	if t != nil && t.IsOver() { // others have waited in vain: the program may not try again at all
		r.resumes = now.Add(retryRest)
	}
	return t
}

// stop is called when the guest has left, or has shown that it asks for its own turns.
func (r *oldRetries) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.turn != nil {
		r.turn.End()
	}
}

package engine

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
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
// This file has the owner's side, and turn_lend.go the holder's.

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

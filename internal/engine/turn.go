package engine

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/holder"
)

// A guest that has an exclusive turn says so often that it runs. It loses the turn after so long a silence.
const (
	alivePeriod  = time.Second
	silenceLimit = 10 * time.Second
)

// Turn is a batch's right to make the next commit, in the holder or in a guest. It may be lost at any
// time, as when the holder is killed. The commit then waits like any other write.
type Turn interface {
	// Within returns the context for the turn's commit, which ends the turn.
	Within(context.Context) context.Context
	// End may be called again, and concurrently.
	End()
}

// TakeTurn is [commit.Queue.TakeTurn] in whichever process holds the file. It returns nil, and no
// error, if that one gives no turns to batches, as those up to release c762c764 do not.
func (e *Engine) TakeTurn(ctx context.Context, patience time.Duration) (Turn, error) {
	if err := commit.CheckOwner(ctx); err != nil {
		return nil, err
	}
	if e.guest != nil {
		return e.guest.borrowTurn(ctx, patience)
	}
	t, err := e.ownTurn(ctx, patience)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// ownTurn takes a turn in this engine's queue.
func (e *Engine) ownTurn(ctx context.Context, patience time.Duration) (*commit.Turn, error) {
	t, err := e.Queue.TakeTurn(ctx, patience)
	if err != nil {
		return nil, err
	}
	if err := e.Queue.Reserve(ctx); err != nil {
		t.End()
		return nil, err
	}
	return t, nil
}

// borrowedTurn is the guest's side of a turn. It lasts as long as its call.
type borrowedTurn struct {
	number uint64
	end    func()
}

type borrowedKey struct{}

func (t *borrowedTurn) Within(ctx context.Context) context.Context {
	return context.WithValue(ctx, borrowedKey{}, t.number)
}

func (t *borrowedTurn) End() { t.end() }

// turnOf returns the number of the turn that a guest's write is made in, or zero.
func turnOf(ctx context.Context) uint64 {
	number, _ := ctx.Value(borrowedKey{}).(uint64)
	return number
}

func (g *guest) borrowTurn(ctx context.Context, patience time.Duration) (t Turn, err error) {
	m := &message{Op: opTurn, Patience: patience, NewTurn: g.turns.Add(1)}
	m.Deadline, _ = ctx.Deadline()
	err = g.link.use(ctx, func(to *peer) error {
		if !to.hello.LendsTurns {
			return nil
		}
		call, err := to.call(ctx, m)
		if err != nil {
			return err
		}
		_, err = receive(ctx, call)
		if err != nil || ctx.Err() != nil { // a canceled call has no turn, whatever its answer
			call.Cancel()
			call.Close()
			return cmp.Or(err, ctx.Err())
		}
		t = &borrowedTurn{m.NewTurn, keepAlive(call)}
		return nil
	})
	return t, err
}

// keepAlive tells the holder that this process runs, until end is called. That ends the call too.
func keepAlive(call *holder.Call[message]) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, alivePeriod) == nil {
			call.Send(&message{Op: opAlive})
		}
	})
	return sync.OnceFunc(func() {
		call.Cancel()
		call.Close()
		cancel()
		work.Wait()
	})
}

// lend gives a guest a turn, and commits what it plans in that. A batch sends its edits by another call.
func (v *visit) lend(ctx context.Context, call *holder.Call[message], m, answer *message) error {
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
		t, err := v.turnFor(ctx, m)
		if err != nil {
			return err
		}
		defer t.End()
		write = t.Commit
		if m.Patience == 0 {
			if !v.loans.out.TryRLock() { // the guest asks the next holder, once this one has hung up
				t.End()
				<-ctx.Done()
				return ctx.Err()
			}
			defer v.loans.out.RUnlock()
		}
		if m.NewTurn != 0 {
			v.turns.Store(m.NewTurn, t)
			defer v.turns.Delete(m.NewTurn)
		}
	}
	used := new(turn)
	if m.Forgets {
		if err := e.describeUse(ctx, used); err != nil {
			return err
		}
	}
	call.Send(&message{Op: opTurn, Turn: used})
	planned, err := awaitPlan(ctx, call, m.Patience == 0)
	if err != nil || planned == nil {
		return err
	}
	return v.commit(ctx, planned, write, answer)
}

// loans lets a guest's exclusive transaction finish before its holder leaves.
type loans struct {
	out sync.RWMutex // shared while an exclusive turn is lent
}

// drain refuses new exclusive turns. It waits for the present one as long as a write would.
func (l *loans) drain() {
	returned := make(chan struct{})
	go func() {
		l.out.Lock() // for good
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(commit.MaxWait):
	}
}

// turnFor waits for the turn that an opTurn asks for, unless its batch has it already.
func (v *visit) turnFor(ctx context.Context, m *message) (*commit.Turn, error) {
	t := v.lentTurn(m.InTurn)
	if t != nil {
		return t, nil
	}
	ctx, cancel := withDeadline(ctx, m.Deadline)
	defer cancel()
	return v.engine.ownTurn(ctx, m.Patience)
}

// lentTurn returns the turn of a number for its one commit, or nil if it is unknown.
func (v *visit) lentTurn(number uint64) *commit.Turn {
	stored, _ := v.turns.LoadAndDelete(number)
	t, _ := stored.(*commit.Turn)
	return t
}

// awaitPlan returns the write that a guest has planned, or nil if it has none. It returns commit.ErrLate
// if the guest of an exclusive turn falls silent.
func awaitPlan(ctx context.Context, call *holder.Call[message], exclusive bool) (*guestWrite, error) {
	// Periods are counted, so that a pause of this process is not taken for the guest's silence.
	for silence := time.Duration(0); silence < silenceLimit; {
		patient, cancel := ctx, func() {}
		if exclusive {
			patient, cancel = context.WithTimeout(ctx, alivePeriod)
		}
		m, err := call.Receive(patient)
		cancel()
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			silence += alivePeriod
		case err != nil:
			return nil, err
		case m.Op != opAlive:
			return m.Write, nil
		default:
			silence = 0
		}
	}
	return nil, commit.ErrLate
}

// withDeadline is context.WithDeadline, for which the zero time is none.
func withDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if deadline.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, deadline)
}

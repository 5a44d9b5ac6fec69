package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/container"
)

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

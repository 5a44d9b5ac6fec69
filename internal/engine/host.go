package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/holder"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/status"
)

// AcceptGuests writes for other processes until the server is shut down, which must be before
// the engine is closed. explain gives an error its status.
func (e *Engine) AcceptGuests(explain func(error) error) (*holder.Server, error) {
	return holder.Listen(e.Container, messageVersion, func() (holder.Handler[message], func()) {
		v := &visit{engine: e, explain: explain, drafts: make(map[uint64]*payload.Draft)}
		return v.handle, v.end
	})
}

// visit is the holder's side of one guest's connection. A guest may write the file itself, so
// what it sends is trusted.
type visit struct {
	engine  *Engine
	explain func(error) error

	mu     sync.Mutex
	drafts map[uint64]*payload.Draft
}

// end frees what the guest did not publish.
func (v *visit) end() {
	for _, d := range v.drafts {
		d.Abandon()
	}
}

// draft returns the draft of a number, which is new at its first use.
func (v *visit) draft(number uint64) *payload.Draft {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.drafts[number] == nil {
		v.drafts[number] = v.engine.Payloads.NewGuestDraft()
	}
	return v.drafts[number]
}

// take returns a draft that is about to end.
func (v *visit) take(number uint64) *payload.Draft {
	d := v.draft(number)
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.drafts, number)
	return d
}

func (v *visit) handle(ctx context.Context, call *holder.Call[message], m *message) {
	answer := &message{Op: m.Op}
	var err error
	switch m.Op {
	case opKeep:
		answer.Number, err = v.draft(m.Draft).Receive(ctx, m.Digest, m.Data)
	case opComplete:
		err = v.draft(m.Draft).Arrange(ctx, m.Outline)
	case opAbandon:
		v.take(m.Draft).Abandon()
		return
	case opPin:
		defer v.engine.Pin(m.Number)()
		<-ctx.Done()
		return
	case opCompact:
		answer.Compacted, err = v.engine.Compact(ctx, m.Quick, func(p CompactProgress) { call.Send(&message{Progress: &p}) })
	case opTurn:
		answer.Number, err = v.lend(ctx, call, m)
	case opHello:
		answer.Shared = v.engine.options.Shared
	default:
		err = fmt.Errorf("operation %d is unknown", m.Op)
	}
	if answer.Late = errors.Is(err, commit.ErrLate); err != nil {
		answer.Failure = &failure{Status: status.IO, Cause: err.Error()}
		if e, ok := errors.AsType[*status.Error](v.explain(err)); ok {
			answer.Failure = &failure{Status: e.Status, Code: e.Code, Message: e.Message}
			if e.Err != nil {
				answer.Failure.Cause = e.Err.Error()
			}
		}
	}
	call.Send(answer)
}

// lend gives the guest a turn in the queue, and commits what it plans.
func (v *visit) lend(ctx context.Context, call *holder.Call[message], m *message) (revision int64, err error) {
	e := v.engine
	if m.Forgets {
		if err := e.UpdateNeeds(ctx); err != nil {
			return 0, err
		}
	}
	var sending sync.WaitGroup // the queue must not wait for a guest that does not read
	defer sending.Wait()
	err = e.Queue.Lend(ctx, func(write func(commit.Write) (int64, error)) error {
		t := new(turn)
		if m.Forgets {
			if err := e.describeUse(ctx, t); err != nil {
				return err
			}
		}
		sending.Go(func() { call.Send(&message{Op: opTurn, Turn: t}) })
		patient, cancel := context.WithTimeout(ctx, m.Patience)
		defer cancel()
		switch planned, err := call.Receive(patient); {
		case errors.Is(err, context.DeadlineExceeded):
			return commit.ErrLate
		case err != nil || planned.Write == nil:
			return err
		default:
			revision, err = v.commit(ctx, planned.Write, write)
			return err
		}
	})
	return revision, err
}

func (e *Engine) describeUse(ctx context.Context, t *turn) error {
	read, err := e.readPins(container.PinRevision)
	if err != nil {
		return err
	}
	for _, r := range read {
		t.Revisions = append(t.Revisions, r.First, r.Last)
	}
	return e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		held, waiting, err := e.awaited(v)
		if err != nil {
			return err
		}
		t.Payloads = held
		maps.Copy(t.Payloads, waiting)
		return nil
	})
}

// commit makes a guest's write. After an error its drafts stay, for the guest to publish again
// or abandon.
func (v *visit) commit(ctx context.Context, w *guestWrite, write func(commit.Write) (int64, error)) (int64, error) {
	f := forgetting{engine: v.engine}
	revision, err := write(commit.Write{Chunks: w.Proposal.Chunks, Local: w.Proposal.Local, Frees: w.Proposal.Frees, Plan: func(p *commit.Plan) error {
		if err := p.Adopt(&w.Proposal); err != nil {
			return err
		}
		for _, number := range w.Drafts {
			if err := v.publish(ctx, p, v.draft(number), w.Proposal.Local); err != nil {
				return err
			}
		}
		if w.Forget == nil {
			return nil
		}
		f.keep, f.also, f.unnamed = w.Forget.Keep, w.Forget.Also, w.Forget.Unnamed
		f.origin = w.Forget.Detach
		if err := f.findGone(&p.Tx().View); err != nil {
			return err
		}
		return f.remove(p.Tx())
	}})
	for _, number := range w.Drafts {
		if err == nil {
			v.take(number).Settle()
		}
	}
	return revision, err
}

func (v *visit) publish(ctx context.Context, p *commit.Plan, d *payload.Draft, unnamed bool) error {
	if unnamed {
		if err := v.engine.notePublished(ctx, p, d.Digest()); err != nil {
			return err
		}
	}
	return d.Publish(p.Tx())
}

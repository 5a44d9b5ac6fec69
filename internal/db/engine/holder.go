package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// AcceptGuests writes for other processes, from a rank on, until the server is shut down. That must be
// before the engine is closed. explain gives an error its status.
func (e *Engine) AcceptGuests(admits container.Rank, explain func(error) error) (*holder.Server, error) {
	var readers holder.Handler[message]
	if e.Catalog.IsLive() {
		e.KeepReserve() // so that it can evict content from a disk that others have filled
		readers = (&visit{engine: e, explain: explain}).fetch
	}
	lending := new(sync.RWMutex)
	server, err := holder.Listen(e.Container, admits, e.version(), readers, func(excuse func()) (holder.Handler[message], func()) {
		v := &visit{engine: e, explain: explain, lending: lending, excuse: excuse, served: e.Serve(), drafts: make(map[uint64]*guestDraft)}
		return v.handle, v.end
	})
	if err == nil {
		server.Drain = func() { drain(lending) }
		server.GuestsReconnect = e.options.Shared || admits == container.RankShared
	}
	return server, err
}

// visit is the holder's side of one guest's connection. A guest may write the file itself, so
// what it sends is trusted.
type visit struct {
	engine         *Engine
	explain        func(error) error
	lending        *sync.RWMutex // of all guests; see drain
	excuse, served func()
	receipted      atomic.Bool // the guest has asked for a receipt before
	turns          sync.Map    // the *commit.Turn of each of its batches that has one, by NewTurn
	retries        oldRetries

	mu     sync.Mutex
	drafts map[uint64]*guestDraft
}

// guestDraft is the holder's side of a draft.
type guestDraft struct {
	*payload.Draft
	// inUse is shared by the calls that use it. A guest that has given up on one may abandon the draft meanwhile.
	inUse sync.RWMutex
	taken bool
}

// end frees what the guest did not publish.
func (v *visit) end() {
	for _, d := range v.drafts {
		d.Abandon()
	}
	v.retries.stop()
	v.served()
}

// draft returns the draft of a number, which is new at its first use.
func (v *visit) draft(number uint64) *guestDraft {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.drafts[number] == nil {
		v.drafts[number] = &guestDraft{Draft: v.engine.Payloads.NewGuestDraft()}
	}
	return v.drafts[number]
}

// use calls fn with a draft, unless that is about to end.
func (v *visit) use(number uint64, fn func(*payload.Draft) error) error {
	d := v.draft(number)
	d.inUse.RLock()
	defer d.inUse.RUnlock()
	if d.taken {
		return payload.ErrClosed
	}
	return fn(d.Draft)
}

// take returns a draft that is about to end. Only the first caller gets its content.
func (v *visit) take(number uint64) *payload.Draft {
	d := v.draft(number)
	v.mu.Lock()
	delete(v.drafts, number)
	v.mu.Unlock()
	d.inUse.Lock()
	defer d.inUse.Unlock()
	if d.taken {
		return v.engine.Payloads.NewGuestDraft()
	}
	d.taken = true
	return d.Draft
}

// addToDraft obeys an opKeep or an opComplete.
func addToDraft(ctx context.Context, d *payload.Draft, m *message) (stored int64, err error) {
	if m.Op == opComplete {
		return 0, d.Assemble(ctx, m.Outline)
	}
	return d.Receive(ctx, m.Digest, m.Data)
}

func (v *visit) handle(ctx context.Context, call *holder.Call[message], m *message) {
	e, answer := v.engine, &message{Op: m.Op}
	if m.Unattended {
		ctx = commit.Unattended(ctx)
	}
	var err error
	switch m.Op {
	case opKeep, opComplete:
		err = v.use(m.Draft, func(d *payload.Draft) (err error) {
			answer.Number, err = addToDraft(ctx, d, m)
			return err
		})
	case opChunk:
		err = v.use(m.Draft, func(d *payload.Draft) (err error) {
			answer.Data, err = d.Chunk(ctx, m.Digest)
			return err
		})
	case opOffer:
		err = v.use(m.Draft, func(d *payload.Draft) error {
			d.OfferRecords(ctx)
			return nil
		})
	case opAbandon:
		v.take(m.Draft).Abandon()
		return
	case opPin:
		defer e.Pin(m.Number)()
		<-ctx.Done()
		return
	case opCompact:
		answer.Compacted, err = e.compact(ctx, compactOptions{m.Quick, m.Unattended}, func(p CompactProgress) { call.Send(&message{Progress: &p}) })
	case opTurn:
		if m.NewTurn != 0 {
			err = v.lendToBatch(ctx, call, m)
		} else {
			err = v.lendToPlan(ctx, call, m, answer)
		}
	case opResume:
		err = v.resume(ctx, call, m)
	case opHurry:
		e.Hurry()
		return
	case opApply:
		answer.Result, err = v.apply(ctx, m)
	case opNeeds:
		err = e.storeNeeds(ctx, m.Reason, m.Needs)
	case opForget:
		err = e.vouchFor(ctx, m.Decision)
		if err == nil {
			answer.Forgot, err = e.carryOut(ctx, m.Decision)
		}
	case opErase:
		answer.Erased, err = v.erase(ctx, call, m)
	case opFastCommits:
		err = e.SetFastCommits(ctx, m.On)
	case opReserve:
		e.KeepReserve()
		return
	case opHello:
		if m.Shared {
			v.excuse()
		}
		if m.AsksForTurns {
			v.retries.stop()
		}
		if m.Shared && !m.AsksForTurns && e.Catalog.IsLive() {
			e.warnOfOldGuest(ctx)
		}
		e.inUse.await(m.Awaited, e.options.Now())
		answer.KnowsFastCommits = true
		answer.TakesContent, answer.TakesPages, answer.Erases, answer.Cuts = true, true, true, true
		answer.Shared, answer.TakesEdits, answer.TakesDecisions, answer.LendsTurns = e.options.Shared, true, true, true
	default:
		err = fmt.Errorf("operation %d is unknown", m.Op)
	}
	if err != nil {
		answer.Late, answer.Failure = errors.Is(err, commit.ErrLate), v.failureOf(err)
	}
	call.Send(answer)
}

func (v *visit) failureOf(err error) *failure {
	f := &failure{Status: status.IO, Cause: err.Error()}
	if e, ok := errors.AsType[*status.Error](v.explain(err)); ok {
		f = &failure{Status: e.Status, Code: e.Code, Message: e.Message}
		if e.Err != nil {
			f.Cause = e.Err.Error()
		}
	}
	f.Refusal, _ = errors.AsType[*tree.RefusedError](err)
	if refused, ok := errors.AsType[*commit.EditError](err); ok {
		f.Edit = refused.Index + 1
	}
	return f
}

// apply makes a guest's change as if it were the holder's own.
func (v *visit) apply(ctx context.Context, m *message) (*commit.Result, error) {
	sent := m.Change
	c := &Change{Edits: sent.Edits, Drafts: make([]*payload.Draft, len(sent.Edits.List)), receipt: sent.Receipt}
	if sent.Inline {
		c.Bytes = append([]byte{}, m.Data...) // which is not nil
	}
	if c.receipt != nil && !v.receipted.Swap(true) {
		c.receipt.first = v.engine.endLeases
	}
	var err error
	for _, d := range sent.Drafts {
		c.Drafts[d.Index] = v.take(d.Number)
		if c.Drafts[d.Index].Digest() != c.List[d.Index].Digest { // the guest has given up
			err = payload.ErrClosed
		}
	}
	for i := 0; i < len(sent.Contents) && err == nil; i++ {
		c.Drafts[sent.Contents[i].Index], err = v.engine.Payloads.DraftOf(ctx, sent.Contents[i].Data)
	}
	if err != nil {
		c.end(new(commit.Result), err)
		return nil, err
	}
	ctx, cancel := withDeadline(ctx, sent.Deadline) // a holder that was stopped must not make it long after
	defer cancel()
	t := cmp.Or(v.findTurn(m.InTurn), v.retries.take(v.engine.options.Now()))
	if t != nil {
		ctx = commit.WithTurn(ctx, t.ID())
	}
	r, err := v.engine.Apply(commit.WithAuthor(ctx, sent.Author), c)
	if c.Together && tree.ReasonOf(err) == tree.Stale {
		v.retries.prepare(ctx, v.engine)
	}
	if err != nil {
		return nil, err
	}
	return &r, nil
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
		held, waiting, err := e.awaited(v, nil)
		if err != nil {
			return err
		}
		t.Payloads = held
		maps.Copy(t.Payloads, waiting)
		return nil
	})
}

// commit makes a guest's write, and fills in the answer. After an error its drafts stay, for the guest
// to publish again or abandon.
func (v *visit) commit(ctx context.Context, w *guestWrite, write func(context.Context, commit.Write) (int64, error), answer *message) error {
	drafts := make(map[uint64]*payload.Draft)
	var inOrder []*payload.Draft
	for _, number := range w.Drafts {
		if drafts[number] == nil {
			drafts[number] = v.take(number)
			inOrder = append(inOrder, drafts[number])
		}
	}
	f := forgetting{engine: v.engine}
	planned := commit.Write{Chunks: w.Proposal.Chunks, Local: w.Proposal.Local, Frees: w.Proposal.Frees, Plan: func(p *commit.Plan) error {
		if err := p.Adopt(&w.Proposal); err != nil {
			return err
		}
		for _, number := range w.Drafts {
			if err := v.publish(p, drafts[number], w); err != nil {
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
	}}
	err := v.engine.prepare(ctx, &planned, inOrder...)
	if err == nil {
		answer.Number, err = write(ctx, planned)
	}
	for _, number := range w.Drafts {
		answer.Deduplicated = append(answer.Deduplicated, drafts[number].Deduplicated())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for number, d := range drafts {
		if err == nil {
			d.EndPublished()
		} else {
			v.drafts[number] = &guestDraft{Draft: d}
		}
	}
	return err
}

func (v *visit) publish(p *commit.Plan, d *payload.Draft, w *guestWrite) error {
	if d.Digest() == (digest.Digest{}) { // the guest has given up
		return payload.ErrClosed
	}
	if w.Proposal.Local { // it gets no name
		if err := v.engine.notePublished(p, d.Digest(), w.Scratch); err != nil {
			return err
		}
	}
	return d.Publish(p.Tx())
}

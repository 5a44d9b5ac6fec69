package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// guestChunks bounds the chunks that the holder has in memory for one guest.
const guestChunks = 4

// guest is the connection to the process that holds the file.
type guest struct {
	engine   *Engine
	link     link
	copies   *draftCopies  // nil if the guest ends with its holder
	receipts receipts      // only with copies
	sending  chan struct{} // has a token for each chunk under way
	forgets  atomic.Int32  // under way

	numbering sync.Mutex
	lastTurn  commit.TurnID // the last NewTurn

	planning sync.Mutex // held while a plan runs, which uses these two
	turn     *turn
	write    *guestWrite
}

// Join lets a read-only engine write through the process that holds its file, if that admits a rank. If either of
// the two has Options.Shared, find is called when that process has ended; it must return once the engine is to be
// closed. Call Join before anything else. Its errors wrap holder.ErrNoHolder. With Shared, it joins a
// live file even if that has no holder.
func (e *Engine) Join(ctx context.Context, rank container.Rank, find FindHolder) error {
	g := &guest{engine: e, sending: make(chan struct{}, guestChunks)}
	g.link.dial = g.dial
	first, err := g.dial(ctx, rank)
	if err != nil && e.options.Shared && e.Catalog.IsLive() {
		first, err = noPeer(), nil
	}
	if err != nil {
		return err
	}
	g.link.holder = first
	e.guest = g
	e.Payloads.SetHolder(g)
	e.Queue = commit.StartGuest(e.Catalog, g)
	if e.options.Shared || first.hello.Shared {
		g.copies = &draftCopies{newSpool: e.NewSpool, drafts: make(map[uint64]*draftCopy)}
		g.receipts.lease, _ = e.newLease() // it ends with the file
		g.link.find = find
		g.link.watch(first)
	}
	return nil
}

// dial connects to the present holder, and greets it.
func (g *guest) dial(ctx context.Context, rank container.Rank) (*peer, error) {
	e := g.engine
	conn, err := holder.Dial[message](ctx, e.Container, rank, e.version())
	if err != nil {
		return nil, err
	}
	to := &peer{Conn: conn}
	to.hello, err = to.ask(ctx, &message{Op: opHello, Shared: e.options.Shared, AsksForTurns: true, Awaited: e.inUse.waiting(e.options.Now())})
	if errors.Is(err, holder.ErrEnded) || ctx.Err() != nil {
		conn.Close()
		return nil, errors.Join(holder.ErrNoHolder, err)
	}
	if err != nil {
		to.hello = new(message)
	}
	return to, nil
}

// IsGuest reports whether the engine writes through another process.
func (e *Engine) IsGuest() bool { return e.guest != nil }

// TakeOver tells an engine that has just been opened that it succeeds a guest of the same process. What
// that guest has under way goes on: its drafts, runs, scratches and needs. Call it before anything else.
func (e *Engine) TakeOver(guest *Engine) {
	e.predecessor, e.Queue.Predecessor = guest, guest.Queue
	e.inUse, e.needs = guest.inUse, guest.needs
	guest.Payloads.DropCaches()
}

// addToDraft is ask for a message that adds to a draft.
func (g *guest) addToDraft(ctx context.Context, m *message) (answer *message, err error) {
	select {
	case g.sending <- struct{}{}:
		defer func() { <-g.sending }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err = g.link.use(ctx, func(to *peer) (err error) {
		answer, err = g.copies.send(ctx, to, m)
		return err
	})
	return answer, err
}

// StoreChunk implements payload.Holder.
func (g *guest) StoreChunk(ctx context.Context, draft uint64, name digest.Digest, data []byte) (int64, error) {
	m, err := g.addToDraft(ctx, &message{Op: opKeep, Draft: draft, Digest: name, Data: data})
	if err != nil {
		return 0, err
	}
	return m.Number, nil
}

// Complete implements payload.Holder.
func (g *guest) Complete(ctx context.Context, draft uint64, o *payload.Outline) error {
	_, err := g.addToDraft(ctx, &message{Op: opComplete, Draft: draft, Outline: o})
	return err
}

// Read implements payload.Holder.
func (g *guest) Read(ctx context.Context, draft uint64, name digest.Digest) ([]byte, error) {
	if g.copies != nil {
		return g.copies.chunk(draft, name)
	}
	m, err := g.link.ask(ctx, &message{Op: opChunk, Draft: draft, Digest: name})
	if errors.Is(err, errOldHolder) {
		err = &status.Error{Status: status.Unavailable, Message: "a batch can read its own content only once the process that holds the database is upgraded"}
	}
	if err != nil {
		return nil, err
	}
	return m.Data, nil
}

// Publish implements payload.Holder.
func (g *guest) Publish(d *payload.Draft) {
	g.write.Drafts = append(g.write.Drafts, d.Number())
	g.write.own = append(g.write.own, d)
}

// OfferRecords implements payload.Holder.
func (g *guest) OfferRecords(ctx context.Context, draft uint64) {
	_, _ = g.link.ask(ctx, &message{Op: opOffer, Draft: draft}) // without it, the chunks are stored twice
}

// Abandon implements payload.Holder.
func (g *guest) Abandon(draft uint64) { g.link.tell(&message{Op: opAbandon, Draft: draft}) }

// Release implements payload.Holder.
func (g *guest) Release(draft uint64) { g.copies.release(draft) }

// errUnsent says that a plan publishes drafts that only an earlier holder has got.
var errUnsent = errors.New("the holder lacks content of the write")

// Turn implements commit.Holder.
func (g *guest) Turn(ctx context.Context, patience time.Duration, local bool, plan func() (*commit.Proposal, error)) (revision int64, err error) {
	request := &message{Op: opTurn, Patience: patience, Local: local, InTurn: commit.TurnOf(ctx), Forgets: g.forgets.Load() > 0, Process: os.Getpid()}
	request.Deadline, _ = ctx.Deadline()
	err = g.link.use(ctx, func(to *peer) (err error) {
		for {
			write := new(guestWrite)
			revision, err = g.takeTurn(ctx, to, request, write, plan)
			if !errors.Is(err, errUnsent) {
				return err
			}
			for _, draft := range write.Drafts { // between two turns, when nobody waits for it
				if err := g.copies.resend(ctx, to, draft); err != nil {
					return err
				}
			}
		}
	})
	return revision, err
}

// takeTurn is Turn with one holder. The plan fills write.
func (g *guest) takeTurn(ctx context.Context, to *peer, request *message, write *guestWrite, plan func() (*commit.Proposal, error)) (int64, error) {
	call, err := to.call(ctx, request)
	if err != nil {
		return 0, err
	}
	defer call.Close()
	m, err := receive(ctx, call)
	if err != nil {
		return 0, err
	}
	g.planning.Lock()
	g.turn, g.write = m.Turn, write
	proposal, err := plan()
	g.planning.Unlock()
	if err == nil && write.Forget != nil {
		err = checkHolder(to, write.Forget.cuts)
	}
	if err == nil && !g.copies.areAt(to, write.Drafts) {
		err = errUnsent
	}
	if err != nil {
		call.Send(&message{Op: opTurn})
		return 0, err
	}
	stamped := g.copies != nil && proposal.Time.IsZero()
	if stamped { // to know it again in the log
		proposal.Time = g.engine.options.Now()
	}
	write.Proposal = *proposal
	call.Send(&message{Op: opTurn, Write: write})
	m, err = receive(ctx, call)
	switch {
	case g.canLookUp(err):
		return g.outcome(ctx, proposal, stamped)
	case err != nil:
		return 0, ofSentWrite(err)
	}
	for i, found := range m.Deduplicated {
		write.own[i].SetDeduplicated(found)
	}
	return m.Number, nil
}

func (g *guest) compact(ctx context.Context, o compactOptions, progress func(CompactProgress)) (report CompactReport, err error) {
	err = g.link.use(ctx, func(to *peer) (err error) {
		report, err = askToCompact(ctx, to, o, progress)
		return err
	})
	return report, err
}

func askToCompact(ctx context.Context, to *peer, o compactOptions, progress func(CompactProgress)) (CompactReport, error) {
	call, err := to.call(ctx, &message{Op: opCompact, Quick: o.quick, Unattended: o.unattended})
	if err != nil {
		return CompactReport{}, err
	}
	defer call.Close()
	for {
		switch m, err := receive(ctx, call); {
		case err != nil:
			return CompactReport{}, err
		case m.Progress == nil:
			return m.Compacted, nil
		case progress != nil:
			progress(*m.Progress)
		}
	}
}

// carryOut has the holder carry out a decision. Its error is errOldHolder if that cannot.
func (g *guest) carryOut(ctx context.Context, d *decision) (result carriedOut, err error) {
	if g.engine.Queue.Held() {
		return result, commit.ErrHeld
	}
	g.engine.compacted.Store(false)
	err = g.link.use(ctx, func(to *peer) error {
		if !to.hello.TakesDecisions {
			return errOldHolder
		}
		if err := checkHolder(to, d.cuts); err != nil {
			return err
		}
		if !to.hello.Erases {
			if err := g.engine.needSound(ctx); err != nil {
				return err
			}
		}
		answer, err := to.ask(ctx, &message{Op: opForget, Decision: d})
		if err == nil {
			result = answer.Forgot
		}
		return err
	})
	return result, err
}

// awaitGrace waits out the Grace that the clients of a guest's holder get. The forget then keeps no more than was
// asked for, unless they are writing. It comes before the forget's pin, for which new readers wait.
func (f *forgetting) awaitGrace(ctx context.Context) error {
	e := f.engine
	if e.guest == nil || f.options.Grace >= Grace {
		return nil
	}
	var age time.Duration
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		return v.Times(func(_ int64, latest time.Time) bool {
			age = e.options.Now().Sub(latest).Abs()
			return false
		})
	})
	if err == nil && age < Grace {
		err = clock.Sleep(ctx, Grace-age)
	}
	return err
}

// runAsGuest chooses here, by this process's rules and time zone, and has the holder remove the rest.
func (f *forgetting) runAsGuest(ctx context.Context, announce func()) error {
	e, g := f.engine, f.engine.guest
	g.forgets.Add(1)
	defer g.forgets.Add(-1)
	_, err := e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) error {
		announce()
		f.spared, f.options.pins = g.turn.Payloads, nil
		for _, revision := range g.turn.Revisions {
			f.options.pins = append(f.options.pins, readerPin(revision, revision))
		}
		err := f.plan(p)
		e.compacted.Store(false)
		g.write.Forget = &guestForget{Keep: f.keep, Also: f.also, Unnamed: f.unnamed, Detach: f.origin, cuts: f.cuts}
		return err
	}})
	return err
}

// errOldHolder says that the holder takes no edits, as those up to release 39de5140 do not, or not all of these.
var errOldHolder = errors.New("the holder takes no edits")

// SendsContent reports whether small content should travel to a holder with its commit; see [payload.Store.Hold].
func (e *Engine) SendsContent() bool {
	if e.guest == nil {
		return false
	}
	to, _, _ := e.guest.link.state()
	return to != nil && to.hello.TakesContent
}

// apply sends a change, which the holder plans and commits together with other writes.
func (g *guest) apply(ctx context.Context, c *Change) (r commit.Result, err error) {
	if err := commit.CheckOwner(ctx); err != nil {
		return r, err
	}
	m := &message{Op: opApply, Data: c.Bytes, InTurn: commit.TurnOf(ctx)}
	m.Change = &guestChange{Edits: c.Edits, Author: commit.AuthorOf(ctx), Inline: c.Bytes != nil}
	m.Change.Deadline, _ = ctx.Deadline()
	for i, d := range c.Drafts {
		switch {
		case d == nil:
		case d.Held() != nil:
			m.Change.Contents = append(m.Change.Contents, editContent{i, d.Held()})
		default:
			m.Change.Drafts = append(m.Change.Drafts, editDraft{i, d.Number()})
		}
	}
	receipted := g.copies != nil && !g.engine.Catalog.IsLive()
	if receipted {
		m.Change.Receipt = g.receipts.take()
	}
	err = g.link.use(ctx, func(to *peer) (err error) {
		r, err = g.applyAt(ctx, to, m)
		return err
	})
	if receipted && !isUnknown(err) {
		g.receipts.giveBack(m.Change.Receipt)
	}
	return r, err
}

// takes reports whether a holder knows all that a change has.
func (p *peer) takes(c *guestChange) bool {
	var newest commit.Verb
	for i := range c.Edits.List {
		newest = max(newest, c.Edits.List[i].Verb)
	}
	switch {
	case newest == commit.Page:
		return p.hello.TakesPages
	case newest > commit.List || c.Contents != nil:
		return p.hello.TakesContent
	}
	return p.hello.TakesEdits
}

// applyAt is apply with one holder.
func (g *guest) applyAt(ctx context.Context, to *peer, m *message) (commit.Result, error) {
	if !to.takes(m.Change) {
		return commit.Result{}, errOldHolder
	}
	for _, d := range m.Change.Drafts {
		if err := g.copies.resend(ctx, to, d.Number); err != nil {
			return commit.Result{}, err
		}
	}
	call, err := to.call(ctx, m)
	if err != nil {
		return commit.Result{}, err
	}
	defer call.Close()
	answer, err := receive(ctx, call)
	if err == nil {
		return *answer.Result, nil
	}
	if !g.canLookUp(err) {
		return commit.Result{}, ofSentWrite(err)
	}
	if _, err := g.link.connect(ctx); err != nil {
		return commit.Result{}, unknownOutcome(err)
	}
	r, made, err := m.Change.Receipt.read(g.engine.Catalog, m.Change.Edits.Describe)
	switch {
	case err != nil:
		return r, unknownOutcome(err)
	case !made:
		return r, holder.ErrEnded
	}
	return r, nil
}

// cancelPatience is how long a call whose context has ended still waits to learn what the holder has done.
const cancelPatience = 250 * time.Millisecond

// errSilent says that a call's context has ended, and the holder has not answered. It may be stopped.
var errSilent = errors.New("the process that holds the database does not answer")

// peer is a guest's connection to one holder.
type peer struct {
	*holder.Conn[message]
	hello *message // its answer
}

// noPeer returns a connection that has ended.
func noPeer() *peer { return &peer{holder.Ended[message](), new(message)} }

// call begins a call, which the caller closes. After an error nothing was sent.
func (p *peer) call(ctx context.Context, m *message) (*holder.Call[message], error) {
	m.Unattended = m.Unattended || commit.IsUnattended(ctx)
	call, err := p.Call(ctx, m)
	if errors.Is(err, holder.ErrEnded) {
		err = errHolderEnded(holder.ErrUnsent)
	}
	return call, err
}

// ask makes a call with one answer.
func (p *peer) ask(ctx context.Context, m *message) (*message, error) {
	call, err := p.call(ctx, m)
	if err != nil {
		return nil, err
	}
	defer call.Close()
	return receive(ctx, call)
}

// receive returns a call's next answer, or the error in it.
func receive(ctx context.Context, call *holder.Call[message]) (*message, error) {
	m, err := call.Receive(ctx)
	if err != nil && ctx.Err() != nil {
		call.Cancel()
		brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelPatience)
		defer cancel()
		m, err = call.Receive(brief)
	}
	switch {
	case errors.Is(err, holder.ErrEnded):
		return nil, errHolderEnded(err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errSilent, ctx.Err())
	case m.Late:
		return nil, commit.ErrLate
	case m.Failure == nil:
		return m, nil
	case m.Failure.Status == status.Canceled && ctx.Err() != nil:
		return nil, m.Failure.canceledBy(ctx.Err())
	}
	return nil, m.Failure.err()
}

func (f *failure) err() error {
	switch {
	case f.Refusal != nil && f.Edit > 0:
		return &commit.EditError{Index: f.Edit - 1, Err: f.Refusal}
	case f.Refusal != nil:
		return f.Refusal
	case f.Status == status.Canceled && f.Cause == context.DeadlineExceeded.Error(): // the holder has noticed it first
		return f.canceledBy(context.DeadlineExceeded)
	}
	failed := &status.Error{Status: f.Status, Code: f.Code, Message: f.Message}
	if f.Cause != "" {
		failed.Err = errors.New(f.Cause)
	}
	return failed
}

// canceledBy returns the error of a context, with what the holder has said of the wait that it ended.
func (f *failure) canceledBy(cause error) error {
	if f.Message == "" {
		return cause
	}
	return &status.Error{Status: status.Canceled, Message: f.Message, Err: cause}
}

func errHolderEnded(cause error) error {
	return &status.Error{Status: status.Unavailable, Message: "the process that held the database has ended, so run this again", Err: cause}
}

// ofSentWrite returns the error of a write that the holder may have got.
func ofSentWrite(err error) error {
	switch {
	case errors.Is(err, holder.ErrUnsent):
		return err
	case errors.Is(err, holder.ErrEnded):
		return unknownOutcome(errors.New("the process that held the database has ended"))
	case errors.Is(err, errSilent):
		return unknownOutcome(err)
	}
	return err
}

// unknownOutcome has its cause as text alone: a canceled context must not pass for a write that was not made.
func unknownOutcome(cause error) error {
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeUnknownOutcome,
		Message: fmt.Sprintf("the last write may or may not have been made (%v); read before writing it again", cause),
	}
}

func isUnknown(err error) bool {
	e, ok := errors.AsType[*status.Error](err)
	return ok && e.Code == status.CodeUnknownOutcome
}

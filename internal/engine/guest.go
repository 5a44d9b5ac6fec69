package engine

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/holder"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/status"
)

// guestChunks bounds the chunks that the holder has in memory for one guest.
const guestChunks = 4

// guest is the connection to the process that holds the file.
type guest struct {
	engine  *Engine
	link    link
	copies  *draftCopies  // nil if the guest ends with its holder
	sending chan struct{} // has a token for each chunk under way
	forgets atomic.Int32  // under way

	// Of the plan that is running; only the queue's goroutine uses them.
	turn  *turn
	write guestWrite
}

// Join lets a read-only engine write through the process that holds its file. If either of the two has
// Options.Shared, find is called when that process has ended; it must return once the engine is to be
// closed. Call Join before anything else. Its errors wrap holder.ErrNoHolder.
func (e *Engine) Join(find FindHolder) error {
	dial := func() (*holder.Conn[message], error) { return holder.Dial[message](e.Container, messageVersion) }
	conn, err := dial()
	if err != nil {
		return err
	}
	hello, err := ask(conn, &message{Op: opHello})
	if errors.Is(err, holder.ErrEnded) {
		conn.Close()
		return errors.Join(holder.ErrNoHolder, err)
	}
	g := &guest{engine: e, link: link{dial: dial, conn: conn}, sending: make(chan struct{}, guestChunks)}
	e.guest = g
	e.Payloads.SetHolder(g)
	e.Queue = commit.StartGuest(e.Catalog, g)
	if e.options.Shared || err == nil && hello.Shared {
		g.copies = &draftCopies{newSpool: e.NewSpool, drafts: make(map[uint64]*draftCopy)}
		g.link.find = find
		g.link.watch(conn)
	}
	return nil
}

// IsGuest reports whether the engine writes through another process.
func (e *Engine) IsGuest() bool { return e.guest != nil }

// receive returns a call's next answer, or the error in it. It waits although ctx has
// ended: the guest must learn what was done.
func receive(ctx context.Context, call *holder.Call[message]) (*message, error) {
	m, err := call.Receive(context.WithoutCancel(ctx))
	switch {
	case err != nil:
		return nil, &status.Error{
			Status:  status.Unavailable,
			Message: "the process that held the database has ended; the last write may not have been made, so run this again",
			Err:     err,
		}
	case m.Late:
		return nil, commit.ErrLate
	case m.Failure == nil:
		return m, nil
	case m.Failure.Status == status.Canceled && ctx.Err() != nil:
		return nil, ctx.Err()
	}
	failed := &status.Error{Status: m.Failure.Status, Code: m.Failure.Code, Message: m.Failure.Message}
	if m.Failure.Cause != "" {
		failed.Err = errors.New(m.Failure.Cause)
	}
	return nil, failed
}

// ask makes a short call with one answer.
func ask(conn *holder.Conn[message], m *message) (*message, error) {
	call := conn.Call(m)
	defer call.Close()
	return receive(context.Background(), call)
}

// addToDraft is ask for a message that adds to a draft.
func (g *guest) addToDraft(ctx context.Context, m *message) (answer *message, err error) {
	send := ask
	if g.copies != nil {
		send = g.copies.send
	}
	err = g.link.use(ctx, func(conn *holder.Conn[message]) (err error) {
		g.sending <- struct{}{}
		defer func() { <-g.sending }()
		answer, err = send(conn, m)
		return err
	})
	return answer, err
}

// Keep implements payload.Holder.
func (g *guest) Keep(ctx context.Context, draft uint64, name digest.Digest, data []byte) (int64, error) {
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

// Publish implements payload.Holder.
func (g *guest) Publish(draft uint64) { g.write.Drafts = append(g.write.Drafts, draft) }

// Abandon implements payload.Holder.
func (g *guest) Abandon(draft uint64) { g.link.tell(&message{Op: opAbandon, Draft: draft}) }

// Release implements payload.Holder.
func (g *guest) Release(draft uint64) {
	if g.copies != nil {
		g.copies.release(draft)
	}
}

// errUnsent says that a plan publishes drafts that only an earlier holder has got.
var errUnsent = errors.New("the holder lacks content of the write")

// Turn implements commit.Holder.
func (g *guest) Turn(ctx context.Context, patience time.Duration, plan func() (*commit.Proposal, error)) (revision int64, err error) {
	err = g.link.use(ctx, func(conn *holder.Conn[message]) (err error) {
		for {
			revision, err = g.takeTurn(ctx, conn, patience, plan)
			if !errors.Is(err, errUnsent) {
				return err
			}
			for _, draft := range g.write.Drafts { // between two turns, when nobody waits for it
				if err := g.copies.resend(conn, draft); err != nil {
					return err
				}
			}
		}
	})
	return revision, err
}

// takeTurn is Turn with one holder.
func (g *guest) takeTurn(ctx context.Context, conn *holder.Conn[message], patience time.Duration, plan func() (*commit.Proposal, error)) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	call := conn.Call(&message{Op: opTurn, Patience: patience, Forgets: g.forgets.Load() > 0})
	defer call.Close()
	defer context.AfterFunc(ctx, call.Cancel)()
	m, err := receive(ctx, call)
	if err != nil {
		return 0, err
	}
	g.turn, g.write = m.Turn, guestWrite{}
	proposal, err := plan()
	if err == nil && g.copies != nil && !g.copies.areAt(conn, g.write.Drafts) {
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
	g.write.Proposal = *proposal
	call.Send(&message{Op: opTurn, Write: &g.write})
	m, err = receive(ctx, call)
	switch {
	case g.link.lost(err):
		return g.outcome(ctx, proposal, stamped)
	case err != nil:
		return 0, err
	}
	return m.Number, nil
}

func (g *guest) compact(ctx context.Context, quick bool, progress func(CompactProgress)) (report CompactReport, err error) {
	err = g.link.use(ctx, func(conn *holder.Conn[message]) (err error) {
		report, err = askToCompact(ctx, conn, quick, progress)
		return err
	})
	return report, err
}

func askToCompact(ctx context.Context, conn *holder.Conn[message], quick bool, progress func(CompactProgress)) (CompactReport, error) {
	call := conn.Call(&message{Op: opCompact, Quick: quick})
	defer call.Close()
	defer context.AfterFunc(ctx, call.Cancel)()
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

// runAsGuest chooses here, by this process's rules and time zone, and has the holder remove the rest.
func (f *forgetting) runAsGuest(ctx context.Context) error {
	e, g := f.engine, f.engine.guest
	// The holder's clients get their Grace. Waiting it out keeps no more than was asked for,
	// unless they are writing.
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
	if err != nil {
		return err
	}
	g.forgets.Add(1)
	defer g.forgets.Add(-1)
	f.options.Grace = max(f.options.Grace, Grace)
	_, err = e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) error {
		f.spared, f.options.pins = g.turn.Payloads, nil
		for _, revision := range g.turn.Revisions {
			f.options.pins = append(f.options.pins, readerPin(revision, revision))
		}
		err := f.plan(p)
		g.write.Forget = &guestForget{Keep: f.keep, Also: f.also, Unnamed: f.unnamed, Detach: f.origin}
		return err
	}})
	return err
}

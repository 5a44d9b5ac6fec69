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
	conn    *holder.Conn[message]
	sending chan struct{} // has a token for each chunk under way
	forgets atomic.Int32  // under way

	// Of the plan that is running; only the queue's goroutine uses them.
	turn  *turn
	write guestWrite
}

// Join lets a read-only engine write through the process that holds its file. Call it before
// anything else. Its errors wrap holder.ErrNoHolder.
func (e *Engine) Join() error {
	conn, err := holder.Dial[message](e.Container, messageVersion)
	if err != nil {
		return err
	}
	e.guest = &guest{conn: conn, sending: make(chan struct{}, guestChunks)}
	e.Payloads.SetHolder(e.guest)
	e.Queue = commit.StartGuest(e.Catalog, e.guest)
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
func (g *guest) ask(m *message) (*message, error) {
	call := g.conn.Call(m)
	defer call.Close()
	return receive(context.Background(), call)
}

// Keep implements payload.Holder.
func (g *guest) Keep(draft uint64, name digest.Digest, data []byte) (int64, error) {
	g.sending <- struct{}{}
	defer func() { <-g.sending }()
	m, err := g.ask(&message{Op: opKeep, Draft: draft, Digest: name, Data: data})
	if err != nil {
		return 0, err
	}
	return m.Number, nil
}

// Complete implements payload.Holder.
func (g *guest) Complete(draft uint64, o *payload.Outline) error {
	_, err := g.ask(&message{Op: opComplete, Draft: draft, Outline: o})
	return err
}

// Publish implements payload.Holder.
func (g *guest) Publish(draft uint64) { g.write.Drafts = append(g.write.Drafts, draft) }

// Abandon implements payload.Holder.
func (g *guest) Abandon(draft uint64) { g.conn.Call(&message{Op: opAbandon, Draft: draft}).Close() }

// Turn implements commit.Holder.
func (g *guest) Turn(ctx context.Context, patience time.Duration, plan func() (*commit.Proposal, error)) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	call := g.conn.Call(&message{Op: opTurn, Patience: patience, Forgets: g.forgets.Load() > 0})
	defer call.Close()
	defer context.AfterFunc(ctx, call.Cancel)()
	m, err := receive(ctx, call)
	if err != nil {
		return 0, err
	}
	g.turn, g.write = m.Turn, guestWrite{}
	proposal, err := plan()
	if err != nil {
		call.Send(&message{Op: opTurn})
		return 0, err
	}
	g.write.Proposal = *proposal
	call.Send(&message{Op: opTurn, Write: &g.write})
	if m, err = receive(ctx, call); err != nil {
		return 0, err
	}
	return m.Number, nil
}

func (g *guest) compact(ctx context.Context, quick bool, progress func(CompactProgress)) (CompactReport, error) {
	call := g.conn.Call(&message{Op: opCompact, Quick: quick})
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

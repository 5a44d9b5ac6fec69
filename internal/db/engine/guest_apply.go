package engine

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
)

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

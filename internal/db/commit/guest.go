package commit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ErrLate says that a holder went on without a guest's plan.
var ErrLate = errors.New("the turn has ended")

// Proposal is the outcome of a plan that ran in another process.
type Proposal struct {
	First, Next int64 // the next id before and after it
	Facts       []catalog.Fact
	Time        time.Time // zero means the present
	Chunks      bool      // see Write
	Local       bool
	Frees       bool
	At          catalog.Position // before it; only in a live file
}

// IsIn reports whether the log has a transaction with the id, time and facts of a proposal that has a
// time. It returns an error if a forget has made that impossible to tell.
func (p *Proposal) IsIn(v *catalog.View) (same bool, err error) {
	last, err := v.LastRevision()
	if err != nil || last < p.Next {
		return false, err
	}
	if err := v.Readable(p.Next); err != nil {
		return false, err
	}
	proposed := &catalog.Transaction{ID: p.Next, Time: representable(p.Time), Facts: p.Facts}
	alike := false
	err = v.Transactions(p.Next, func(t *catalog.Transaction) bool {
		alike = t.ID == proposed.ID && t.Time.Equal(proposed.Time)
		same = alike && bytes.Equal(catalog.AppendRecord(nil, t), catalog.AppendRecord(nil, proposed))
		return false
	})
	if alike && !same {
		return false, errors.New("the log has other facts for the same moment")
	}
	return same, err
}

// Holder commits for a process that has the file open for reading only.
type Holder interface {
	// Turn calls plan in a [Turn] with a patience, and commits what it proposes. A local write
	// needs no turn. It returns the revision, plan's error, or ErrLate.
	Turn(ctx context.Context, patience time.Duration, local bool, plan func() (*Proposal, error)) (int64, error)
}

// StartGuest begins a queue whose plans read the tables here, and are committed by a holder.
// They cannot write to their Tx.
func StartGuest(c *catalog.Catalog, h Holder) *Queue {
	q := newQueue(c)
	q.holder = h
	go q.run()
	return q
}

// proposeAll is commitGroup for a guest.
func (q *Queue) proposeAll(group []*request) {
	for _, r := range group {
		if q.refuses(r) {
			continue
		}
		if r.alone != nil || r.always {
			r.fail(tree.Refuse(tree.Invalid, "only the process that holds the database can do this"))
			continue
		}
		r.err = ErrLate
		for late := 0; errors.Is(r.err, ErrLate); late++ {
			patience := clock.Backoff{Init: Patience, Max: math.MaxInt64}.Wait(late)
			r.revision, r.err = q.holder.Turn(r.ctx, patience, r.Local, func() (*Proposal, error) { return q.propose(r) })
		}
		close(r.finished)
	}
}

func (q *Queue) propose(r *request) (*Proposal, error) {
	proposal := &Proposal{Chunks: r.Chunks, Local: r.Local, Frees: r.Frees}
	return proposal, q.catalog.Read(context.Background(), catalog.Live, func(v *catalog.View) error {
		last, err := v.LastRevision()
		if err == nil && q.catalog.IsLive() {
			proposal.At, err = v.Position()
		}
		if err != nil {
			return err
		}
		p := &Plan{tx: &catalog.Tx{View: *v}, next: last + 1}
		err = p.run(&r.Write)
		p.stamp(r.ctx)
		if err == nil && r.run != nil {
			proposal.Time, err = r.run.time, r.run.sign(r, p, p.tx.AddedBytes())
		}
		p.noteAuthor(r.ctx)
		proposal.First, proposal.Next, proposal.Facts = last+1, p.next, p.facts
		return err
	})
}

// Adopt makes a proposal the plan, which plans nothing else. It returns ErrLate for one that was made
// for another state, as when an upstream was ahead.
func (p *Plan) Adopt(proposal *Proposal) error {
	p.adopted = true
	if proposal.Local && len(proposal.Facts) == 0 {
		return nil
	}
	if proposal.First != p.next {
		return ErrLate
	}
	if p.tx.IsLive() { // another machine's forget takes no id
		at, err := p.tx.Position()
		if err != nil || at.Forgets != proposal.At.Forgets {
			return cmp.Or(err, ErrLate)
		}
	}
	p.next, p.facts, p.time = proposal.Next, proposal.Facts, proposal.Time
	return nil
}

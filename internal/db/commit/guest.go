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

// ErrTurnEnded is returned when a write's turn ended before the write could commit, or when a guest's plan is out of
// date.
var ErrTurnEnded = errors.New("the turn has ended")

// Proposal is the result of a plan that a guest ran. The guest sends it to the holder, which commits it.
type Proposal struct {
	First, Next int64 // the next free id before and after the plan
	Facts       []catalog.Fact
	Time        time.Time // the commit time; zero means now
	Chunks      bool      // copied from the Write's PublishesChunks, Local, FreesSpace and IsImport
	Local       bool
	Frees       bool
	IsImport    bool
	At          catalog.Position // the tables' position before the plan; set only for a live file
}

// IsCommittedIn reports whether the proposal was committed: whether the transaction log has a transaction with the
// proposal's id, time and facts. p.Time must be set. It returns an error if a forget has made the answer
// unknowable.
func (p *Proposal) IsCommittedIn(v *catalog.View) (same bool, err error) {
	last, err := v.LastRevision()
	if err != nil || last < p.Next {
		return false, err
	}
	if err := v.CheckRevisionReadable(p.Next); err != nil {
		return false, err
	}
	proposed := &catalog.Transaction{ID: p.Next, Time: clampTime(p.Time), Facts: p.Facts}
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

// Holder commits writes on behalf of a guest, which has the file open for reading only.
type Holder interface {
	// Turn takes a [Turn] with the given patience, calls plan, and commits the proposal that plan returns. A local
	// write needs no turn. It returns the new revision, plan's error, or ErrTurnEnded.
	Turn(ctx context.Context, patience time.Duration, local bool, plan func() (*Proposal, error)) (int64, error)
}

// StartGuest starts a queue for a guest. Its plans read the tables in this process, and the holder h commits them.
// The plans cannot write to their Tx.
func StartGuest(c *catalog.Catalog, h Holder) *Queue {
	q := newQueue(c)
	q.holder = h
	go q.run()
	return q
}

// proposeAll is the guest's counterpart of commitGroup. It plans each write in this process and has the holder
// commit it. After ErrTurnEnded it retries with a longer patience.
func (q *Queue) proposeAll(group []*request) {
	for _, r := range group {
		if q.claimOrReject(r) {
			continue
		}
		if r.standalone != nil || r.ignoresHold {
			r.fail(tree.Refuse(tree.Invalid, "only the process that holds the database can do this"))
			continue
		}
		r.err = ErrTurnEnded
		for late := 0; errors.Is(r.err, ErrTurnEnded); late++ {
			patience := clock.Backoff{Init: AutomaticTurnTimeout, Max: math.MaxInt64}.Wait(late)
			r.revision, r.err = q.holder.Turn(r.ctx, patience, r.Local, func() (*Proposal, error) { return q.propose(r) })
		}
		close(r.finished)
	}
}

// propose runs a write's plan on a snapshot in the guest's process, and returns the result for the holder to
// commit.
func (q *Queue) propose(r *request) (*Proposal, error) {
	proposal := &Proposal{Chunks: r.PublishesChunks, Local: r.Local, Frees: r.FreesSpace, IsImport: r.IsImport}
	return proposal, q.catalog.Read(context.Background(), catalog.LatestRevision, func(v *catalog.View) error {
		last, err := v.LastRevision()
		if err == nil && q.catalog.IsLiveReplica() {
			proposal.At, err = v.Position()
		}
		if err != nil {
			return err
		}
		p := &Plan{tx: &catalog.Tx{View: *v}, nextID: last + 1}
		err = p.run(&r.Write)
		p.applyReplayMetadata(r.ctx)
		if err == nil && r.run != nil {
			proposal.Time, err = r.run.commitTime(), r.run.annotate(r, p, p.tx.AddedBytes())
		}
		p.annotateOrigin(r.ctx)
		proposal.First, proposal.Next, proposal.Facts = last+1, p.nextID, p.facts
		return err
	})
}

// AdoptProposal makes a guest's proposal the content of the plan, which must plan nothing else. It returns
// ErrTurnEnded if the proposal was made for a different state of the tables, for example because the upstream had
// newer commits.
func (p *Plan) AdoptProposal(proposal *Proposal) error {
	p.isFromProposal = true
	if proposal.Local && len(proposal.Facts) == 0 {
		return nil
	}
	if proposal.First != p.nextID {
		return ErrTurnEnded
	}
	if p.tx.IsLiveReplica() { // another machine's forget takes no id, so compare the forget counts too
		at, err := p.tx.Position()
		if err != nil || at.Forgets != proposal.At.Forgets {
			return cmp.Or(err, ErrTurnEnded)
		}
	}
	p.nextID, p.facts, p.time = proposal.Next, proposal.Facts, proposal.Time
	return nil
}

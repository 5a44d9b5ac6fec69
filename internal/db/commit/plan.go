package commit

import (
	"math"
	"time"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// Plan is what a write works on: it sees the state that all earlier writes
// left, refuses, or collects facts. Nothing is applied until the write returns
// nil, so a refused write changes nothing. It is valid only within the call
// that received it.
//
// A plan sees the state before its own facts. So call only one of the methods that change the tree,
// and only once.
type Plan struct {
	tx    *catalog.Tx
	next  int64 // the next id of the one sequence of entities and transactions
	facts []catalog.Fact
	// adopted says that a guest has planned it, and time is that of its commit; zero means the present.
	adopted bool
	time    time.Time
	// overlay has the earlier edits of a batch; nil in any other write.
	overlay *overlay
	staging bool // the overlay is that of a [Staging]
	reads   readset.Set
	// ways has the directories that the reads have passed through.
	ways []int64
	// unfinished is [Result.Unfinished].
	unfinished bool
	// The first so many facts take so many bytes in a record.
	sizedFacts, sizedBytes int
	// replayed is the last transaction that was made elsewhere, or zero.
	replayed int64
	// left are the nodes that earlier previews took from the place where the tables have them.
	left map[int64]bool
	// finishes says that the write ends its run; marked, that it says so even without other facts.
	finishes, marked bool
	// puts has the names of the paths that Put wrote to.
	puts [][]string
}

// Tx returns the tables, to read them and to write data outside the tree: rows of
// chunks and payloads.
func (p *Plan) Tx() *catalog.Tx { return p.tx }

// state returns the tree that is being changed.
func (p *Plan) state() tree.State {
	if p.overlay != nil {
		return p.overlay
	}
	return &p.tx.View
}

// Changes reports whether the plan has facts. Its commit then has the revision that Next returns.
func (p *Plan) Changes() bool { return len(p.facts) > 0 }

// Next returns the next id of the sequence shared by entities and transactions.
func (p *Plan) Next() int64 { return p.next }

// Replay writes a transaction of another database under its own ids, which must
// lie beyond all that are in use. A plan that replays plans nothing else.
func (p *Plan) Replay(t *catalog.Transaction) error {
	if err := p.tx.Apply(t); err != nil {
		return err
	}
	p.replayed, p.next = t.ID, t.ID+1
	return nil
}

// newEntity takes the next id for an entity.
func (p *Plan) newEntity() int64 {
	id := p.next
	p.next++
	return id
}

// add collects facts.
func (p *Plan) add(facts ...catalog.Fact) { p.facts = append(p.facts, facts...) }

// transaction makes the commit of the collected facts, which takes the id
// after those of its new entities.
func (p *Plan) transaction(now time.Time) *catalog.Transaction {
	t := &catalog.Transaction{ID: p.next, Time: representable(now), Facts: p.facts}
	p.next++
	return t
}

// representable returns the nearest time that a record can hold, in UTC: from 1677
// to 2262.
func representable(t time.Time) time.Time {
	first, last := time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)
	switch {
	case t.Before(first):
		t = first
	case t.After(last):
		t = last
	}
	return t.UTC()
}

// The bounds of a commit: every release decodes so many facts, and a bucket takes twice so many bytes in
// one object. The rest of what they take is for notes.
const (
	maxFacts = 1<<20 - 1<<10
	maxBytes = 32 << 20
)

// checkSize refuses a plan whose commit could not be pushed.
func (p *Plan) checkSize() error {
	for ; p.sizedFacts < len(p.facts); p.sizedFacts++ {
		p.sizedBytes += p.facts[p.sizedFacts].Size()
	}
	if len(p.facts) > maxFacts {
		return tree.Refuse(tree.TooLarge, "the write changes more than %d names and attributes, which is all that fits in one commit; split it", maxFacts)
	}
	if p.sizedBytes > maxBytes {
		return tree.Refuse(tree.TooLarge, "the write changes more than %d bytes of names and attributes, which is all that fits in one commit; split it", maxBytes)
	}
	return nil
}

// run plans a write. Every commit that this release plans passes the one check of its size here.
func (p *Plan) run(w *Write) error {
	if err := w.Plan(p); err != nil || p.adopted {
		return err
	}
	return p.checkSize()
}

// dropFacts keeps only the first so many facts.
func (p *Plan) dropFacts(keep int) { p.facts, p.sizedFacts, p.sizedBytes = p.facts[:keep], 0, 0 }

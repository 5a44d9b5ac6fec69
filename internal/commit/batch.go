package commit

import (
	"cmp"
	"encoding/json"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// The bounds of a batch's transaction: every release decodes so many facts, and a bucket takes
// twice so many bytes in one object.
const (
	maxBatchFacts = 1<<20 - 1<<10 // the rest is for notes
	maxBatchBytes = 32 << 20
)

// Edit plans one change of a batch, and returns the node that it is about, as it will be.
type Edit func(*Plan) (catalog.Node, error)

// EditError is the refusal of one edit of a batch.
type EditError struct {
	Index int // from zero
	Err   error
}

// Error implements error.
func (e *EditError) Error() string { return e.Err.Error() }

// Unwrap returns the refusal.
func (e *EditError) Unwrap() error { return e.Err }

// Batch plans edits of which each sees those before it. It returns each one's node as the last edit
// leaves it: the zero Node if it is gone, and without a revision if the batch changes it. The refusal
// of an edit is an [*EditError].
func (p *Plan) Batch(edits []Edit) ([]catalog.Node, error) {
	o := newOverlay(&p.tx.View, p.next)
	p.overlay = o
	nodes := make([]catalog.Node, len(edits))
	for i, edit := range edits {
		p.facts = p.facts[:0]
		n, err := edit(p)
		if tree.Refused(err) {
			return nil, &EditError{i, err}
		}
		if err := cmp.Or(err, o.absorb(p.facts)); err != nil {
			return nil, err
		}
		e := o.nodes[n.Entity]
		if e != nil {
			e.now.Size = n.Size // which no fact tells
		}
		nodes[i] = n
	}
	if err := p.net(); err != nil {
		return nil, err
	}
	for i := range nodes {
		nodes[i] = o.final(nodes[i])
	}
	return nodes, p.checkBatchSize()
}

// maxRelied bounds the entities in the note of a batch.
const maxRelied = 4096

// NoteBatch says that the planned changes belong together. The nodes are those that Batch returned.
func (p *Plan) NoteBatch(nodes []catalog.Node) {
	if len(p.facts) == 0 || len(nodes) < 2 {
		return
	}
	relied := []int64{}
	for i := range nodes {
		if nodes[i].File && nodes[i].Revision != 0 && len(relied) < maxRelied {
			relied = append(relied, nodes[i].Entity)
		}
	}
	text, _ := json.Marshal(relied) // never fails for numbers
	p.Note(catalog.AttributeBatch, text)
}

// final returns what has become of a node.
func (o *overlay) final(n catalog.Node) catalog.Node {
	e := o.nodes[n.Entity]
	switch {
	case e == nil:
		return n
	case e.successor != nil:
		return e.successor.now
	case e.removed:
		return catalog.Node{}
	}
	return e.now
}

func (p *Plan) checkBatchSize() error {
	if len(p.facts) > maxBatchFacts {
		return tree.Refuse(tree.Invalid, "the batch changes %d names and attributes, and at most %d fit in one commit; split it", len(p.facts), maxBatchFacts)
	}
	size := len(catalog.AppendRecord(nil, &catalog.Transaction{Facts: p.facts}))
	if size > maxBatchBytes {
		return tree.Refuse(tree.Invalid, "the batch changes %d bytes of names and attributes, and at most %d fit in one commit; split it", size, maxBatchBytes)
	}
	return nil
}

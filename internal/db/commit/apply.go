package commit

import (
	"cmp"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// Edits is a list of edits that become one commit, or nothing. Each sees those before it.
type Edits struct {
	List []Edit
	// Together says that a replay must repeat all of them or none.
	Together bool
	// Carried, if not nil, is what they depend on besides their own reads.
	Carried *readset.Set
	// Describe asks for [Result.Attributes].
	Describe bool
}

// isBatch reports whether a replay could repeat a part of the edits, and must not.
func (s *Edits) isBatch() bool {
	return s.Together && (len(s.List) > 1 || s.Carried != nil || len(s.List) == 1 && s.List[0].Recursive)
}

// Frees reports whether the edits are a step towards free space; see [Write.Frees].
func (s *Edits) Frees() bool {
	removes := false
	for i := range s.List {
		verb := s.List[i].Verb
		if verb < Require && verb != Remove {
			return false
		}
		removes = removes || verb == Remove
	}
	return removes
}

// Result is what a list of edits has done.
type Result struct {
	// Revision is zero if the tree is as it was.
	Revision int64
	// Nodes has the node of each edit, as the last edit has left it. It is the zero Node where that is gone,
	// or is the root.
	Nodes []catalog.Node
	// Attributes are those of the last edit's node, as compact JSON.
	Attributes map[string][]byte
	// Unfinished says that a Remove with Part has left something, and must be repeated.
	Unfinished bool
	// Deduplicated says that the content which the last edit brings was published already.
	Deduplicated bool
}

// Committed gives the result, and the nodes that have changed, the revision of their commit.
func (r *Result) Committed(revision int64) {
	r.Revision = revision
	for i := range r.Nodes {
		if r.Nodes[i].Entity != catalog.Root {
			r.Nodes[i].Revision = cmp.Or(r.Nodes[i].Revision, revision)
		}
	}
}

// EditError is the refusal of one edit.
type EditError struct {
	Index int // from zero
	Err   error
}

// Error implements error.
func (e *EditError) Error() string { return e.Err.Error() }

// Unwrap returns the refusal.
func (e *EditError) Unwrap() error { return e.Err }

// Apply plans edits, and nothing else. The caller publishes the content that they bring, and calls
// [Result.Committed] afterwards. The refusal of an edit is an [*EditError].
func (p *Plan) Apply(edits *Edits) (Result, error) {
	if len(edits.List) == 1 && !edits.Describe && edits.Carried == nil && !edits.isBatch() { // it needs no overlay
		n, err := p.planAt(0, &edits.List[0])
		if len(p.facts) > 0 {
			n.Revision = 0
		}
		return Result{Nodes: []catalog.Node{n}, Unfinished: p.unfinished}, err
	}
	o := newOverlay(&p.tx.View, p.next)
	p.overlay = o
	if err := p.stage(edits.List); err != nil {
		return Result{}, err
	}
	if err := p.net(); err != nil {
		return Result{}, err
	}
	r := Result{Nodes: o.results}
	for i := range r.Nodes {
		r.Nodes[i] = o.final(r.Nodes[i])
	}
	if edits.isBatch() && len(p.facts) > 0 {
		p.noteBatch(r.Nodes, edits.Carried)
	}
	if edits.Describe {
		return r, r.Describe(o)
	}
	return r, nil
}

// Describe sets Attributes from a tree.
func (r *Result) Describe(v tree.State) error {
	r.Attributes = make(map[string][]byte)
	return v.Attributes(r.Nodes[len(r.Nodes)-1].Entity, func(name string, value []byte) bool {
		r.Attributes[name] = value
		return true
	})
}

// stage lays those edits of a list over the tree that the overlay does not have yet.
func (p *Plan) stage(edits []Edit) error {
	o := p.overlay
	for i := len(o.results); i < len(edits); i++ {
		edit := edits[i]
		if edit.At.Under > 0 {
			edit.At.Entity = o.results[edit.At.Under-1].Entity
		} else if edit.At.Entity >= o.firstNew { // the caller cannot mean a node that it does not know yet
			return &EditError{i, tree.Refuse(tree.Missing, "entity %d: no file or directory has it", edit.At.Entity)}
		}
		p.dropFacts(0)
		n, err := p.planAt(i, &edit)
		if err != nil {
			return err
		}
		if err := o.absorb(p.facts); err != nil {
			return err
		}
		e := o.nodes[n.Entity]
		if e != nil {
			e.now.Size = n.Size // which no fact tells
		}
		o.results = append(o.results, n)
	}
	return nil
}

// planAt plans the edit with an index.
func (p *Plan) planAt(index int, e *Edit) (catalog.Node, error) {
	n, err := p.plan(e)
	if tree.Refused(err) {
		err = &EditError{index, err}
	}
	return n, err
}

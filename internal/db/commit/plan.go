package commit

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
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

// Annotate plans an attribute of the root directory, which has no node: something
// about the database or about the commit itself. A nil value removes it.
func (p *Plan) Annotate(name string, json []byte) {
	if json == nil {
		p.add(catalog.Retract(catalog.Root, name))
		return
	}
	p.add(catalog.Raw(catalog.Root, name, json))
}

type authorKey struct{}

// WithAuthor returns a context whose writes name their author, unless the name is empty.
func WithAuthor(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, authorKey{}, name)
}

// AuthorOf returns the name that WithAuthor has given a context, or nothing.
func AuthorOf(ctx context.Context) string {
	name, _ := ctx.Value(authorKey{}).(string)
	return name
}

// noteAuthor adds the author that a context names to a plan that changes anything.
func (p *Plan) noteAuthor(ctx context.Context) {
	name := AuthorOf(ctx)
	if name != "" && len(p.facts) > 0 {
		text, _ := json.Marshal(name) // never fails for a string
		p.Annotate(tree.AttributeAuthor, text)
	}
}

// Stamp is the time and the notes of a commit that stands for one of another replica.
type Stamp struct {
	// Time is the commit's; zero means the present.
	Time time.Time
	// Annotations are as in [Plan.Annotate].
	Annotations map[string][]byte
}

type stampKey struct{}

// WithStamp returns a context whose writes get a stamp, unless that is nil. Each of them then makes a revision.
func WithStamp(ctx context.Context, s *Stamp) context.Context {
	return context.WithValue(ctx, stampKey{}, s)
}

// WithAnnotations is WithStamp for some notes beside the stamp that the context may have. It takes over the map.
func WithAnnotations(ctx context.Context, notes map[string][]byte) context.Context {
	next := &Stamp{Annotations: notes}
	s, _ := ctx.Value(stampKey{}).(*Stamp)
	if s != nil {
		next.Time = s.Time
		maps.Copy(notes, s.Annotations)
	}
	return WithStamp(ctx, next)
}

// stamp adds the stamp of a context, if it has one.
func (p *Plan) stamp(ctx context.Context) {
	s, _ := ctx.Value(stampKey{}).(*Stamp)
	if s == nil {
		return
	}
	p.time = s.Time
	for _, name := range slices.Sorted(maps.Keys(s.Annotations)) {
		p.Annotate(name, s.Annotations[name])
	}
}

// Top is the metadata of the directory that an import fills. Its fields are those of [Item].
type Top struct {
	Entity     int64
	Attributes []byte
	Speaks     attributes.Members
}

// Change returns the attribute that the directory is to get, with a nil value if it has that.
// Without withTime, another time alone is no change: it also moves with files that are not imported.
func (t *Top) Change(v *catalog.View, withTime bool) (name string, value []byte, _ error) {
	name = attributes.NameFile
	if t.Entity == catalog.Root {
		name = attributes.NameRoot
	}
	old, err := tree.FileAttribute(v, t.Entity)
	value = attributes.Renew(old, t.Attributes, t.Speaks, false)
	before, _ := attributes.Decode(old) // one of another form is replaced
	now, _ := attributes.Decode(value)
	if !withTime {
		now.MTime = before.MTime
	}
	if err != nil || reflect.DeepEqual(before, now) {
		return name, nil, err
	}
	return name, value, nil
}

// DescribeTop ends a plan with the metadata of an import's directory. top may be nil.
func (p *Plan) DescribeTop(top *Top) error {
	if top == nil {
		return nil
	}
	view := &p.Tx().View
	if top.Entity != catalog.Root {
		if _, err := tree.Node(view, top.Entity); err != nil {
			return err
		}
	}
	name, value, err := top.Change(view, len(p.facts) > 0)
	if value != nil {
		p.add(catalog.Raw(top.Entity, name, value))
	}
	return err
}

// Previews are the plans of a dry run, one after the other. The zero value is ready.
type Previews struct {
	made int64          // entities that earlier ones made up
	left map[int64]bool // nodes that they removed or moved
}

// Run runs a plan that only reads and collects facts, and drops them: it refuses and decides as
// a write would after the earlier ones.
func (s *Previews) Run(v *catalog.View, plan func(*Plan) error) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	if s.left == nil {
		s.left = make(map[int64]bool)
	}
	p := &Plan{tx: &catalog.Tx{View: *v}, next: last + 1 + s.made, left: s.left}
	err = plan(p)
	s.made = p.next - last - 1
	for _, f := range p.facts {
		if f.Entity <= last && (f.Attribute == catalog.AttributeParent || f.Attribute == catalog.AttributeName) {
			s.left[f.Entity] = true
		}
	}
	return err
}

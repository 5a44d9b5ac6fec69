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

// Plan collects the facts of one write. It sees the state that all earlier writes left. The facts are applied only
// after the write's function returns nil, so a refused write changes nothing. A Plan is valid only within the
// callback that received it.
//
// A plan does not see the effect of its own facts. So call only one of the methods that change the tree, and call
// it only once.
type Plan struct {
	tx     *catalog.Tx
	nextID int64 // the next free id in the sequence that entities and transactions share
	facts  []catalog.Fact
	// isFromProposal is true if the facts come from a guest's Proposal. time is the commit time, and zero means now.
	isFromProposal bool
	time           time.Time
	// overlay holds the effect of a batch's earlier edits. It is nil for any other write.
	overlay   *overlay
	isStaging bool // the overlay belongs to a [Staging]
	reads     readset.Set
	// traversedDirs lists the directories that the reads' path lookups passed through.
	traversedDirs []int64
	// unfinished is set if a recursive removal stopped early; see [Result.Unfinished].
	unfinished bool
	// checkSize has measured the first measuredFacts facts, which take measuredBytes bytes in a record.
	measuredFacts, measuredBytes int
	// lastReplayedID is the id of the last transaction that Replay wrote, or zero.
	lastReplayedID int64
	// movedOrRemoved holds the nodes that earlier plans of a dry run moved or removed. The tables still show them at
	// their old paths.
	movedOrRemoved map[int64]bool
	// finishesRun is true if the write is the last of its run. forcesRunInfo makes the write record its run info
	// even if it has no other facts.
	finishesRun, forcesRunInfo bool
	// putPaths lists the paths that Put edits wrote to, each as a list of names.
	putPaths [][]string
}

// Tx returns the plan's catalog transaction. Use it to read the tables, and to write data outside the tree: the
// rows of chunks and payloads.
func (p *Plan) Tx() *catalog.Tx { return p.tx }

// state returns the tree that the plan reads: the overlay in a batch, and the tables otherwise.
func (p *Plan) state() tree.State {
	if p.overlay != nil {
		return p.overlay
	}
	return &p.tx.View
}

// HasFacts reports whether the plan has any facts. If so, its commit gets the revision that NextID returns.
func (p *Plan) HasFacts() bool { return len(p.facts) > 0 }

// NextID returns the next id of the sequence shared by entities and transactions.
func (p *Plan) NextID() int64 { return p.nextID }

// Replay writes a transaction from another database, keeping the transaction's ids. Those ids must be greater than
// all ids in use. A plan that calls Replay must plan nothing else.
func (p *Plan) Replay(t *catalog.Transaction) error {
	if err := p.tx.Apply(t); err != nil {
		return err
	}
	p.lastReplayedID, p.nextID = t.ID, t.ID+1
	return nil
}

// newEntity allocates the id of a new entity.
func (p *Plan) newEntity() int64 {
	id := p.nextID
	p.nextID++
	return id
}

// add appends facts to the plan.
func (p *Plan) add(facts ...catalog.Fact) { p.facts = append(p.facts, facts...) }

// transaction builds the transaction from the collected facts. The transaction's id follows the ids of its new
// entities.
func (p *Plan) transaction(now time.Time) *catalog.Transaction {
	t := &catalog.Transaction{ID: p.nextID, Time: clampTime(now), Facts: p.facts}
	p.nextID++
	return t
}

// clampTime returns the nearest time, in UTC, that a transaction record can hold. That range is from the year 1677
// to 2262.
func clampTime(t time.Time) time.Time {
	first, last := time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)
	switch {
	case t.Before(first):
		t = first
	case t.After(last):
		t = last
	}
	return t.UTC()
}

// The size limits of one commit. Every release can decode 2^20 facts, and a bucket accepts twice maxCommitBytes in one
// object. The margins are reserved for annotations.
const (
	maxCommitFacts = 1<<20 - 1<<10
	maxCommitBytes = 32 << 20
)

// checkSize refuses a plan whose commit would be too large to push to a bucket.
func (p *Plan) checkSize() error {
	for ; p.measuredFacts < len(p.facts); p.measuredFacts++ {
		p.measuredBytes += p.facts[p.measuredFacts].Size()
	}
	if len(p.facts) > maxCommitFacts {
		return tree.Refuse(tree.TooLarge, "the write changes more than %d names and attributes, which is all that fits in one commit; split it", maxCommitFacts)
	}
	if p.measuredBytes > maxCommitBytes {
		return tree.Refuse(tree.TooLarge, "the write changes more than %d bytes of names and attributes, which is all that fits in one commit; split it", maxCommitBytes)
	}
	return nil
}

// run calls a write's Plan function, and then checks the commit's size. Every commit that this release plans passes
// through this check.
func (p *Plan) run(w *Write) error {
	if err := w.Plan(p); err != nil || p.isFromProposal {
		return err
	}
	return p.checkSize()
}

// truncateFacts drops all but the first keep facts.
func (p *Plan) truncateFacts(keep int) {
	p.facts, p.measuredFacts, p.measuredBytes = p.facts[:keep], 0, 0
}

// Edits is a list of edits that are committed atomically. Each edit sees the effect of the edits before it.
type Edits struct {
	List []Edit
	// Together is true if a replay on another replica must repeat either all of the edits or none.
	Together bool
	// Carried, if not nil, lists further reads that the edits depend on, besides the reads in List.
	Carried *readset.Set
	// Describe makes [Plan.Apply] fill in [Result.Attributes].
	Describe bool
	// Message, if not empty, describes the commit. It is recorded only if the edits change something.
	Message string
	// Tags are set or removed by the same commit.
	Tags []TagEdit
	// Merge, if not nil, says that the edits merge branches. It is recorded only if the commit changes something.
	Merge *tree.Merge
}

// isPlain reports whether the commit has nothing but the facts of the edits, and the result nothing but their nodes.
func (s *Edits) isPlain() bool {
	return !s.Describe && s.Carried == nil && s.Message == "" && s.Tags == nil && s.Merge == nil && !s.isBatch()
}

// isBatch reports whether the commit must be annotated as a batch, because a replay could otherwise repeat only
// part of the edits.
func (s *Edits) isBatch() bool {
	return s.Together && (len(s.List) > 1 || s.Carried != nil || len(s.List) == 1 && s.List[0].Recursive)
}

// FreesSpace reports whether the edits only remove nodes, and so help to free disk space; see [Write.FreesSpace].
func (s *Edits) FreesSpace() bool {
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

// Result is the outcome of a list of edits.
type Result struct {
	// Revision is the revision of the commit, or zero if the edits changed nothing.
	Revision int64
	// Nodes holds the node of each edit, in its state after the last edit. An element is the zero Node if the node
	// was removed, or is the root.
	Nodes []catalog.Node
	// Attributes holds the attributes of the last edit's node, as compact JSON. It is set only for
	// [Edits.Describe].
	Attributes map[string][]byte
	// Unfinished is true if a Remove with Part stopped because the commit was full. The caller must repeat the
	// edit.
	Unfinished bool
	// Deduplicated is true if the content that the last edit was to publish had been published already.
	Deduplicated bool
}

// SetRevision sets the commit's revision in the result, and in each of its nodes that the commit changed.
func (r *Result) SetRevision(revision int64) {
	r.Revision = revision
	for i := range r.Nodes {
		if r.Nodes[i].Entity != catalog.Root {
			r.Nodes[i].Revision = cmp.Or(r.Nodes[i].Revision, revision)
		}
	}
}

// EditError reports which edit of a list was refused, and why.
type EditError struct {
	Index int // the edit's zero-based position in the list
	Err   error
}

// Error implements error.
func (e *EditError) Error() string { return e.Err.Error() }

// Unwrap returns the refusal.
func (e *EditError) Unwrap() error { return e.Err }

// Apply plans a list of edits. The plan must contain nothing else. The caller must publish the content of edits
// that have Brings set, and call [Result.SetRevision] after the commit. If an edit is refused, the error is an
// [*EditError].
func (p *Plan) Apply(edits *Edits) (Result, error) {
	if len(edits.List) == 1 && edits.isPlain() { // a single edit needs no overlay
		n, err := p.planEditAtIndex(0, &edits.List[0])
		if len(p.facts) > 0 {
			n.Revision = 0
		}
		return Result{Nodes: []catalog.Node{n}, Unfinished: p.unfinished}, err
	}
	o := newOverlay(&p.tx.View, p.nextID)
	p.overlay = o
	if err := p.stage(edits.List); err != nil {
		return Result{}, err
	}
	if err := p.buildNetFacts(); err != nil {
		return Result{}, err
	}
	r := Result{Nodes: o.results}
	for i := range r.Nodes {
		r.Nodes[i] = o.finalNode(r.Nodes[i])
	}
	if err := p.editTags(edits.Tags, r.Nodes); err != nil {
		return Result{}, err
	}
	if edits.Merge != nil && len(p.facts) > 0 {
		if err := p.annotateMerge(edits.Merge); err != nil {
			return Result{}, err
		}
	}
	if edits.isBatch() && len(p.facts) > 0 {
		p.annotateBatch(r.Nodes, edits.Carried)
	}
	if edits.Message != "" && len(p.facts) > 0 {
		text, _ := json.Marshal(edits.Message) // never fails for a string
		p.Annotate(tree.AttributeMessage, text)
	}
	if edits.Describe {
		return r, r.LoadAttributes(o)
	}
	return r, nil
}

// LoadAttributes sets r.Attributes to the attributes that the last edit's node has in v.
func (r *Result) LoadAttributes(v tree.State) error {
	r.Attributes = make(map[string][]byte)
	return v.Attributes(r.Nodes[len(r.Nodes)-1].Entity, func(name string, value []byte) bool {
		r.Attributes[name] = value
		return true
	})
}

// stage plans the edits that the overlay does not contain yet, and applies them to the overlay.
func (p *Plan) stage(edits []Edit) error {
	o := p.overlay
	for i := len(o.results); i < len(edits); i++ {
		edit := edits[i]
		if edit.At.Under > 0 {
			edit.At.Entity = o.results[edit.At.Under-1].Entity
		} else if edit.At.Entity >= o.firstNew { // the caller cannot know the entity of a node that this batch creates
			return &EditError{i, tree.Refuse(tree.Missing, "entity %d: no file or directory has it", edit.At.Entity)}
		}
		p.truncateFacts(0)
		n, err := p.planEditAtIndex(i, &edit)
		if err != nil {
			return err
		}
		if err := o.applyFacts(p.facts); err != nil {
			return err
		}
		e := o.nodes[n.Entity]
		if e != nil {
			e.now.Size = n.Size // the facts do not carry the size
		}
		o.results = append(o.results, n)
	}
	return nil
}

// planEditAtIndex plans one edit, and wraps a refusal in an EditError with the given index.
func (p *Plan) planEditAtIndex(index int, e *Edit) (catalog.Node, error) {
	n, err := p.planEdit(e)
	if tree.Refused(err) {
		err = &EditError{index, err}
	}
	return n, err
}

// Annotate plans to set an annotation: an attribute of the root directory that describes the database or the commit
// itself. A nil value removes the annotation.
func (p *Plan) Annotate(name string, json []byte) {
	if json == nil {
		p.add(catalog.Retract(catalog.Root, name))
		return
	}
	p.add(catalog.JSONFact(catalog.Root, name, json))
}

type authorKey struct{}

// WithAuthor returns a context whose writes record name as their author. An empty name records no author.
func WithAuthor(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, authorKey{}, name)
}

// AuthorOf returns the name that WithAuthor stored in ctx, or "".
func AuthorOf(ctx context.Context) string {
	name, _ := ctx.Value(authorKey{}).(string)
	return name
}

type burstKey struct{}

// WithBurst returns a context whose writes belong to a burst. The zero value stands for none.
func WithBurst(ctx context.Context, burst tree.Burst) context.Context {
	return context.WithValue(ctx, burstKey{}, burst)
}

// BurstOf returns the burst that WithBurst stored in ctx, or the zero value.
func BurstOf(ctx context.Context) tree.Burst {
	burst, _ := ctx.Value(burstKey{}).(tree.Burst)
	return burst
}

// annotateOrigin records the burst and the author from ctx in the plan, if the plan changes anything.
func (p *Plan) annotateOrigin(ctx context.Context) {
	burst := BurstOf(ctx)
	if burst.ID != "" && len(p.facts) > 0 {
		text, _ := json.Marshal(burst) // never fails for this type
		p.Annotate(catalog.AttributeBurst, text)
	}
	name := AuthorOf(ctx)
	if name != "" && len(p.facts) > 0 {
		text, _ := json.Marshal(name) // never fails for a string
		p.Annotate(tree.AttributeAuthor, text)
	}
}

// ReplayMetadata holds the time and the annotations to give a commit that reproduces a commit of another replica.
type ReplayMetadata struct {
	// Time is the commit time. Zero means now.
	Time time.Time
	// Annotations maps annotation names to JSON values. A nil value removes the annotation, as in [Plan.Annotate].
	Annotations map[string][]byte
}

type replayMetadataKey struct{}

// WithReplayMetadata returns a context whose writes get the time and the annotations in s, unless s is nil. The
// annotations make each such write create a revision.
func WithReplayMetadata(ctx context.Context, s *ReplayMetadata) context.Context {
	return context.WithValue(ctx, replayMetadataKey{}, s)
}

// WithAnnotations returns a context whose writes get the given annotations, in addition to any ReplayMetadata that ctx
// already has. It takes ownership of the map.
func WithAnnotations(ctx context.Context, annotations map[string][]byte) context.Context {
	next := &ReplayMetadata{Annotations: annotations}
	s, _ := ctx.Value(replayMetadataKey{}).(*ReplayMetadata)
	if s != nil {
		next.Time = s.Time
		maps.Copy(annotations, s.Annotations)
	}
	return WithReplayMetadata(ctx, next)
}

// applyReplayMetadata adds the time and the annotations of the ReplayMetadata in ctx to the plan, if ctx has a
// ReplayMetadata.
func (p *Plan) applyReplayMetadata(ctx context.Context) {
	s, _ := ctx.Value(replayMetadataKey{}).(*ReplayMetadata)
	if s == nil {
		return
	}
	p.time = s.Time
	for _, name := range slices.Sorted(maps.Keys(s.Annotations)) {
		p.Annotate(name, s.Annotations[name])
	}
}

// DestinationMetadata holds the metadata for an import's destination directory. Its fields have the same meaning as the fields of
// [ImportItem].
type DestinationMetadata struct {
	Entity          int64
	Attributes      []byte
	ReplacedMembers attributes.Members
}

// Change returns the name and the new value of the directory's metadata attribute. The value is nil if the metadata
// is unchanged. Unless withTime is set, a different modification time alone is not a change, because files that are
// not imported also change that time.
func (t *DestinationMetadata) Change(v *catalog.View, withTime bool) (name string, value []byte, _ error) {
	name = attributes.NameFile
	if t.Entity == catalog.Root {
		name = attributes.NameRoot
	}
	old, err := tree.FileAttribute(v, t.Entity)
	value = attributes.Renew(old, t.Attributes, t.ReplacedMembers, false)
	before, _ := attributes.Decode(old) // an old value that cannot be decoded is replaced
	now, _ := attributes.Decode(value)
	if !withTime {
		now.MTime = before.MTime
	}
	if err != nil || reflect.DeepEqual(before, now) {
		return name, nil, err
	}
	return name, value, nil
}

// SetDestinationMetadata plans the metadata of an import's destination directory. Call it last in a plan. top may be
// nil.
func (p *Plan) SetDestinationMetadata(top *DestinationMetadata) error {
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
		p.add(catalog.JSONFact(top.Entity, name, value))
	}
	return err
}

// DryRun runs the successive plans of a dry run, and remembers their effects without committing them. The zero
// value is ready to use.
type DryRun struct {
	allocatedEntities int64          // the number of entities that earlier plans allocated
	movedOrRemoved    map[int64]bool // the nodes that earlier plans removed or moved
}

// Run runs a plan and discards its facts. The plan must not write to its Tx. It makes the same decisions and
// refusals as a real write would make after the earlier plans of the dry run.
func (s *DryRun) Run(v *catalog.View, plan func(*Plan) error) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	if s.movedOrRemoved == nil {
		s.movedOrRemoved = make(map[int64]bool)
	}
	p := &Plan{tx: &catalog.Tx{View: *v}, nextID: last + 1 + s.allocatedEntities, movedOrRemoved: s.movedOrRemoved}
	err = plan(p)
	s.allocatedEntities = p.nextID - last - 1
	for _, f := range p.facts {
		if f.Entity <= last && (f.Attribute == catalog.AttributeParent || f.Attribute == catalog.AttributeName) {
			s.movedOrRemoved[f.Entity] = true
		}
	}
	return err
}

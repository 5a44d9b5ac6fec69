package stardust

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// MaxEdits is how many edits a [Batch] takes, unless its options say otherwise.
const MaxEdits = 100_000

// BatchOptions are the options of [Tree.NewBatch]. A nil pointer means the zero value.
type BatchOptions struct {
	// MaxEdits replaces the limit of that name, unless it is zero.
	MaxEdits int
	// Separable lets a replay on a replica that has diverged merge the edits one by one. Otherwise
	// it repeats all of them or none.
	Separable bool
	// Exclusive makes NewBatch wait for its turn, as SQLite's BEGIN IMMEDIATE does. All other writers of this
	// machine then wait until the batch ends, so it meets no conflict from them. Readers go on, and so
	// does [Tree.Publish].
	//
	// A write that has waited for it for 30 seconds fails with CodeWritesHeld. But if the batch and its streams have had
	// no call and moved no byte for 20 seconds when a write would give up, the batch loses its turn instead.
	// A guest that is stopped loses it after ten seconds. The commit checks the reads all the same.
	Exclusive bool
	// Timeout, unless it is zero, ends the wait of an exclusive batch with StatusCanceled. So does the tree's
	// context. Without a deadline from either, it gives up as a write does.
	Timeout time.Duration
}

// Batch is a transaction: edits by path that become one revision, or nothing.
//
// The edits take effect at Commit, in their order, and each sees those before it. Until then only the
// batch's own reads see them, and other writers go on unless it is exclusive. Content is stored as it is added, so a batch may be
// larger than memory. An expected revision is always the one from before the batch.
//
// A batch reads the revision that was the latest at its first read, with its own edits. Commit refuses
// the batch if another writer has changed anything that it has read that way: a node, the absence of one, or a
// listing. So batches are serializable. [Tree.Atomically] runs such a batch again. A read that finds
// nothing does not end the batch. One that follows an edit which cannot be made does.
//
// Adding an edit checks only its arguments. If that fails, or its content cannot be stored, the
// batch is abandoned, and every later call returns the same error. So it is enough to check the
// error of Commit. After Commit or Close, calls return StatusClosed.
//
// Where nodes take each other's names in a ring, as in a swap, one of them gets a new entity.
//
// Its methods may be called concurrently. An edit takes its place in the order when its call returns.
type Batch struct {
	tree      Tree
	limit     int
	separable bool
	turn      *heldTurn // or nil; set before the caller gets the batch

	mu          sync.Mutex
	try         *commit.Try // nil outside a Retry
	began       int64       // the latest revision at its beginning
	staleBefore bool        // see wasStale
	// These three have an element for each edit, and for each read that the commit checks.
	edits  []commit.Edit
	labels []editLabel
	drafts []*payload.Draft // the content that it brings, or nil

	content map[Digest]*payload.Draft // the same drafts
	view    *batchView                // nil before the first read
	added   int                       // edits
	adding  int                       // edits whose calls have not returned
	err     error                     // what ended the batch
}

// editLabel names an edit in an error. That of a read is the zero value.
type editLabel struct {
	verb, path string
	index      int
}

// EditError says which edit of a batch failed.
type EditError struct {
	// Index counts the edits before it. Messages count from 1 instead.
	Index int
	// Verb is put, mkdir, rename, delete, patch or require.
	Verb string
	// Path is the edit's path, or the first of its two.
	Path string
	// Err says why, as if the edit had been a call of its own.
	Err *Error
}

// Error implements error.
func (e *EditError) Error() string { return e.Unwrap().Error() }

// Unwrap returns Err with a message that names the edit.
func (e *EditError) Unwrap() error {
	named := *e.Err
	named.Message = fmt.Sprintf("edit %d (%s %s)", e.Index+1, e.Verb, tree.Quote(e.Path))
	if e.Err.Message != "" {
		named.Message += ": " + e.Err.Message
	}
	return &named
}

func (l editLabel) fail(cause error) error {
	inner, _ := errors.AsType[*Error](withOp(opBatch, cause))
	return &EditError{l.index, l.verb, l.path, inner}
}

// explain returns the error of a commit or a read, and names the edit that was refused. b.mu is held.
func (b *Batch) explain(err error) error {
	refused, ok := errors.AsType[*commit.EditError](err)
	if ok && b.labels[refused.Index].verb != "" {
		b.staleBefore = tree.ReasonOf(refused) == tree.Stale && b.wasStale(refused.Index)
		return b.labels[refused.Index].fail(refused.Err)
	}
	return withOp(opBatch, err)
}

// BatchResult is what a batch has committed.
type BatchResult struct {
	// Revision is zero if the batch left the tree as it was.
	Revision int64
	// Records has the node of each edit, as the whole batch left it. It is the zero Record where
	// that node is gone, or is the root.
	Records []Record
}

// NewBatch begins a batch. The tree's context bounds all its calls. The caller commits or closes it.
// If the tree cannot be written, or an exclusive batch has not got its turn, [Batch.Err] says so.
func (v Tree) NewBatch(options *BatchOptions) *Batch {
	o := orZero(options)
	b := &Batch{tree: v, limit: cmp.Or(o.MaxEdits, MaxEdits), separable: o.Separable}
	b.content = make(map[Digest]*payload.Draft)
	err := v.writable()
	switch {
	case err != nil:
	case o.Exclusive:
		err = b.takeExclusiveTurn(o.Timeout)
	default:
		err = b.begin()
	}
	if err == nil {
		err = v.db.track(b)
	}
	if err != nil {
		b.turn.end()
		b.err = withOp(opBatch, err)
	}
	return b
}

// begin notes the latest revision.
func (b *Batch) begin() error {
	now, err := b.tree.local().pin()
	b.began = now.at
	return err
}

// Err returns what has ended the batch, or nil while it takes edits.
func (b *Batch) Err() error {
	b.turn.activity().Touch()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// add appends the edit that prepare returns, with its content if it has any. prepare runs without
// the lock, since it may wait for a caller's reader.
func (b *Batch) add(verb, path string, prepare func() (commit.Edit, *payload.Draft, error)) error {
	b.turn.activity().Touch()
	defer b.turn.activity().Touch()
	var edit commit.Edit
	var draft *payload.Draft
	err := b.admit()
	if err == nil {
		edit, draft, err = prepare()
	}
	closed := b.tree.db.enter()
	if closed == nil {
		defer b.tree.db.calls.Done()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adding--
	if closed != nil { // the database's Close ends the batch
		return cmp.Or(b.err, withOp(opBatch, closed))
	}
	label := editLabel{verb, path, b.added}
	b.edits, b.labels, b.drafts = append(b.edits, edit), append(b.labels, label), append(b.drafts, draft)
	if err != nil {
		err = label.fail(err)
	}
	if err != nil || b.err != nil {
		b.abandon(err)
		return b.err
	}
	b.added++
	if draft != nil {
		b.content[draft.Digest()] = draft
	}
	if b.view != nil {
		clear(b.view.recent)
	}
	return nil
}

// admit counts an edit as under way, and returns why it cannot be added.
func (b *Batch) admit() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adding++
	if b.err == nil && b.added+b.adding > b.limit {
		return invalid("a batch takes at most %d edits", b.limit)
	}
	return cmp.Or(b.err, b.tree.context().Err())
}

// Commit makes the edits one durable revision, and ends the batch. After an error nothing has changed
// and no content is left, unless the code is CodeUnknownOutcome.
//
// The refusal of an edit is an [*EditError] around what the same call of [Tree] returns. Only, a file
// that was expected and is gone is always a conflict: StatusConflict with CodeStaleRevision. So is a read that
// another writer has made untrue, unless the batch has only read. Commit returns StatusInvalidArgument while an
// edit is being added, and with CodeTooLarge if the batch changes more than a million names and attributes, or 32 MiB of them.
func (b *Batch) Commit() (BatchResult, error) {
	b.turn.activity().Begin()
	defer b.turn.activity().End()
	db := b.tree.db
	if err := db.enter(); err != nil {
		return BatchResult{}, withOp(opBatch, err)
	}
	defer db.calls.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.adding > 0 {
		b.abandon(withOp(opBatch, invalid("an edit is still being added; wait for it before the commit")))
	}
	if b.err != nil {
		return BatchResult{}, b.err
	}
	defer b.abandon(errBatchEnded())
	if err := b.try.Check(b.edits); err != nil {
		return BatchResult{}, withOp(opBatch, err)
	}
	if b.view != nil && b.added == 0 {
		return BatchResult{}, nil // its reads were true together
	}
	if b.view != nil {
		for _, coarse := range b.view.staging.Coarse() {
			b.edits, b.labels = append(b.edits, coarse), append(b.labels, editLabel{})
		}
	}
	edits := commit.Edits{List: b.edits, Together: !b.separable, Carried: readset.Carried(b.tree.context())}
	r, err := db.engine().Apply(b.turn.within(b.tree.context()), &engine.Change{Edits: edits, Drafts: b.drafts})
	if err != nil {
		return BatchResult{}, b.explain(err)
	}
	result := BatchResult{r.Revision, make([]Record, b.added)}
	for i := range r.Nodes {
		if r.Nodes[i].Entity != catalog.Root {
			result.Records[b.labels[i].index] = newRecord(&r.Nodes[i])
		}
	}
	return result, nil
}

// Close abandons the batch unless it was committed, and frees the space of its content. It may be
// called again, and returns nil.
func (b *Batch) Close() error {
	if b.tree.db.enter() == nil { // or else the database's Close ends it
		defer b.tree.db.calls.Done()
		b.shut()
	}
	return nil
}

func (b *Batch) shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = errBatchEnded()
	b.abandon(nil)
}

// abandon frees the content that was not committed, and ends the batch with err unless it has ended.
// b.mu is held.
func (b *Batch) abandon(err error) {
	b.turn.end()
	for _, d := range b.drafts {
		if d != nil {
			d.Abandon()
		}
	}
	endsTry := b.try != nil && b.content != nil
	switch {
	case endsTry && b.view != nil:
		b.try.End(b.edits, b.view.snapshot.at, b.view.unpin)
	case endsTry:
		b.try.End(b.edits, 0, nil)
	case b.view != nil:
		b.view.unpin()
	}
	b.edits, b.labels, b.drafts, b.content, b.view = nil, nil, nil, nil, nil
	b.err = cmp.Or(b.err, err)
	b.tree.db.untrack(b)
}

func errBatchEnded() error {
	return &Error{Status: StatusClosed, Op: opBatch, Message: "the batch has ended; begin another"}
}

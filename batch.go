package stardust

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/tree"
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
}

// Batch is a transaction: edits by path that become one revision, or nothing.
//
// The edits take effect at Commit, in their order, and each sees those before it. Until then no read
// sees them, and other writers go on. Content is stored as it is added, so a batch may be larger
// than memory. An expected revision is always the one from before the batch.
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

	mu     sync.Mutex
	edits  []commit.Edit
	labels []editLabel
	drafts []*payload.Draft // the content of each edit, or nil
	adding int              // edits whose calls have not returned
	err    error            // what ended the batch
}

// editLabel names an edit in an error.
type editLabel struct{ verb, path string }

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

func (l editLabel) fail(index int, cause error) error {
	inner, _ := errors.AsType[*Error](withOp(opBatch, cause))
	return &EditError{index, l.verb, l.path, inner}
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
// If the tree cannot be written, [Batch.Err] says so.
func (v Tree) NewBatch(options *BatchOptions) *Batch {
	b := &Batch{tree: v, limit: cmp.Or(orZero(options).MaxEdits, MaxEdits), separable: orZero(options).Separable}
	err := v.writable()
	if err == nil {
		err = v.db.track(b)
	}
	b.err = withOp(opBatch, err)
	return b
}

// Transact calls fn with a new batch, and commits that if fn returns nil. It returns fn's error, or
// what [Batch.Commit] returns. It does not try again after a conflict.
func (v Tree) Transact(fn func(*Batch) error) (BatchResult, error) {
	b := v.NewBatch(nil)
	defer func() { _ = b.Close() }() // always nil
	if err := fn(b); err != nil {
		return BatchResult{}, err
	}
	return b.Commit()
}

// Err returns what has ended the batch, or nil while it takes edits.
func (b *Batch) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// add appends the edit that prepare returns, with its content if it has any. prepare runs without
// the lock, since it may wait for a caller's reader.
func (b *Batch) add(verb, path string, prepare func() (commit.Edit, *payload.Draft, error)) error {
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
	label := editLabel{verb, path}
	b.drafts = append(b.drafts, draft)
	if err != nil {
		err = label.fail(len(b.edits), err)
	}
	if err != nil || b.err != nil {
		b.abandon(err)
		return b.err
	}
	b.edits = append(b.edits, edit)
	b.labels = append(b.labels, label)
	return nil
}

// admit counts an edit as under way, and returns why it cannot be added.
func (b *Batch) admit() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adding++
	if b.err == nil && len(b.edits)+b.adding > b.limit {
		return invalid("a batch takes at most %d edits", b.limit)
	}
	return cmp.Or(b.err, b.tree.context().Err())
}

// Commit makes the edits one durable revision, and ends the batch. After an error nothing has changed
// and no content is left, unless the code is CodeUnknownOutcome.
//
// The refusal of an edit is an [*EditError] around what the same call of [Tree] returns. Only, a file
// that was expected and is gone is always a conflict: StatusConflict with CodeStaleRevision. Commit
// returns StatusInvalidArgument while an edit is being added, and if the batch changes more than
// a million names and attributes, or 32 MiB of them.
func (b *Batch) Commit() (BatchResult, error) {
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
	onlyDeletes := !slices.ContainsFunc(b.labels, func(l editLabel) bool { return l.verb != verbDelete })
	nodes, revision, err := db.engine.Batch(b.tree.context(), b.edits, b.drafts, onlyDeletes, b.separable)
	refused, ok := errors.AsType[*commit.EditError](err)
	if ok {
		return BatchResult{}, b.labels[refused.Index].fail(refused.Index, refused.Err)
	}
	if err != nil {
		return BatchResult{}, withOp(opBatch, err)
	}
	result := BatchResult{revision, make([]Record, len(nodes))}
	for i := range nodes {
		if nodes[i].Entity != catalog.Root {
			result.Records[i] = newRecord(&nodes[i])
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
	for _, d := range b.drafts {
		if d != nil {
			d.Abandon()
		}
	}
	b.edits, b.labels, b.drafts = nil, nil, nil
	b.err = cmp.Or(b.err, err)
	b.tree.db.untrack(b)
}

func errBatchEnded() error {
	return &Error{Status: StatusClosed, Op: opBatch, Message: "the batch has ended; begin another"}
}

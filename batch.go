package stardust

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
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

// The words for edits in messages.
const (
	verbPut     = "put"
	verbMkdir   = "mkdir"
	verbRename  = "rename"
	verbDelete  = "delete"
	verbPatch   = "patch"
	verbRequire = "require"
)

// Put adds a [Tree.Put]. It reads and stores the content now. An error of the reader is the cause of
// the one that it returns.
func (b *Batch) Put(path string, from io.Reader, options *PutOptions) error {
	return b.addFile(path, options, func() (*payload.Draft, error) {
		stream, err := b.tree.Waiting().upload()
		if err != nil {
			return nil, err
		}
		defer func() { _ = stream.Close() }() // always nil
		stream.activity = b.turn.activity()
		if _, err := stream.ReadFrom(from); err != nil {
			return nil, err
		}
		return stream.detach()
	})
}

// WriteFile is [Batch.Put] of bytes in memory. It does not keep them.
func (b *Batch) WriteFile(path string, data []byte, options *PutOptions) error {
	if b.tree.writable() == nil && b.tree.db.engine().SendsContent() {
		held, err := b.HoldFile(path, data, options)
		if held {
			return err
		}
	}
	if len(data) > chunk.Max { // worth several processors
		return b.Put(path, bytes.NewReader(data), options)
	}
	return b.addFile(path, options, func() (*payload.Draft, error) {
		db := b.tree.db
		if err := db.enter(); err != nil {
			return nil, err
		}
		defer db.calls.Done()
		return db.engine().Payloads.DraftOf(b.tree.context(), data)
	})
}

// HoldFile is [Batch.WriteFile] that waits for neither the disk nor another process: it keeps a copy of the bytes
// until the commit. It does nothing, and reports false, for more than 64 KiB or if the memory budget has no room.
func (b *Batch) HoldFile(path string, data []byte, options *PutOptions) (held bool, _ error) {
	if b.Err() != nil {
		return true, b.Err()
	}
	d := b.tree.db.engine().Payloads.Hold(data)
	if d == nil {
		return false, nil
	}
	err := b.addFile(path, options, func() (*payload.Draft, error) { return d, nil })
	if err != nil {
		d.Abandon()
	}
	return true, err
}

// PutUpload adds a [Tree.PutUpload]. The upload can only be closed afterwards.
func (b *Batch) PutUpload(path string, upload *Upload, options *PutOptions) error {
	return b.addFile(path, options, func() (*payload.Draft, error) {
		stream := upload.plugin()
		if stream == nil || stream.db != b.tree.db {
			return nil, invalid("upload: does not belong to this database")
		}
		return stream.detach()
	})
}

// detach ends an upload, and returns its content for the caller to publish or abandon.
func (s *PluginStream) detach() (d *payload.Draft, err error) {
	err = s.write(opBatch, func(u *payload.Upload) (err error) {
		d, err = s.draftOf(u)
		return err
	})
	return d, err
}

// draftOf is detach within a call of the stream.
func (s *PluginStream) draftOf(u *payload.Upload) (*payload.Draft, error) {
	if s.db.engine().SendsContent() && !payload.IsAppend(s.ctx) { // a holder would cut it as an upload
		held := u.Hold()
		if held != nil {
			return held, nil
		}
	}
	return u.Detach(s.ctx)
}

// addFile adds a put of the content that store returns.
func (b *Batch) addFile(path string, options *PutOptions, store func() (*payload.Draft, error)) error {
	return b.add(verbPut, path, func() (commit.Edit, *payload.Draft, error) {
		file, err := b.tree.newFile(path, options)
		if err != nil {
			return file, nil, err
		}
		d, err := store()
		if err != nil {
			return file, nil, err
		}
		if payload.IsRewrite(b.tree.context()) {
			d.OfferRecords(b.tree.context())
		}
		engine.Bring(&file, d)
		return file, d, nil
	})
}

// addEdit adds an edit that brings no content.
func (b *Batch) addEdit(verb, path string, prepare func() (commit.Edit, error)) error {
	return b.add(verb, path, func() (commit.Edit, *payload.Draft, error) {
		edit, err := prepare()
		return edit, nil, err
	})
}

// PutPublished adds a [Tree.PutPublished], which copies a file without reading it. The content of
// this batch's earlier edits counts as published.
func (b *Batch) PutPublished(path string, digest Digest, options *PutOptions) error {
	return b.addEdit(verbPut, path, func() (commit.Edit, error) {
		file, err := b.tree.newFile(path, options)
		file.Digest, file.Copied = digest, true
		return file, err
	})
}

// Mkdir adds a [Tree.Mkdir].
func (b *Batch) Mkdir(path string, options *MkdirOptions) error {
	return b.addEdit(verbMkdir, path, func() (commit.Edit, error) { return b.tree.db.mkdirEdit(path, orZero(options)) })
}

// Rename adds a [Tree.Rename].
func (b *Batch) Rename(from, to string, options *RenameOptions) error {
	return b.addEdit(verbRename, from, func() (commit.Edit, error) { return renameEdit(from, to, orZero(options)) })
}

// Delete adds a [Tree.Delete].
func (b *Batch) Delete(path string, options *DeleteOptions) error {
	return b.addEdit(verbDelete, path, func() (commit.Edit, error) { return deleteEdit(path, orZero(options)) })
}

// Patch adds a [DB.Patch] of the attributes of the node at a path.
func (b *Batch) Patch(path string, patch *Document, expectedRevision int64) error {
	return b.addEdit(verbPatch, path, func() (commit.Edit, error) {
		at, badPath := splitTarget(path, expectedRevision, "patched")
		changes, err := b.tree.db.patchChanges(patch)
		return commit.Edit{Verb: commit.Patch, At: at, Expected: expectedRevision, Changes: changes}, cmp.Or(badPath, err)
	})
}

// Require adds an edit that changes nothing, but refuses the batch with CodeStaleRevision unless the
// node at a path has a revision. Use it for a file that was read outside the batch. Zero only requires that the
// node exists.
func (b *Batch) Require(path string, revision int64) error {
	return b.addEdit(verbRequire, path, func() (commit.Edit, error) {
		at, err := splitTarget(path, revision, "required")
		return commit.Edit{Verb: commit.Require, At: at, Expected: revision}, err
	})
}

// RequireFree is [Batch.Require] for a path that must not exist. It refuses with CodeNameTaken.
func (b *Batch) RequireFree(path string) error {
	return b.addEdit(verbRequire, path, func() (commit.Edit, error) {
		at, err := splitPath(path)
		return commit.Edit{Verb: commit.RequireFree, At: at}, err
	})
}

// heldTurn is the turn of a batch.
type heldTurn struct {
	*engine.Turn
	unwatch [2]func() bool
}

// takeExclusiveTurn waits for a turn that lasts as long as the batch.
func (b *Batch) takeExclusiveTurn(timeout time.Duration) error {
	wait := b.tree.context()
	if timeout != 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(wait, timeout)
		defer cancel()
	}
	return b.takeTurn(wait, 0)
}

// takeTurn waits for the batch's turn, until wait ends. The batch begins anew then.
func (b *Batch) takeTurn(wait context.Context, patience time.Duration) error {
	db := b.tree.db
	return db.run(wait, opBatch, func(ctx context.Context) error {
		turn, err := db.engine().TakeTurn(ctx, patience)
		if err != nil {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if turn != nil { // nobody waits for a batch that can commit no more
			b.turn = &heldTurn{turn, [2]func() bool{context.AfterFunc(b.tree.context(), turn.End), context.AfterFunc(db.ctx, turn.End)}}
		}
		return b.begin()
	})
}

// activity returns where the batch records that it is in use. t may be nil.
func (t *heldTurn) activity() *commit.Activity {
	if t == nil {
		return nil
	}
	return t.Activity
}

// within returns the context for the batch's commit. t may be nil.
func (t *heldTurn) within(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return commit.WithTurn(ctx, t.ID)
}

// end lets other writers go on. t may be nil.
func (t *heldTurn) end() {
	if t == nil {
		return
	}
	for _, stop := range t.unwatch {
		stop()
	}
	t.End()
}

// Transact calls fn with a new batch, and commits that if fn returns nil. It returns fn's error, or
// what [Batch.Commit] returns. That may be a conflict: see [Tree.Exclusively] and [Tree.Atomically].
func (v Tree) Transact(fn func(*Batch) error) (BatchResult, error) { return v.NewBatch(nil).run(fn) }

// Exclusively is [Tree.Transact] with a batch that has [BatchOptions.Exclusive]. It calls fn once, while all
// other writers of this machine wait. If the batch does not get its turn, it does not call fn.
func (v Tree) Exclusively(fn func(*Batch) error) (BatchResult, error) {
	b := v.NewBatch(&BatchOptions{Exclusive: true})
	if err := b.Err(); err != nil {
		return BatchResult{}, err
	}
	return b.run(fn)
}

// Atomically is [Tree.Transact] that calls fn again, with a new batch, when another writer has changed what
// the batch depends on. So fn must have no other effects than its edits. The call that is committed is always the last.
//
// The first try locks nothing. A later one waits for its turn, and other writers then wait for it for at most two seconds.
// It yields sooner to a write whose deadline is near.
//
// A reader that one call of fn has read is used up in the next. For an upload, use [Tree.Exclusively], which runs once.
//
// It returns the last conflict, of CodeStaleRevision, once the deadline of the tree's context has come. It
// returns one at once that is not [Batch.Retryable].
func (v Tree) Atomically(fn func(*Batch) error) (BatchResult, error) {
	retry := v.NewRetry()
	defer retry.Close()
	var failure error
	for {
		b, err := retry.Next(failure)
		if err != nil {
			return BatchResult{}, err
		}
		result, err := b.run(fn)
		if err == nil {
			return result, nil
		}
		failure = err
	}
}

// run calls fn, commits the batch if that returns nil, and closes it.
func (b *Batch) run(fn func(*Batch) error) (BatchResult, error) {
	defer func() { _ = b.Close() }() // always nil
	if err := fn(b); err != nil {
		return BatchResult{}, err
	}
	return b.Commit()
}

package stardust

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// DB is an open database file. All methods may be called concurrently. Close it
// when done; calls after that return StatusClosed.
type DB struct {
	options Options
	// temporary is the directory that Close removes, or empty.
	temporary string
	// opened is the engine that Open made. If that is a guest and has taken over, held is the same file,
	// open for writing; see findHolder. latest is held's engine from then on, and opened until then.
	opened    *engine.Engine
	held      *DB
	latest    atomic.Pointer[engine.Engine]
	reopening reopening

	// calls counts the calls and streams under way, so that Close can wait
	// for them; mu guards closing and streams.
	mu     sync.Mutex
	closed atomic.Bool
	calls  sync.WaitGroup
	// streams holds the open streams and batches; Close ends any that callers left open.
	streams map[resource]struct{}
	ctx     context.Context //nolint:containedctx // ends when the database closes; owned by it
	cancel  context.CancelCauseFunc
}

// engine returns the one that new calls use.
func (db *DB) engine() *engine.Engine { return db.newest().latest.Load() }

// Tree returns the operations on files, directories and payloads, on the latest
// state and in Go values.
func (db *DB) Tree() Tree { return Tree{db: db, at: catalog.Live} }

// Objects returns the same operations with documents, as docs/reference/objects.md defines them.
func (db *DB) Objects() Objects { return Objects{db.Tree()} }

// Close waits for the calls under way, abandons unfinished uploads, commits
// what was queued, and closes the file: at rest it is one file. Streams that
// are still open return StatusClosed from then on, but close them all the same.
// A second Close returns StatusClosed.
//
// A holder also waits for a guest's exclusive batch that has its turn, for at most 30 seconds.
//
// Close does not wait for long calls to finish: imports, exports, checks and backups
// stop at their next step and return StatusClosed. A ReadFrom or WriteTo that is inside
// its caller's reader or writer is not waited for; it returns StatusClosed once that
// returns. Do not call Close from a callback of a long call: it would wait for itself.
func (db *DB) Close() error {
	if db == nil {
		return withOp("close", commit.ErrClosed)
	}
	db.mu.Lock()
	if db.closed.Load() {
		db.mu.Unlock()
		return withOp("close", commit.ErrClosed)
	}
	db.closed.Store(true)
	db.mu.Unlock()
	db.cancel(commit.ErrClosed)
	left := db.Leaving()
	db.calls.Wait()
	left()
	db.closeStreams()
	err := withOp("close", db.opened.Close())
	if db.held != nil {
		err = cmp.Or(db.held.Close(), err)
	}
	if db.newest() != db {
		err = db.reopening.successor.Load().Close() // the replaced file no longer matters
	}
	if db.temporary != "" {
		err = cmp.Or(err, withOp("close", os.RemoveAll(db.temporary)))
	}
	return err
}

// HoldWrites makes every write return StatusConflict with CodeWritesHeld until
// release is called, so that the file and its log can be copied by other means.
// It returns once the writes before it are durable. Several holds may overlap;
// calling release again does nothing. Open uploads may go on writing, but not
// finish.
//
// It returns StatusUnavailable on a read-only database, StatusCanceled when ctx
// ends first, and StatusClosed. A hold that is never released ends with the
// database.
func (db *DB) HoldWrites(ctx context.Context) (release func(), err error) {
	const op = "hold_writes"
	if err := db.enter(); err != nil {
		return nil, withOp(op, err)
	}
	defer db.calls.Done()
	if db.engine().Queue == nil {
		return nil, withOp(op, db.writable())
	}
	release, err = db.engine().Queue.Hold(ctx)
	return release, withOp(op, err)
}

// Owns reports whether a file is the database itself, or its log or shared
// memory, by whatever name or link it was opened: compare before storing a file,
// since a database that stores itself grows without end. [Tree.Import] and
// PluginStream.ReadFrom do so themselves.
func (db *DB) Owns(info fs.FileInfo) bool {
	if db == nil || info == nil {
		return false
	}
	return db.engine().Owns(info)
}

// enter marks a call as under way; the caller calls db.calls.Done.
func (db *DB) enter() error {
	if db == nil {
		return commit.ErrClosed
	}
	db.mu.Lock()
	if db.closed.Load() {
		db.mu.Unlock()
		return commit.ErrClosed
	}
	db.calls.Add(1)
	db.mu.Unlock()
	db.noticeRestore()
	db.engine().Container.WarnIfStale()
	return nil
}

// task marks a long call as under way, and returns a context that also ends when
// the database closes. The caller calls end with the call's error, which
// becomes StatusClosed when that is why it was canceled.
func (db *DB) task(ctx context.Context) (inner context.Context, end func(error) error, err error) {
	if err := db.enter(); err != nil {
		return nil, nil, err
	}
	inner, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(db.ctx, cancel)
	end = func(err error) error {
		stop()
		cancel()
		db.calls.Done()
		return db.closing(ctx, err)
	}
	return inner, end, nil
}

// run runs a long call as a task, and adds the operation's name to its error.
func (db *DB) run(ctx context.Context, op string, fn func(context.Context) error) error {
	inner, end, err := db.task(ctx)
	if err == nil {
		err = end(fn(inner))
	}
	return withOp(op, err)
}

// closing turns an error into StatusClosed when the end of db.ctx caused it,
// not the end of the caller's context.
func (db *DB) closing(ctx context.Context, err error) error {
	if errors.Is(asError(err), StatusCanceled) && ctx.Err() == nil && db.ctx.Err() != nil {
		return commit.ErrClosed
	}
	return err
}

// writable refuses a write before the caller puts any work into it.
func (db *DB) writable() error {
	if err := db.enter(); err != nil {
		return err
	}
	defer db.calls.Done()
	if db.engine().Queue == nil {
		return &Error{Status: StatusUnavailable, Code: CodeReadOnly, Message: "the database is open read-only"}
	}
	if db.engine().Queue.Held() {
		return commit.ErrHeld
	}
	return nil
}

// view runs queries, all on one snapshot when there are several. It runs fn
// once, or not at all.
func (db *DB) view(ctx context.Context, at int64, several bool, fn func(*catalog.View) error) error {
	if err := db.enter(); err != nil {
		return err
	}
	defer db.calls.Done()
	if several {
		return db.engine().Catalog.Read(ctx, at, fn)
	}
	return db.engine().Catalog.ReadOne(ctx, at, fn)
}

// commit queues a write and waits for it.
func (db *DB) commit(ctx context.Context, w commit.Write) (int64, error) {
	if err := db.enter(); err != nil {
		return 0, err
	}
	defer db.calls.Done()
	return db.engine().Queue.Commit(ctx, w)
}

// Info describes a database.
type Info struct {
	Path     string `json:"path"`
	Format   int    `json:"format"`   // version of the file's format
	Identity string `json:"identity"` // unique to this file; never changes
	FileSize int64  `json:"fileSize"` // in bytes, including what is reserved ahead while it is open

	LastRevision int64 `json:"lastRevision"`
	Files        int64 `json:"files"`
	Directories  int64 `json:"directories"`
	Payloads     int64 `json:"payloads"`
	PayloadBytes int64 `json:"payloadBytes"` // before deduplication
	Chunks       int64 `json:"chunks"`
	ChunkBytes   int64 `json:"chunkBytes"`  // shared chunks once
	StoredBytes  int64 `json:"storedBytes"` // size of the chunks in the file, compressed or not

	// MissingChunks and MissingBytes are the part of Chunks and ChunkBytes stored only
	// in the bucket that the file replicates.
	MissingChunks int64 `json:"missingChunks,omitempty"`
	MissingBytes  int64 `json:"missingBytes,omitempty"`

	// Compression is the compression used for new chunks.
	Compression Compression `json:"compression"`
	// Encrypted reports whether the file is encrypted.
	Encrypted bool `json:"encrypted,omitempty"`
	// FastCommits reports whether that option is on; see [DB.SetFastCommits].
	FastCommits bool `json:"fastCommits,omitempty"`
}

// Info describes the database and its contents. It works without the objects plugin. It
// returns StatusClosed, StatusIO, or StatusEvaluationFailed when stored metadata is
// damaged.
func (db *DB) Info() (Info, error) {
	var info Info
	err := db.viewLatest(context.Background(), true, func(v *catalog.View) (err error) {
		info = Info{Path: db.engine().Container.Path(), Format: db.engine().Container.Format(), Identity: db.engine().Identity(), Encrypted: db.Encrypted()}
		if info.LastRevision, err = v.LastRevision(); err != nil {
			return err
		}
		totals, err := v.Totals()
		if err != nil {
			return err
		}
		info.Files, info.Directories = totals.Files, totals.Directories
		info.Payloads, info.PayloadBytes = totals.Payloads, totals.PayloadBytes
		info.Chunks, info.ChunkBytes, info.StoredBytes = totals.Chunks, totals.Bytes, totals.Stored
		info.MissingChunks, info.MissingBytes = totals.Missing, totals.MissingBytes
		compression, err := engine.Compression(v)
		if err != nil {
			return err
		}
		info.Compression = Compression(compression)
		info.FastCommits, err = v.FastCommits()
		if err != nil {
			return err
		}
		info.FileSize, err = db.engine().Size()
		return err
	})
	return info, withOp("info", err)
}

// A live database may have to catch up with its bucket before a read; internal/db/engine/live.go has the rules.

// beforeRead precedes a read at a revision, or of the latest state.
func (db *DB) beforeRead(ctx context.Context, at int64) error {
	if at != catalog.Live || !db.mayHaveBucket() {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).BeforeRead)
}

// beforeDecision precedes reads that lead to a write, or to its refusal.
func (db *DB) beforeDecision(ctx context.Context) error {
	if !db.mayHaveBucket() {
		return nil
	}
	return db.catchUp(ctx, (*engine.Engine).BeforeDecision)
}

// mayHaveBucket is also true of a blank file, in whose place the next call may find a live one.
func (db *DB) mayHaveBucket() bool {
	return db != nil && (db.reopening.blank.Load() || db.engine().HasBucket())
}

func (db *DB) catchUp(ctx context.Context, rule func(*engine.Engine, context.Context) error) error {
	inner, end, err := db.task(ctx)
	if err != nil {
		return err
	}
	return end(rule(db.engine(), inner))
}

// viewLatest is view for a read whose answer the next commit may change.
func (db *DB) viewLatest(ctx context.Context, several bool, fn func(*catalog.View) error) error {
	if err := db.beforeRead(ctx, catalog.Live); err != nil {
		return err
	}
	return db.view(ctx, catalog.Live, several, fn)
}

// viewReaching is view for a read about one revision, which another machine may have committed.
func (db *DB) viewReaching(revision int64, fn func(*catalog.View) error) error {
	ctx := context.Background()
	last, err := db.lastRevision(ctx)
	if err == nil && last < revision {
		err = db.beforeDecision(ctx)
	}
	if err != nil {
		return err
	}
	return db.view(ctx, catalog.Live, true, fn)
}

// local returns the tree as this file has it, for a caller that has caught up or does not need to.
func (v Tree) local() Tree {
	v.isLocal = true
	return v
}

// readable returns nil once the tree may be read.
func (v Tree) readable() error {
	if err := v.enabled(); err != nil || v.isLocal {
		return err
	}
	return v.db.beforeRead(v.context(), v.at)
}

// checkEarly refuses a write before its content is read. A refusal counts only on the latest state.
func (v Tree) checkEarly(check func(*catalog.Lookup) error) error {
	err := v.local().look(check)
	if err == nil || !v.db.engine().HasBucket() {
		return err
	}
	if err := v.db.beforeDecision(v.context()); err != nil {
		return err
	}
	return v.local().look(check)
}

// A handle normally stays with the file that it has opened. It moves on to the one now at its path in two cases,
// in which that has all that the old one had:
//
//   - A worker has made a blank file on a new disk, and a restore from a bucket has replaced it.
//   - A reader's replica in the cache was deleted, and cloned again.
//
// New calls then use the successor. The old file stays open for what is under way.

// blankCheckEvery is after how many calls a handle looks whether its file is still blank.
const blankCheckEvery = 16

type reopening struct {
	successor atomic.Pointer[DB]
	blank     atomic.Bool // the file was blank when that was last checked

	mu    sync.Mutex // held while a blank file is looked at
	calls int
}

// newest returns the last successor, or the database itself.
func (db *DB) newest() *DB {
	for {
		successor := db.reopening.successor.Load()
		if successor == nil {
			return db
		}
		db = successor
	}
}

// reopen makes the file that is now at the path the successor. A call must be under way.
func (db *DB) reopen() error {
	o := db.options
	o.MustExist, o.Maintain = true, false // this handle's maintenance goes on
	successor, err := Open(db.opened.Container.Path(), &o)
	if err == nil {
		db.newest().reopening.successor.Store(successor)
	}
	return err
}

// noticeRestore reopens a blank file that has been replaced. A call must be under way.
func (db *DB) noticeRestore() {
	r := &db.reopening
	if !r.blank.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	file := db.engine().Container
	replaced := file.IsReplaced()
	if replaced || r.calls%blankCheckEvery == 0 {
		r.blank.Store(r.blank.Load() && db.isBlank())
	}
	if !replaced || !r.blank.Load() {
		return
	}
	err := db.reopen()
	if err != nil {
		db.options.Logger.Warn("the empty database was replaced by a file that cannot be opened", "path", file.Path(), "error", err)
	}
	r.blank.Store(errors.Is(err, container.ErrLocked)) // which may pass
}

// isBlank reports whether a restore may replace the file.
func (db *DB) isBlank() (blank bool) {
	tables := db.engine().Catalog
	err := tables.Read(context.Background(), catalog.Live, func(v *catalog.View) (err error) {
		blank, err = v.IsBlank()
		return err
	})
	return err == nil && blank && !tables.IsLive()
}

// SetFastCommits turns a stored option of the file on or off, for all processes. With it, a commit of less than
// 16 KiB of new content flushes the disk once instead of twice, and is as durable. Release 0.7 refuses the file
// until it is turned off again. Backups keep it; buckets and their clones do not.
//
// It returns StatusConflict with CodeInUse while a process of release 0.7 or earlier has the file open, or on
// Windows any other process. It also returns the errors of any write.
func (db *DB) SetFastCommits(ctx context.Context, on bool) error {
	const op = "fast_commits"
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	return db.run(ctx, op, func(ctx context.Context) error { return db.engine().SetFastCommits(ctx, on) })
}

// applyFastCommits does what the options of an Open say.
func (db *DB) applyFastCommits() {
	o := &db.options
	if !o.FastCommits && !o.endsFastCommits {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), engine.TakeoverTimeout)
	defer cancel()
	if err := db.SetFastCommits(ctx, o.FastCommits); err != nil {
		o.Logger.Warn("the option fast_commits was not applied", "path", db.opened.Container.Path(), "error", err)
	}
}

// Scratch holds payloads that are uploaded only to become part of another, such as the parts of
// a multipart upload. No forget frees them while it holds them. After Release, or once the
// database was closed, the next forget frees those that no file names and nobody else uploaded.
// Its methods may be called concurrently.
type Scratch struct{ held *engine.Scratch }

// NewScratch returns a scratch that holds nothing yet.
func (db *DB) NewScratch() Scratch { return Scratch{db.engine().NewScratch()} }

// Context returns a context for [Tree.WithContext]: the scratch holds the uploads that
// finish with it.
func (s Scratch) Context(ctx context.Context) context.Context { return s.held.Context(ctx) }

// Release ends the scratch. It may be called again.
func (s Scratch) Release() { s.held.Release() }

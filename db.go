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

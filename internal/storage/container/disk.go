package container

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/system"
)

// disk is the open file: everything that is read from it and written to it,
// except the locks, goes through here.
type disk struct {
	file  *os.File
	hook  Hook
	claim *claim

	// forgiving reads bad sectors as zeros, for a Wreck.
	forgiving bool

	// holder is the process that the first note must name; zero when it is not checked.
	holder      atomic.Int64
	overwritten atomic.Bool

	pages    atomic.Uint64 // writes of pages that were begun
	failures atomic.Uint64 // of syncs

	syncing sync.Mutex // held during a sync; guards what follows
	durable uint64     // writes of pages that a good sync covers
	// A failed sync may have lost these, and their writer doesn't know yet.
	pagesLost, recordsLost bool
}

func (d *disk) readAt(p []byte, off int64) (int, error) {
	if d.forgiving {
		return readAround(d.file, p, off)
	}
	return d.file.ReadAt(p, off)
}

// ReadEach fills the pieces from consecutive bytes, with one read for each.
func ReadEach(file io.ReaderAt, off int64, pieces [][]byte) error {
	for _, p := range pieces {
		if _, err := file.ReadAt(p, off); err != nil {
			return err
		}
		off += int64(len(p))
	}
	return nil
}

// readAround is ReadAt, with zeros for the pages that the medium cannot read.
func readAround(file io.ReaderAt, p []byte, off int64) (n int, err error) {
	n, err = file.ReadAt(p, off)
	if !system.Is(err, syscall.EIO) {
		return n, err
	}
	for err = nil; n < len(p) && err == nil; {
		at := off + int64(n)
		page := p[n:min(len(p), n+int(PageSize-at%PageSize))]
		var got int
		got, err = file.ReadAt(page, at)
		if system.Is(err, syscall.EIO) {
			clear(page)
			got, err = len(page), nil
		}
		n += got
	}
	return n, err
}

// write writes the pieces one after the other. A failed write may have written
// some of them.
func (d *disk) write(off int64, pieces ...[]byte) error {
	err := d.change(Op{Kind: OpWrite, Offset: off, Data: pieces}, func() error { return writePieces(d.file, off, pieces) })
	if errors.Is(err, fs.ErrPermission) && system.HasMandatoryLocks(d.file.Name()) {
		return fmt.Errorf("%s: %w", system.MandatoryLocksAdvice, err)
	}
	return err
}

// change runs an operation, unless the file has become another one.
func (d *disk) change(op Op, do func() error) error {
	return d.hook.run(op, func() error {
		if err := d.unchanged(); err != nil {
			return err
		}
		return do()
	})
}

// writePage writes a page and remembers that it is not durable yet.
func (d *disk) writePage(off int64, page []byte) error {
	d.pages.Add(1)
	return d.write(off, page)
}

// sync makes everything written before durable, and the file's size.
//
// The kernel tells only one sync what it could not write, and a later good one proves
// nothing about that. So the next sync of SQLite's pages and the next of the heap's records
// fail with ErrSyncLost, which makes them write again, as does any sync that was waiting.
func (d *disk) sync(why SyncReason) error {
	failures := d.failures.Load()
	d.syncing.Lock()
	defer d.syncing.Unlock()
	begun := d.pages.Load()
	err := d.hook.run(Op{Kind: OpSync, Why: why}, func() error { return syncFile(d.file) })
	if err == nil {
		d.durable = begun
	} else {
		d.failures.Add(1)
		d.pagesLost, d.recordsLost = d.pagesLost || d.pages.Load() > d.durable, true
	}
	lost := d.failures.Load() != failures
	switch why {
	case SyncPages:
		lost, d.pagesLost = d.pagesLost, false
	case SyncRecords:
		lost, d.recordsLost = d.recordsLost, false
	}
	if err == nil && lost {
		return ErrSyncLost
	}
	return err
}

func (d *disk) truncate(size int64) error {
	return d.change(Op{Kind: OpTruncate, Offset: size}, func() error { return d.file.Truncate(size) })
}

func (d *disk) punch(off, n int64) (done bool, err error) {
	err = d.change(Op{Kind: OpPunch, Offset: off, Size: n}, func() (err error) {
		done, err = system.Punch(d.file, off, n)
		return err
	})
	return done, err
}

func (d *disk) size() (int64, error) {
	info, err := d.file.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) }

// isNoSpace reports whether the file cannot grow.
func isNoSpace(err error) bool { return system.IsFull(err) || system.Is(err, syscall.EFBIG) }

// OpKind is what an operation does.
type OpKind int

// The operations that change what is on the disk.
const (
	OpWrite OpKind = iota + 1
	OpTruncate
	OpPunch   // a range becomes a hole
	OpSync    // makes all earlier writes to the file durable
	OpCreate  // the file appears under its name
	OpRemove  // the file's name disappears
	OpSyncDir // names in the directory are durable
)

// String names the kind.
func (k OpKind) String() string {
	switch k {
	case OpWrite:
		return "write"
	case OpTruncate:
		return "truncate"
	case OpPunch:
		return "punch"
	case OpSync:
		return "sync"
	case OpCreate:
		return "create"
	case OpRemove:
		return "remove"
	case OpSyncDir:
		return "sync of directory"
	}
	return fmt.Sprintf("operation %d", int(k))
}

// SyncReason says why the database's file is synced. Each guards against a
// crash that would otherwise do harm.
type SyncReason string

// The reasons to sync the file.
const (
	SyncNew        SyncReason = "a new file, before it gets its name"
	SyncRecords    SyncReason = "records, before a catalog names them"
	SyncPages      SyncReason = "pages, before SQLite's log begins again"
	SyncExtent     SyncReason = "an extent, before the superblock names it"
	SyncSuperblock SyncReason = "a superblock, before it is used or the other slot is written"
	SyncLog        SyncReason = "the notes of a log, before it begins"
	SyncLogEnd     SyncReason = "the notes that a log has ended, before it is removed"
	SyncErased     SyncReason = "the zeros over old copies of the key slots, before a key is removed"
	SyncFinished   SyncReason = "the notes that a draft is one no more, before it is reported as made"
	SyncPushes     SyncReason = "the list of places, before the file is pushed to a new one"
	SyncInherited  SyncReason = "what a writer that died has left, before its successor builds on it"
	SyncReconciled SyncReason = "the first note, before the second or the log follow it back"
	SyncSize       SyncReason = "the file's size, before the superblock promises it"
)

// Op is one operation on the database's file or its write-ahead log.
type Op struct {
	Kind OpKind
	// WAL says that it is on the write-ahead log, not on the file itself.
	WAL bool
	// Offset is where a write or a hole begins, or the size that a truncation leaves.
	Offset int64
	// Size is how many bytes a hole takes.
	Size int64
	// Data are the pieces of a write. They are valid during the call only.
	Data [][]byte
	// Why a sync of the database's file is made.
	Why SyncReason
}

// Hook stands between a Container and its disk: it is called for every
// operation, calls do to let it happen, and returns the outcome. It may be
// called from many goroutines. Tests record crash images with it, and make
// operations fail. SQLite's shared memory, which is rebuilt after a crash, does
// not pass through it.
type Hook func(op Op, do func() error) error

func (h Hook) run(op Op, do func() error) error {
	if h == nil {
		return do()
	}
	return h(op, do)
}

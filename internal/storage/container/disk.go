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

// disk wraps the open database file. All reads and writes of the file go through it, but locks do not.
type disk struct {
	file     *os.File
	hook     Hook
	lockFile *lockFile

	// zeroesBadSectors makes unreadable pages read as zeros instead of failing. It is set for a DamagedFile.
	zeroesBadSectors bool

	// expectedPID is the process ID that the head control record must contain, or else the file was overwritten.
	// Zero disables the check.
	expectedPID atomic.Int64
	overwritten atomic.Bool

	pageWrites   atomic.Uint64 // number of page writes started
	syncFailures atomic.Uint64 // number of failed syncs

	syncMu            sync.Mutex // held during a sync; guards the fields below
	durablePageWrites uint64     // the value of pageWrites that the last successful sync covered
	// pagesLost and recordsLost are set when a failed sync may have lost SQLite's pages or the heap's chunk
	// records. Each is cleared once the writer of that data has been told.
	pagesLost, recordsLost bool
}

func (d *disk) readAt(p []byte, off int64) (int, error) {
	if d.zeroesBadSectors {
		return readSkippingBadSectors(d.file, p, off)
	}
	return d.file.ReadAt(p, off)
}

// ReadIntoBuffers fills the buffers in pieces from consecutive bytes of file, starting at off, with one read for each
// buffer.
func ReadIntoBuffers(file io.ReaderAt, off int64, pieces [][]byte) error {
	for _, p := range pieces {
		if _, err := file.ReadAt(p, off); err != nil {
			return err
		}
		off += int64(len(p))
	}
	return nil
}

// readSkippingBadSectors is like file.ReadAt, but returns zeros for each page that fails with EIO.
func readSkippingBadSectors(file io.ReaderAt, p []byte, off int64) (n int, err error) {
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

// write writes the pieces consecutively, starting at off. A failed write may have written some of the pieces.
func (d *disk) write(off int64, pieces ...[]byte) error {
	err := d.modify(Op{Kind: OpWrite, Offset: off, Data: pieces}, func() error { return writePieces(d.file, off, pieces) })
	if errors.Is(err, fs.ErrPermission) && system.HasMandatoryLocks(d.file.Name()) {
		return fmt.Errorf("%s: %w", system.MandatoryLocksAdvice, err)
	}
	return err
}

// modify runs do through the hook, unless another file was copied over this one or the lock file was lost.
func (d *disk) modify(op Op, do func() error) error {
	return d.hook.run(op, func() error {
		if err := d.checkNotOverwritten(); err != nil {
			return err
		}
		return do()
	})
}

// writePage writes a page and remembers that it is not durable yet.
func (d *disk) writePage(off int64, page []byte) error {
	d.pageWrites.Add(1)
	return d.write(off, page)
}

// sync makes all earlier writes, and the file's size, durable.
//
// The kernel reports a failed write to only one sync, and a later successful sync proves nothing about that write.
// So after a failure, the next sync of SQLite's pages and the next sync of the heap's records fail with
// ErrSyncLost, which makes their callers write the data again. Any other sync that was waiting during the failure
// returns ErrSyncLost too.
func (d *disk) sync(why SyncReason) error {
	failures := d.syncFailures.Load()
	d.syncMu.Lock()
	defer d.syncMu.Unlock()
	begun := d.pageWrites.Load()
	err := d.hook.run(Op{Kind: OpSync, SyncReason: why}, func() error { return syncFile(d.file) })
	if err == nil {
		d.durablePageWrites = begun
	} else {
		d.syncFailures.Add(1)
		d.pagesLost, d.recordsLost = d.pagesLost || d.pageWrites.Load() > d.durablePageWrites, true
	}
	lost := d.syncFailures.Load() != failures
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
	return d.modify(Op{Kind: OpTruncate, Offset: size}, func() error { return d.file.Truncate(size) })
}

func (d *disk) punchHole(off, n int64) (done bool, err error) {
	err = d.modify(Op{Kind: OpPunch, Offset: off, Size: n}, func() (err error) {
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

// OpKind is the kind of a file operation that a [Hook] sees.
type OpKind int

// The operations that change the state of the disk.
const (
	OpWrite OpKind = iota + 1
	OpTruncate
	OpPunch   // turns a range into a hole
	OpSync    // makes all earlier writes to the file durable
	OpCreate  // gives the file its name
	OpRemove  // removes the file's name
	OpSyncDir // makes the names in the directory durable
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

// SyncReason describes why the database's file is synced. Each sync guards against a crash that would otherwise do
// harm.
type SyncReason string

// The reasons to sync the file.
const (
	SyncNewFile              SyncReason = "a new file, before it gets its name"
	SyncRecords              SyncReason = "records, before a catalog names them"
	SyncPages                SyncReason = "pages, before SQLite's log begins again"
	SyncExtent               SyncReason = "an extent, before the superblock names it"
	SyncSuperblock           SyncReason = "a superblock, before it is used or the other slot is written"
	SyncWALStart             SyncReason = "the notes of a log, before it begins"
	SyncWALEnd               SyncReason = "the notes that a log has ended, before it is removed"
	SyncErasedKeySlots       SyncReason = "the zeros over old copies of the key slots, before a key is removed"
	SyncTemporaryFlagCleared SyncReason = "the notes that a draft is one no more, before it is reported as made"
	SyncRemoteList           SyncReason = "the list of places, before the file is pushed to a new one"
	SyncAfterCrash           SyncReason = "what a writer that died has left, before its successor builds on it"
	SyncRewoundControlRecord SyncReason = "the first note, before the second or the log follow it back"
	SyncSize                 SyncReason = "the file's size, before the superblock promises it"
)

// Op is one operation on the database's file or its write-ahead log.
type Op struct {
	Kind OpKind
	// WAL reports that the operation is on the write-ahead log, not on the database file.
	WAL bool
	// Offset is where a write or a hole begins, or the file's size after a truncation.
	Offset int64
	// Size is the length of a hole, in bytes.
	Size int64
	// Data are the pieces of a write. They are valid during the call only.
	Data [][]byte
	// SyncReason is the reason for a sync of the database's file.
	SyncReason SyncReason
}

// Hook intercepts a Container's file operations. It is called for every operation, calls do to perform the
// operation, and returns the result. It may be called from many goroutines. Tests use hooks to record crash images
// and to inject failures. Changes to SQLite's shared-memory file, which is rebuilt after a crash, bypass the hook.
type Hook func(op Op, do func() error) error

func (h Hook) run(op Op, do func() error) error {
	if h == nil {
		return do()
	}
	return h(op, do)
}

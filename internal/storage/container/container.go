package container

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Container is an open database file. All methods may be called concurrently. Close it only after every SQLite
// connection that was opened through it.
type Container struct {
	path              string
	vfsName           string
	readOnly          bool
	immutable         bool        // a reader that locks writers out, and uses none of SQLite's locks, WAL or shared memory
	overlay           *walOverlay // the WAL's pages for an immutable reader; nil if there are none
	base              *base       // nil unless the file is sparse
	disk              *disk
	locks             *locks
	pins              pins
	stampReader       stampReader
	diskReserve       diskReserve
	pageChecksummer   pageChecksummer
	lostWriteDetector *lostWriteDetector // nil in a read-only Container
	reservedBytes     int                // bytes at the end of each page that hold our checksum or encryption overhead
	identity          [16]byte
	key               seal.Key   // the file key; zero if the file is not encrypted
	keys              *seal.Keys // keys derived from key; nil if the file is not encrypted
	hook              Hook
	logger            *slog.Logger
	onUpgrade         func(from, to int)

	infoAtOpen       fs.FileInfo // the file's metadata when it was opened; nil in a DamagedFile
	mode             os.FileMode // the file's permissions, which new auxiliary files get too
	hadDamagedSlot   bool        // one superblock slot was damaged when the file was opened
	wasClosedCleanly bool        // the result of WasClosedCleanly
	isBesideWriter   bool        // the result of IsBesideWriter
	// discardsLastCommit is Options.DiscardLastCommit: open the file without an inherited last commit.
	discardsLastCommit bool
	extendToSize       int64 // size in bytes to which Begin must lengthen the file; see ExtendOnBegin

	// aux describes the auxiliary files. It is set when the file is opened, and does not change afterwards.
	aux auxState
	// changesAllowed is set by Begin. Until then nothing may be written to the file.
	changesAllowed atomic.Bool
	// openedWAL identifies the WAL file that this writer has opened. It is nil while there is none.
	openedWAL  atomic.Pointer[fs.FileInfo]
	shmWatcher shmWatcher
	// nextStaleCheck is the time of WarnIfStale's next check, in nanoseconds since processStart.
	nextStaleCheck atomic.Int64

	controlMu          sync.Mutex    // guards control, trailerWALPosition, controlNeedsWrite, and control record writes
	control            controlRecord // the current control record, as stored at the head of the file
	trailerWALPosition walPosition   // the WAL position stored in the trailer's control record
	controlNeedsWrite  bool          // the control records on disk may be out of date, as after a failed write
	// trailerControlOff is the file offset of the trailer's control record. It is zero in a file of version 1.
	trailerControlOff atomic.Int64

	// lastCommitFrames is the number of WAL frames up to the end of the last commit written, even if the WAL index
	// does not have that commit.
	lastCommitFrames atomic.Uint64
	// pendingErase is not nil while the WAL's last commit is a failed one. The function removes that commit from
	// the WAL.
	pendingErase atomic.Pointer[func() error]

	// pageExtents lists the extents that store SQLite's pages. The list is replaced as a whole, never modified.
	pageExtents atomic.Pointer[extents]

	// backedBytes is how many bytes of SQLite's database are known to have their space on the disk; see growth.go.
	backedBytes atomic.Int64
	// hasStraySuperblock is set while a slot may have a later superblock than the current one, as after a failed sync.
	hasStraySuperblock atomic.Bool
	// lastShortage is the error that TakeShortage returns next.
	lastShortage atomic.Pointer[error]

	// lastDamage is the error for the most recently found damaged page.
	lastDamage atomic.Pointer[error]

	closeOnce sync.Once

	mu                  sync.Mutex // guards the fields below
	superblock          superblock // the current superblock, as stored on disk
	intactSlot          int        // index of the superblock slot that is known to be intact
	slotIsDurable       bool       // the intact slot is known to be synced to disk
	tail                int64      // file offset at which the next range is allocated
	mayHaveStrayTrailer bool       // moving the trailer failed, so a copy may be in a range that is not known to be free
	closed              bool

	unusedRanges []Extent // unused ranges that TakeUnusedRanges has not handed out yet
}

// Path returns the absolute path of the file, without symbolic links.
func (c *Container) Path() string { return c.path }

// Stat describes the open file, even if another file is at its path by now.
func (c *Container) Stat() (fs.FileInfo, error) { return c.disk.file.Stat() }

// Identity returns 16 random bytes that distinguish this file from every other.
func (c *Container) Identity() [16]byte { return c.identity }

// Format returns the version of the file's format.
func (c *Container) Format() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int(c.superblock.version)
}

// WasClosedCleanly reports whether the file was in a cleanly closed state when it was opened: it had no WAL, and
// exactly the size that its superblock records. So it was not truncated, and has no data after its tail.
func (c *Container) WasClosedCleanly() bool { return c.wasClosedCleanly }

// IsBesideWriter reports whether the file was opened for reading while a writer had it open and had accepted it.
func (c *Container) IsBesideWriter() bool { return c.isBesideWriter }

// ReadOnly reports whether the file was opened for reading only.
func (c *Container) ReadOnly() bool { return c.readOnly }

// Close checkpoints any remaining WAL, truncates the file to its used size, syncs it and releases it. The database
// is then normally a single file. The Container is closed even when the error is not nil; a second Close does
// nothing.
func (c *Container) Close() error {
	var err error
	c.closeOnce.Do(func() { err = c.close(nil) })
	return err
}

// close implements Close. If beforeUnlock is not nil and nothing has failed, close calls it when the file is in its
// final state but still locked.
func (c *Container) close(beforeUnlock func() error) error {
	var err error
	begun := c.changesAllowed.Load()
	if begun {
		err = c.checkpoint()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if begun {
		err = errors.Join(err, c.finalizeFile())
	}
	c.closed = true
	vfs.Unregister(c.vfsName)
	c.stampReader.close()
	c.DropDiskReserve()
	if begun || c.readOnly {
		err = errors.Join(err, c.removeAuxFilesIfLast())
	} else {
		err = errors.Join(err, c.restoreSHM())
	}
	if err == nil && beforeUnlock != nil {
		err = beforeUnlock()
	}
	c.pins.markClosed()
	return errors.Join(err, c.overlay.close(), c.base.close(), c.disk.file.Close(), c.locks.Close(), c.disk.lockFile.release())
}

// finalizeFile prepares the file for closing. It makes the file's size and the superblock's tail equal to c.tail,
// and clears the writer from the control record. c.mu must be held.
func (c *Container) finalizeFile() error {
	size, err := c.disk.size()
	if err != nil {
		return err
	}
	if size != c.tail {
		// The superblock records a minimum size, so lower that size before truncating the file.
		if c.superblock.tail > c.tail {
			if err := c.writeSuperblock(c.superblock.extents, c.tail); err != nil {
				return err
			}
		}
		if err := c.disk.truncate(c.tail); err != nil {
			return err
		}
	}
	if c.superblock.tail != c.tail {
		if err := c.disk.sync(SyncSize); err != nil {
			return err
		}
		c.slotIsDurable = true
		if err := c.writeSuperblock(c.superblock.extents, c.tail); err != nil {
			return err
		}
	}
	// No sync is needed: the holder's name is informational, and the lock is authoritative. The control record's
	// WAL position was synced when the WAL ended.
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	c.control.holder, c.control.hasLockFile = Holder{}, false
	err = c.writeControlAt(headControlOff)
	c.disk.expectedPID.Store(0)
	return err
}

// removeAuxFilesIfLast removes an empty WAL, the shared-memory file and a stale guest socket, if nobody else has
// the database open.
func (c *Container) removeAuxFilesIfLast() error {
	if c.immutable || c.CheckStillAtPath() != nil || c.checkNoNewLockFile() != nil {
		return nil
	}
	if err := c.locks.Set(fileOpenLockByte, true); err != nil {
		return nil // the file is open elsewhere, or this process may not write: leave the removal to others
	}
	c.removeSocket()
	info, err := os.Stat(c.walPath())
	switch {
	case err == nil && info.Size() > 0:
		return nil // the next writer must recover this WAL
	case err == nil:
		err = c.removeWAL(system.Remove)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if c.CheckStillAtPath() != nil {
		return err
	}
	return errors.Join(err, removeIfExists(c.shmPath()))
}

// removeWAL calls remove with the WAL's path. It does nothing if the database file has moved, since the WAL at that
// path may then belong to another file.
func (c *Container) removeWAL(remove func(path string) error) error {
	return c.hook.run(Op{Kind: OpRemove, WAL: true}, func() error {
		if c.CheckStillAtPath() != nil {
			return nil
		}
		err := remove(c.walPath())
		if !c.exists(c.walPath()) {
			c.openedWAL.Store(nil)
		}
		return err
	})
}

func (c *Container) dir() string { return filepath.Dir(c.path) }

// Holder identifies the process that has a file open for writing. It is informational and may be out of date; the
// lock is authoritative.
type Holder struct {
	PID  int64
	Host string
}

func thisProcess() Holder {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return Holder{PID: int64(os.Getpid()), Host: host}
}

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

// Container is an open file. All methods may be called concurrently. Close it
// after every SQLite connection that was opened through it.
type Container struct {
	path      string
	vfsName   string
	readOnly  bool
	immutable bool        // at rest and pinned: no locks, log or shared memory of SQLite's
	resting   *restingLog // the log of an immutable file, if it has one
	disk      *disk
	locks     *locks
	pins      pins
	stamps    stamps
	reserve   reserve
	sums      pageSums
	ledger    *ledger // nil unless it may write
	reserved  int     // bytes of each page that are ours
	identity  [16]byte
	key       seal.Key   // of an encrypted file
	keys      *seal.Keys // nil in a plain one
	hook      Hook
	log       *slog.Logger
	upgraded  func(from, to int)

	opened  fs.FileInfo // the file as it was then; nil in a Wreck
	mode    os.FileMode // of the file, and so of its side files
	damaged bool        // one slot was damaged when the file was opened
	settled bool        // see Settled
	// voidsLast is Options.WithoutLastCommit.
	voidsLast bool
	extended  int64 // see Extend

	// side is set when the file is opened, and does not change after.
	side side
	// begun says that the file may be changed.
	begun atomic.Bool
	// ownLog is the log that a writer has opened, nil while there is none.
	ownLog   atomic.Pointer[fs.FileInfo]
	ownIndex ownIndex
	// nextLook is when WarnIfStale looks again, in nanoseconds since processStart.
	nextLook atomic.Int64

	notes        sync.Mutex // guards log0, behind and notesOwed, and the writing of notes
	log0         note       // the note as it is at the head
	behind       mark       // the log recorded in the trailer's note
	notesOwed    bool       // the last attempt to write both notes failed
	trailerNote  atomic.Int64
	flushesFirst atomic.Bool // see FlushFirstLogPosition

	// logged is where the log's last commit ends, in frames, whether or not the index has it.
	logged atomic.Uint64
	// unerased is not nil while that commit is one that has failed. It erases it.
	unerased atomic.Pointer[func() error]

	// pages is where SQLite's pages are stored. It is replaced as a whole.
	pages atomic.Pointer[extents]

	// lastDamage is the page that was found damaged last.
	lastDamage atomic.Pointer[error]

	closing sync.Once

	mu      sync.Mutex // guards what follows
	super   superblock // as it is on the disk
	slot    int        // the slot that is known to be intact
	durable bool       // that slot is known to be on the disk
	tail    int64      // where the next range is taken from
	strayed bool       // a move of the trailer failed: a copy may be in a range not known to be free
	closed  bool

	leftovers []Extent // see Leftovers
}

// Path returns the absolute path of the file, without symbolic links.
func (c *Container) Path() string { return c.path }

// Stat describes the open file, even if something else is at its path by now.
func (c *Container) Stat() (fs.FileInfo, error) { return c.disk.file.Stat() }

// Identity returns 16 random bytes that distinguish this file from every other.
func (c *Container) Identity() [16]byte { return c.identity }

// Format returns the version of the file's format.
func (c *Container) Format() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int(c.super.version)
}

// WasClosedCleanly reports whether the file was as a clean close left it when it was
// opened, and exactly as long as its superblock promises: nothing was cut off,
// and nothing follows what is in use.
func (c *Container) WasClosedCleanly() bool { return c.settled }

// ReadOnly reports whether the file was opened for reading only.
func (c *Container) ReadOnly() bool { return c.readOnly }

// Close trims the file to what is used, makes it durable and releases it. At
// rest the file is alone: a log that a connection left is written back first.
// The Container is closed even when the error is not nil; a second Close does
// nothing.
func (c *Container) Close() error {
	var err error
	c.closing.Do(func() { err = c.close(nil) })
	return err
}

// close calls atRest, unless it is nil or something failed, before it releases the locks.
func (c *Container) close(atRest func() error) error {
	var err error
	begun := c.begun.Load()
	if begun {
		err = c.checkpoint()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if begun {
		err = errors.Join(err, c.settle())
	}
	c.closed = true
	vfs.Unregister(c.vfsName)
	c.stamps.close()
	c.DropReserve()
	if begun || c.readOnly {
		err = errors.Join(err, c.leave())
	} else {
		err = errors.Join(err, c.restore())
	}
	if err == nil && atRest != nil {
		err = atRest()
	}
	c.pins.end()
	return errors.Join(err, c.resting.close(), c.disk.file.Close(), c.locks.Close(), c.disk.claim.release())
}

// settle brings the file to rest. c.mu is held.
func (c *Container) settle() error {
	size, err := c.disk.size()
	if err != nil {
		return err
	}
	if size != c.tail {
		// The superblock promises a size; the promise is lowered before the file.
		if c.super.tail > c.tail {
			if err := c.writeSuper(c.super.extents, c.tail); err != nil {
				return err
			}
		}
		if err := c.disk.truncate(c.tail); err != nil {
			return err
		}
	}
	if c.super.tail != c.tail {
		if err := c.disk.sync(SyncSize); err != nil {
			return err
		}
		c.durable = true
		if err := c.writeSuper(c.super.extents, c.tail); err != nil {
			return err
		}
	}
	// No sync: the holder's name is informational; the lock is authoritative. What the
	// note says about the log was made durable when the log ended.
	c.notes.Lock()
	defer c.notes.Unlock()
	c.log0.holder, c.log0.claimed = Holder{}, false
	err = c.writeNote(holderOff)
	c.disk.holder.Store(0)
	return err
}

// leave removes what SQLite left beside the file, if nobody else has it open.
func (c *Container) leave() error {
	if c.immutable || c.CheckAtPath() != nil || c.checkClaimedSince() != nil {
		return nil
	}
	if err := c.locks.Set(presentByte, true); err != nil {
		return nil // open elsewhere, or we may not write: leave removal to others
	}
	c.removeSocket()
	info, err := os.Stat(c.logPath())
	switch {
	case err == nil && info.Size() > 0:
		return nil // needs the recovery of the next writer
	case err == nil:
		err = c.removeLog(system.Remove)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if c.CheckAtPath() != nil {
		return err
	}
	return errors.Join(err, removeAny(c.memoryPath()))
}

// removeLog removes the log by its name, unless that is another's by now.
func (c *Container) removeLog(remove func(path string) error) error {
	return c.hook.run(Op{Kind: OpRemove, WAL: true}, func() error {
		if c.CheckAtPath() != nil {
			return nil
		}
		err := remove(c.logPath())
		if !c.lies(c.logPath()) {
			c.ownLog.Store(nil)
		}
		return err
	})
}

func (c *Container) dir() string { return filepath.Dir(c.path) }

// Holder says which process has a file open for writing. It is informational and may be
// out of date; the lock is authoritative.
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

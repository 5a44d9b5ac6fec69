package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Locks belong to a file, but the log and the shared memory to its name. So a Container
// uses those names only while its file is at its path, and does not begin while another
// file's process still uses them.

// CheckAtPath returns ErrMoved when the file that is open is not the one at its path, a
// writer's log or its index is not the one beside it, or another file was copied over it. Later writes
// would be lost. Other failures, such as a directory that is no longer searchable, are
// ignored.
func (c *Container) CheckAtPath() error {
	if err := c.filePlaced(); err != nil {
		return err
	}
	if own := c.ownLog.Load(); own != nil && isGone(*own, c.logPath()) {
		return fmt.Errorf("%w: its log %s was removed or replaced; close the database and open it again", ErrMoved, c.logPath())
	}
	if c.ownIndex.stillLost(c.memoryPath()) {
		return fmt.Errorf("%w: %s was removed or replaced; close the database and open it again", ErrMoved, c.memoryPath())
	}
	return c.disk.unchanged()
}

func (c *Container) filePlaced() error {
	if c.opened != nil && system.SurelyAt(c.opened, c.path) {
		return nil
	}
	open, err := c.Stat()
	if err == nil && isGone(open, c.path) {
		err = fmt.Errorf("%w: put it back at %s, or close the database and open it again", ErrMoved, c.path)
	}
	return err
}

// IsReplaced reports whether another file is at the path.
func (c *Container) IsReplaced() bool {
	if c.filePlaced() == nil {
		return false
	}
	_, err := os.Lstat(c.path)
	return err == nil
}

// WarnIfStale logs once that a reader will see no later commit. That happens when its file is replaced
// or moved, or when another machine writes it on a share. It looks at most once a second, so every
// read may call it.
func (c *Container) WarnIfStale() {
	if !c.readOnly {
		return
	}
	now := time.Since(processStart)
	due := c.nextLook.Load()
	if int64(now) < due || !c.nextLook.CompareAndSwap(due, int64(now+time.Second)) {
		return
	}
	if c.filePlaced() != nil {
		c.nextLook.Store(math.MaxInt64)
		c.log.Warn("the database's file was replaced or moved; this reader sees no later commit until it opens the database again", "path", c.path)
	}
	if c.disk.claim.standsBy() {
		system.Refresh(c.path) // or this machine's caches would hide the writer
	}
	if c.disk.claim.overtaken() != nil {
		c.nextLook.Store(math.MaxInt64)
		c.log.Warn("another machine wrote the database; this reader sees no later commit, and may fail, until it opens the database again", "path", c.path)
	}
}

var processStart = time.Now() //nolint:forbidigo // the origin of a monotonic clock

// isGone reports whether a path is known not to lead to a file.
func isGone(file fs.FileInfo, path string) bool {
	if system.SurelyAt(file, path) {
		return false
	}
	at, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && !system.MayBeSame(file, at)
}

// openLog opens the log by its name. A writer keeps to the first one that it opens.
func (c *Container) openLog(flag int) (*os.File, error) {
	if flag&os.O_CREATE != 0 {
		if err := c.CheckAtPath(); err != nil {
			return nil, err
		}
	}
	f, err := c.openSide(c.logPath(), flag, c.mode)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		err = c.CheckAtPath()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if !c.readOnly {
		c.ownLog.CompareAndSwap(nil, &info)
	}
	return f, nil
}

// unchanged returns ErrMoved once another file was copied over a writer's: the first note
// then names another process, or none. A note that is merely damaged proves nothing.
// It does the same once the claim was lifted.
func (d *disk) unchanged() error {
	if err := d.claim.check(); err != nil {
		return err
	}
	pid := d.holder.Load()
	if pid == 0 {
		return nil
	}
	if !d.overwritten.Load() {
		var p [noteSize]byte
		n, err := d.file.ReadAt(p[:], holderOff)
		if n == noteSize && int64(binary.LittleEndian.Uint64(p[notePID:])) == pid || n < noteSize && !isEOF(err) {
			return nil
		}
		if _, kind := decodeNote(p[:]); kind == noteDamaged || kind == noteGone {
			return nil
		}
		d.overwritten.Store(true)
	}
	return d.errOverwritten()
}

func (d *disk) errOverwritten() error {
	return fmt.Errorf("%w: another file was copied over %s; close the database and open it again", ErrMoved, d.file.Name())
}

// sameSuperblock is unchanged for a writer that has not put its name into the note yet.
// c.mu is held.
func (c *Container) sameSuperblock() error {
	s, _, _, err := readSuperblock(c.disk.readAt, nil)
	if err == nil && s.identity != c.identity {
		err = c.disk.errOverwritten()
	}
	return err
}

// SQLite's own locks: every connection shares a range of the database before it opens the
// shared memory, and a byte of the shared memory for as long as it has that open.
const (
	sqliteLocks, sqliteLockBytes = 1 << 30, 512
	sqliteMemoryByte             = 128
)

// errSideTaken says that the side files are another file's.
var errSideTaken = fmt.Errorf("%w: another process still has the file open that had this name before it was replaced, "+
	"and uses the log beside it; stop that process first", ErrLocked)

// waitForSide returns errSideTaken when, after the timeout, the shared memory is still in
// use by the connections of another file. It goes by SQLite's locks, so it notices
// processes of any release.
func (c *Container) waitForSide(timeout time.Duration) error {
	if system.Windows {
		return nil // a file that has connections cannot be replaced there
	}
	// A connection to this file may come and go between two of the questions.
	err := retry(max(timeout, 5*lockPoll), nil, func() error {
		f, err := system.Open(c.memoryPath())
		if err != nil {
			return nil // nobody's, or not ours to use either
		}
		defer f.Close()
		connected := func() bool { return c.locks.free(sqliteLocks, sqliteLockBytes) != nil }
		if !connected() && errors.Is(newLocks(f).free(sqliteMemoryByte, 1), errLockTaken) && !connected() {
			return errLockTaken
		}
		return nil
	})
	if err != nil {
		return errSideTaken
	}
	return nil
}

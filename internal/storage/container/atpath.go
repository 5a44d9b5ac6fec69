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

// Locks belong to a file, but the WAL and the shared-memory file are found by the file's name. So a Container uses
// those auxiliary files only while its file is still at its path. It also does not begin writing while a process of
// a replaced file still uses them.

// CheckStillAtPath returns ErrMoved if later writes would be lost: the open file is no longer at its path, a writer's
// WAL or shared-memory file was removed or replaced, or another file was copied over the open file. Other failures,
// such as a directory that is no longer searchable, are ignored. The writer of a sparse file needs no names.
func (c *Container) CheckStillAtPath() error {
	if c.base != nil && c.changesAllowed.Load() {
		return c.disk.checkNotOverwritten()
	}
	return c.checkNames()
}

// CheckNewConnection returns ErrMoved if a SQLite connection that has just made its first read may not share the WAL's
// index with the others. It must not be used then.
func (c *Container) CheckNewConnection() error {
	if c.base == nil || c.readOnly {
		return nil // each commit checks the names
	}
	c.shmWatcher.check(c.shmPath())
	return c.checkNames()
}

func (c *Container) checkNames() error {
	if err := c.checkMainFileAtPath(); err != nil {
		return err
	}
	if own := c.openedWAL.Load(); own != nil && isNoLongerAt(*own, c.walPath()) {
		return fmt.Errorf("%w: its log %s was removed or replaced; close the database and open it again", ErrMoved, c.walPath())
	}
	if c.shmWatcher.isStillMissing(c.shmPath()) {
		return fmt.Errorf("%w: %s was removed or replaced; close the database and open it again", ErrMoved, c.shmPath())
	}
	return c.disk.checkNotOverwritten()
}

// checkMainFileAtPath returns ErrMoved if the open database file is no longer at its path. It ignores the auxiliary
// files.
func (c *Container) checkMainFileAtPath() error {
	if c.infoAtOpen != nil && system.SurelyAt(c.infoAtOpen, c.path) {
		return nil
	}
	open, err := c.Stat()
	if err == nil && isNoLongerAt(open, c.path) {
		err = fmt.Errorf("%w: put it back at %s, or close the database and open it again", ErrMoved, c.path)
	}
	return err
}

// IsReplaced reports whether a different file is now at the open file's path.
func (c *Container) IsReplaced() bool {
	if c.checkMainFileAtPath() == nil {
		return false
	}
	_, err := os.Lstat(c.path)
	return err == nil
}

// WarnIfStale logs a warning, once, if this reader will see no later commits. That happens when its file is
// replaced or moved, or when another machine writes the file on a network share. It checks at most once a second,
// so every read may call it.
func (c *Container) WarnIfStale() {
	if !c.readOnly {
		return
	}
	now := time.Since(processStart)
	due := c.nextStaleCheck.Load()
	if int64(now) < due || !c.nextStaleCheck.CompareAndSwap(due, int64(now+time.Second)) {
		return
	}
	if c.checkMainFileAtPath() != nil {
		c.nextStaleCheck.Store(math.MaxInt64)
		c.logger.Warn("the database's file was replaced or moved; this reader sees no later commit until it opens the database again", "path", c.path)
	}
	if c.disk.lockFile.isLocklessReader() {
		system.Refresh(c.path) // otherwise this machine's caches would hide the other machine's writes
	}
	if c.disk.lockFile.checkNoForeignWrite() != nil {
		c.nextStaleCheck.Store(math.MaxInt64)
		c.logger.Warn("another machine wrote the database; this reader sees no later commit, and may fail, until it opens the database again", "path", c.path)
	}
}

var processStart = time.Now() //nolint:forbidigo // the origin of a monotonic clock

// isNoLongerAt reports whether path is known not to refer to file. It is false if that cannot be determined.
func isNoLongerAt(file fs.FileInfo, path string) bool {
	if system.SurelyAt(file, path) {
		return false
	}
	at, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && !system.MayBeSame(file, at)
}

// openWAL opens the WAL by its path. A writer remembers the first WAL file that it opens, so that CheckStillAtPath can
// detect a replacement.
func (c *Container) openWAL(flag int) (*os.File, error) {
	if flag&os.O_CREATE != 0 {
		if err := c.CheckStillAtPath(); err != nil {
			return nil, err
		}
	}
	f, err := c.openAuxFile(c.walPath(), flag, c.mode)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		err = c.CheckStillAtPath()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if !c.readOnly {
		c.openedWAL.CompareAndSwap(nil, &info)
	}
	return f, nil
}

// checkNotOverwritten returns ErrMoved if another file was copied over a writer's file. It detects that from the
// head control record, which then names another process or none. A damaged control record proves nothing. It also
// returns ErrMoved once this machine's lock file has been removed.
func (d *disk) checkNotOverwritten() error {
	if err := d.lockFile.check(); err != nil {
		return err
	}
	pid := d.expectedPID.Load()
	if pid == 0 {
		return nil
	}
	if !d.overwritten.Load() {
		var p [controlSize]byte
		n, err := d.file.ReadAt(p[:], headControlOff)
		if n == controlSize && int64(binary.LittleEndian.Uint64(p[controlPIDOff:])) == pid || n < controlSize && !isEOF(err) {
			return nil
		}
		if _, kind := decodeControlRecord(p[:]); kind == controlDamaged || kind == controlOverwritten {
			return nil
		}
		d.overwritten.Store(true)
	}
	return d.errOverwritten()
}

func (d *disk) errOverwritten() error {
	return fmt.Errorf("%w: another file was copied over %s; close the database and open it again", ErrMoved, d.file.Name())
}

// checkSameIdentity returns ErrMoved if another database was copied over the file. It replaces checkNotOverwritten
// for a writer that has not stored its process ID in the control record yet. c.mu must be held.
func (c *Container) checkSameIdentity() error {
	s, _, _, err := readSuperblock(c.disk.readAt, nil)
	if err == nil && s.identity != c.identity {
		err = c.disk.errOverwritten()
	}
	return err
}

// The locations of SQLite's own locks. Every connection takes a shared lock on a range of the database file before
// it opens the shared-memory file. It also holds a shared lock on one byte of the shared-memory file while that
// file is open.
const (
	sqliteLockOffset, sqliteLockBytes = 1 << 30, 512
	sqliteSHMLockByte                 = 128
)

// errAuxFilesInUse means that the auxiliary files are still used by a process of the file that this one replaced.
var errAuxFilesInUse = fmt.Errorf("%w: another process still has the file open that had this name before it was replaced, "+
	"and uses the log beside it; stop that process first", ErrLocked)

// waitForAuxFiles waits until no connection to another database file uses the shared-memory file. After the timeout
// it returns errAuxFilesInUse. It inspects SQLite's locks, so it detects processes of any release.
func (c *Container) waitForAuxFiles(timeout time.Duration) error {
	if system.Windows {
		return nil // a file that has connections cannot be replaced there
	}
	// Retry a few times even without a timeout: a connection to this file may open and close between two of the
	// lock probes.
	err := retryWhileLocked(max(timeout, 5*lockPollInterval), nil, func() error {
		f, err := system.Open(c.shmPath())
		if err != nil {
			return nil // the file does not exist, or this process cannot use it anyway
		}
		defer f.Close()
		connected := func() bool { return c.locks.checkUnlocked(sqliteLockOffset, sqliteLockBytes) != nil }
		if !connected() && errors.Is(newLocks(f).checkUnlocked(sqliteSHMLockByte, 1), errLockTaken) && !connected() {
			return errLockTaken
		}
		return nil
	})
	if err != nil {
		return errAuxFilesInUse
	}
	return nil
}

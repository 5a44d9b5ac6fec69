package container

import (
	"errors"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// windowsLockShim wraps the driver's file on Windows, and moves SQLite's locks to connectionByte. SQLite normally
// locks bytes at offset 1 GiB. Our file has content there, and Windows' mandatory locks would block writes to that
// content.
//
// One byte is enough for a database in WAL mode: each connection holds a shared lock on it, and the last connection
// locks it exclusively to remove the WAL.
type windowsLockShim struct {
	vfs.File
	locks *locks
	level vfs.LockLevel
}

// Lock implements vfs.File.
func (f *windowsLockShim) Lock(level vfs.LockLevel) error { return f.setLevel(max(level, f.level)) }

// Unlock implements vfs.File.
func (f *windowsLockShim) Unlock(level vfs.LockLevel) error { return f.setLevel(min(level, f.level)) }

func (f *windowsLockShim) setLevel(level vfs.LockLevel) (err error) {
	if level == vfs.LOCK_NONE {
		f.locks.Release(connectionByte)
	} else {
		err = f.locks.Set(connectionByte, level > vfs.LOCK_SHARED)
	}
	if errors.Is(err, errLockTaken) {
		return sqlite3.BUSY
	}
	if err == nil {
		f.level = level
	}
	return vfs.SystemError(err, sqlite3.IOERR_LOCK)
}

// CheckReservedLock implements vfs.File.
func (f *windowsLockShim) CheckReservedLock() (bool, error) {
	taken, err := f.locks.isHeldExclusively(connectionByte)
	return taken || f.level > vfs.LOCK_SHARED, err
}

// LockState implements vfs.FileLockState.
func (f *windowsLockShim) LockState() vfs.LockLevel { return f.level }

// Close implements vfs.File.
func (f *windowsLockShim) Close() error { return errors.Join(f.File.Close(), f.locks.Close()) }

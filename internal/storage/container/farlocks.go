package container

import (
	"errors"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// farLocks is the driver's file with SQLite's locks moved to connectionByte, for Windows. SQLite locks
// bytes at 1 GiB. Our file has content there, which Windows would let nobody write.
//
// One byte is enough for a database with a write-ahead log: each connection shares it, and the last
// takes it exclusively to remove the log.
type farLocks struct {
	vfs.File
	locks *locks
	level vfs.LockLevel
}

// Lock implements vfs.File.
func (f *farLocks) Lock(level vfs.LockLevel) error { return f.change(max(level, f.level)) }

// Unlock implements vfs.File.
func (f *farLocks) Unlock(level vfs.LockLevel) error { return f.change(min(level, f.level)) }

func (f *farLocks) change(level vfs.LockLevel) (err error) {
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
func (f *farLocks) CheckReservedLock() (bool, error) {
	taken, err := f.locks.taken(connectionByte)
	return taken || f.level > vfs.LOCK_SHARED, err
}

// LockState implements vfs.FileLockState.
func (f *farLocks) LockState() vfs.LockLevel { return f.level }

// Close implements vfs.File.
func (f *farLocks) Close() error { return errors.Join(f.File.Close(), f.locks.Close()) }

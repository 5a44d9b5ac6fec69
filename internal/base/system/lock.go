package system

import (
	"errors"
	"os"
)

// ErrLocked says that somebody else has a lock.
var ErrLocked = errors.New("lock is taken")

// Lock waits until it has a file's one exclusive lock. The lock belongs to the open file, so it also
// works within a process. It ends when the file is closed, and hinders no read or write.
func Lock(f *os.File) error { return lock(f, true) }

// TryLock is [Lock], but returns ErrLocked instead of waiting.
func TryLock(f *os.File) error { return lock(f, false) }

// Unlock ends the lock of [Lock].
func Unlock(f *os.File) error { return unlock(f) }

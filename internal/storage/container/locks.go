package container

import (
	"errors"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Our locks are on bytes far beyond any file's end. They use a descriptor that SQLite does not know, because
// SQLite's unlock clears all locks on its own descriptor.
const (
	lockBase = int64(1) << 62
	// writerByte is held exclusively by the one writer.
	writerByte = lockBase
	// fileOpenLockByte is locked, shared, by every Container that has the file open. A process that can lock it
	// exclusively is the file's only user.
	fileOpenLockByte = lockBase + 1
	// writerExclusionByte is held exclusively by the writer. Readers that read the file without SQLite's locks hold
	// it shared, which keeps writers out.
	writerExclusionByte = lockBase + 2
	// writerReadyByte is held exclusively by a writer once it has determined which WAL belongs to the file. Readers
	// wait for that.
	writerReadyByte = lockBase + 3
	// remoteListLockByte is held exclusively by whoever changes the list of remotes.
	remoteListLockByte = lockBase + 4
	// connectionByte replaces SQLite's own lock bytes on Windows; see windowsLockShim.
	connectionByte = lockBase + 5
	// lockFileUsersByte is locked, shared, by every process that relies on its mount's lock file.
	lockFileUsersByte = lockBase + 6
	// lockFileMutexByte is held while a process joins, creates or removes its mount's lock file.
	lockFileMutexByte = lockBase + 7

	// lockRangeSize is the size of each range of lock bytes. The writer and the readers each have one range for
	// file names. Each process takes a shared lock there on the hash of the name under which it opened the file;
	// see lockOpenedName.
	lockRangeSize      = int64(1) << 56
	writerNameLockBase = lockBase + lockRangeSize
	readerNameLockBase = lockBase + 2*lockRangeSize
)

// lockPollInterval is the time between attempts to take a lock that somebody else holds.
const lockPollInterval = 10 * time.Millisecond

// errLockTaken means that somebody else holds the lock.
var errLockTaken = system.ErrLocked

// locks are the byte locks of one Container. Closing them, or the death of the process, releases them all.
type locks struct{ *system.ByteLocks }

func newLocks(f *os.File) *locks { return &locks{system.NewByteLocks(f)} }

// openLocks opens a new descriptor of the file at path for taking locks. If the file cannot be written, the
// descriptor supports only shared locks.
func openLocks(path string) (*locks, error) {
	f, err := system.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		f, err = system.Open(path)
	}
	if err != nil {
		return nil, err
	}
	return newLocks(f), nil
}

// acquire locks one byte, retrying while somebody else holds it. It returns errLockTaken if the timeout expires,
// or if giveUp (which may be nil) returns true.
func (l *locks) acquire(at int64, exclusive bool, timeout time.Duration, giveUp func() bool) error {
	return retryWhileLocked(timeout, giveUp, func() error { return l.Set(at, exclusive) })
}

// retryWhileLocked calls try for as long as it returns errLockTaken, until the timeout expires or giveUp (which may
// be nil) returns true. It returns try's last error.
func retryWhileLocked(timeout time.Duration, giveUp func() bool, try func() error) error {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	again := time.NewTicker(lockPollInterval)
	defer again.Stop()
	for {
		err := try()
		if timeout <= 0 || !errors.Is(err, errLockTaken) || giveUp != nil && giveUp() {
			return err
		}
		select {
		case <-again.C:
		case <-deadline.C:
			return try()
		}
	}
}

// isHeldExclusively reports whether another descriptor holds an exclusive lock on the given byte.
func (l *locks) isHeldExclusively(at int64) (bool, error) {
	_, found, err := l.Conflict(system.Range{First: at, Last: at}, false)
	return found, err
}

// checkUnlocked returns errLockTaken if another descriptor holds a lock of any kind on the n bytes from offset at.
func (l *locks) checkUnlocked(at, n int64) error {
	if n <= 0 {
		return nil
	}
	_, found, err := l.Conflict(system.Range{First: at, Last: at + n - 1}, true)
	if found {
		return errLockTaken
	}
	return err
}

// findExclusiveByte returns the offset of a single-byte exclusive lock that another descriptor holds among the n
// bytes starting at from.
func (l *locks) findExclusiveByte(from, n int64) (at int64, found bool) {
	// Probe one extra byte at each end, so that a lock wider than one byte is recognized.
	locked, found, err := l.Conflict(system.Range{First: from - 1, Last: from + n}, false)
	at = locked.First
	return at, err == nil && found && at == locked.Last && from <= at && at < from+n
}

package container

import (
	"errors"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Our locks are on bytes far beyond any file's end, on a descriptor that SQLite
// knows nothing of: its unlocking clears all locks of its own.
const (
	lockBase = int64(1) << 62
	// writerByte is held exclusively by the one writer.
	writerByte = lockBase
	// presentByte is shared by all that have the file open. Whoever gets it
	// exclusively is alone.
	presentByte = lockBase + 1
	// pinByte is held exclusively by the writer, and shared by readers that see
	// a file at rest without SQLite's locks and so must keep writers out.
	pinByte = lockBase + 2
	// readyByte is held exclusively by a writer that has found out which log is
	// the file's own: readers wait for that.
	readyByte = lockBase + 3
	// pushesByte is held exclusively by whoever changes the list of pushes.
	pushesByte = lockBase + 4
	// connectionByte stands for SQLite's own locks on Windows.
	connectionByte = lockBase + 5
	// claimedByte is shared by all that rely on their mount's claim.
	claimedByte = lockBase + 6
	// claimingByte is held by whoever joins, makes or removes that claim.
	claimingByte = lockBase + 7

	// The writer and the readers each have a range of nameBytes, in which they share the
	// byte that stands for the name under which they opened the file.
	nameBytes   = int64(1) << 56
	writerNames = lockBase + nameBytes
	readerNames = lockBase + 2*nameBytes
)

// lockPoll is how often a taken lock is tried again.
const lockPoll = 10 * time.Millisecond

// errLockTaken means that somebody else has the lock.
var errLockTaken = system.ErrLocked

// locks are the locks of one Container. Closing them, or the process's death,
// releases all.
type locks struct{ *system.ByteLocks }

func newLocks(f *os.File) *locks { return &locks{system.NewByteLocks(f)} }

// openLocks opens the descriptor that the locks belong to. When the file cannot
// be written, only shared locks can be had.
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

// wait tries to get a lock until it has it, ready says stop, or the timeout expires;
// then it returns errLockTaken.
func (l *locks) wait(at int64, exclusive bool, timeout time.Duration, ready func() bool) error {
	return retry(timeout, ready, func() error { return l.Set(at, exclusive) })
}

// retry calls try for as long as it returns errLockTaken, until ready says stop or the
// timeout expires.
func retry(timeout time.Duration, ready func() bool, try func() error) error {
	over := time.NewTimer(timeout)
	defer over.Stop()
	again := time.NewTicker(lockPoll)
	defer again.Stop()
	for {
		err := try()
		if timeout <= 0 || !errors.Is(err, errLockTaken) || ready != nil && ready() {
			return err
		}
		select {
		case <-again.C:
		case <-over.C:
			return try()
		}
	}
}

// taken reports whether somebody else has a lock exclusively.
func (l *locks) taken(at int64) (bool, error) {
	_, found, err := l.Conflict(system.Range{First: at, Last: at}, false)
	return found, err
}

// free returns errLockTaken when somebody else has a lock of any kind among n bytes.
func (l *locks) free(at, n int64) error {
	if n <= 0 {
		return nil
	}
	_, found, err := l.Conflict(system.Range{First: at, Last: at + n - 1}, true)
	if found {
		return errLockTaken
	}
	return err
}

// find returns where somebody else's exclusive lock of a single byte is, among n bytes.
func (l *locks) find(from, n int64) (at int64, found bool) {
	// A byte more on each side shows a lock that is wider.
	locked, found, err := l.Conflict(system.Range{First: from - 1, Last: from + n}, false)
	at = locked.First
	return at, err == nil && found && at == locked.Last && from <= at && at < from+n
}

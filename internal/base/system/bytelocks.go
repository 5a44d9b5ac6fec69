package system

import "os"

// ByteLocks are shared and exclusive locks on single bytes of a file. They belong to the open file,
// so they also work within a process, and they end with it. Lock only bytes that hold no content:
// Windows fails reads and writes of a locked byte. All methods may be called concurrently.
type ByteLocks struct{ byteLocks }

// OldGVisorAdvice names the one sandbox whose locks are known to be unfit for a database, and the remedy.
const OldGVisorAdvice = "older versions of gVisor, such as Debian's; upgrade runsc, or use another container runtime"

// Range is the bytes from First to Last.
type Range struct{ First, Last int64 }

// NewByteLocks returns the locks of an open file, and takes the file over.
func NewByteLocks(f *os.File) *ByteLocks { return &ByteLocks{byteLocks{file: f}} }

// File returns the open file.
func (l *ByteLocks) File() *os.File { return l.file }

// Set takes a lock or changes its kind. If another's lock is in the way, it returns ErrLocked and
// changes nothing. Except on Windows, an exclusive lock needs a file that is open for writing.
func (l *ByteLocks) Set(at int64, exclusive bool) error { return l.set(at, exclusive) }

// Release ends the lock of a byte, if there is one. Should it fail, Close does the same.
func (l *ByteLocks) Release(at int64) { l.release(at) }

// Conflict returns some bytes of a range on which another's lock is in the way of a shared or an exclusive one.
func (l *ByteLocks) Conflict(in Range, exclusive bool) (locked Range, found bool, err error) {
	return l.conflict(in, exclusive)
}

// Close releases the locks, and then closes the file. Closing alone would not do: a forked child
// shares the descriptor, and Windows takes its time.
func (l *ByteLocks) Close() error {
	l.releaseAll()
	return l.file.Close()
}

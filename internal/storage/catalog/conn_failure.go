package catalog

import (
	"errors"
	"fmt"
	"runtime/debug"
	"syscall"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Two failures interrupt SQLite in the middle of a call, as a panic: its memory runs out, or the disk has no room for
// a write to the WAL index, which is a mapped file. Either becomes an error, and the pool replaces the connection.
//
// After the second failure, a fault, the connection counts as a process that has crashed, which SQLite's files are
// designed to survive. It runs nothing more, not even a rollback, since that would write to the index again. It only
// releases its locks on the index, and stays open until it is replaced.

// recoverFailure turns either failure into *err. It must be deferred, with the result of
// debug.SetPanicOnFault(true) as its second argument.
func (c *conn) recoverFailure(err *error, panickedOnFault bool) {
	debug.SetPanicOnFault(panickedOnFault)
	cause := recover()
	if cause == nil {
		return
	}
	failure, isError := cause.(error)
	switch {
	case system.IsMappingFault(cause):
		c.failure = fmt.Errorf("%w: the index of the write-ahead log: %w", ErrFull, system.ErrMappingFault)
	case isError && (errors.Is(failure, syscall.ENOMEM) || failure.Error() == "sqlite3: out of memory"): // the driver does not export its error
		c.failure = &status.Error{Status: status.OutOfMemory, Message: "a value is too large for SQLite's memory, or the system has none left", Err: failure}
	default:
		panic(cause)
	}
	*err = c.failure
}

func (c *conn) hasFaulted() bool { return errors.Is(c.failure, system.ErrMappingFault) }

// call calls fn, which uses c.sqlite directly, unless the connection has faulted.
func (c *conn) call(fn func() error) (err error) {
	if c.hasFaulted() {
		return c.failure
	}
	defer c.recoverFailure(&err, debug.SetPanicOnFault(true))
	return fn()
}

// releaseIndexLocks ends the locks that a fault has left on the WAL index, for which other connections would wait.
func (c *conn) releaseIndexLocks() {
	file, _ := c.sqlite.FileControl("main", sqlite3.FCNTL_FILE_POINTER) // nil after an error
	locker, ok := file.(interface{ ReleaseIndexLocks() })
	if ok {
		locker.ReleaseIndexLocks()
	}
}

// commitCount returns the counter of commits in the header of the WAL index, and whether it could be read. SQLite
// raises it in the step that makes a commit visible (https://sqlite.org/walformat.html).
func (c *Catalog) commitCount() (count [4]byte, known bool) {
	if c.options.CommitStamp == nil {
		return count, false
	}
	stamp, known := c.options.CommitStamp()
	return [4]byte(stamp[8:]), known
}

// execCommit runs COMMIT. A fault in the checkpoint that may follow it is no error, since the commit has taken effect.
func (c *Catalog) execCommit(conn *conn) error {
	before, _ := c.commitCount()
	err := conn.exec(`COMMIT`)
	if conn.hasFaulted() {
		after, known := c.commitCount()
		if known && after != before {
			return nil
		}
	}
	return err
}

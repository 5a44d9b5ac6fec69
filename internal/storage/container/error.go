package container

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/system"
)

// The reasons why a file is refused. Open wraps them with the path and what to
// do about it; a refused file is left byte for byte as it was.
var (
	// ErrEmpty: the file has no bytes. It may be what is left of a failed copy.
	ErrEmpty = errors.New("the file is empty")
	// ErrNotDatabase: the file does not begin as a Stardust database does.
	ErrNotDatabase = errors.New("not a Stardust database")
	// ErrNewer: a newer version of this software wrote the file.
	ErrNewer = errors.New("the file has a newer format")
	// ErrTruncated: the file is shorter than its own description says.
	ErrTruncated = errors.New("the file has been cut short")
	// ErrDamaged: both copies of the superblock are damaged.
	ErrDamaged = errors.New("the superblock is damaged")
	// ErrLocked: another Container has the file open, in this process or another.
	ErrLocked = errors.New("the file is in use")
	// ErrReadOnly: the file, its directory or its medium cannot be written.
	ErrReadOnly = errors.New("the file cannot be written")
	// ErrLogMissing: commits that the file knows of are in a write-ahead log
	// that is not there, or that is older than the file.
	ErrLogMissing = errors.New("the write-ahead log with the latest commits is missing")
	// ErrLogDamaged: the file's write-ahead log has commits after a damaged place.
	ErrLogDamaged = errors.New("the write-ahead log is damaged")
	// ErrTornCopy: the file is a copy that was made while somebody wrote.
	ErrTornCopy = errors.New("the file was copied while it was written")
	// ErrOccupied: unrelated files have the names that the file's log needs.
	ErrOccupied = errors.New("names that the database needs are taken")
	// ErrNotRecovered: the file was not closed cleanly, and opening it only for
	// reading is not enough here to recover its write-ahead log.
	ErrNotRecovered = errors.New("the file needs recovery")
	// ErrMoved: the open file was moved, removed or replaced by another.
	ErrMoved = errors.New("the database's file is not at its path any more")
	// ErrUnsupported: this platform, or the file system, lacks the locks that keep writers apart.
	ErrUnsupported = errors.New("platform not supported")
)

// ErrPage is wrapped by the error of a page whose checksum does not match.
// SQLite turns it into SQLITE_IOERR_DATA, which is what users of a connection
// test for; the logger is told which page.
var ErrPage = errors.New("page is damaged")

// ErrClosed is returned by the methods of a closed Container.
var ErrClosed = errors.New("container is closed")

// ErrSyncLost is wrapped by the error of a sync after another of the file's syncs failed: what
// was written before may not have reached the disk, and must be written again.
var ErrSyncLost = errors.New("writes may have been lost by an earlier failed sync")

// ErrUnerased is wrapped by the error of a write after the disk has failed twice: at a commit, and at
// the attempt to erase it. The commit may be there after a crash.
var ErrUnerased = errors.New("a commit that has failed is still in the write-ahead log")

// LockedError says who has the file. It wraps [ErrLocked].
type LockedError struct {
	Path   string
	Holder Holder // the zero value when unknown
	// Claim is the file by which another machine has the database, or empty.
	Claim string
	// ByReader says that nobody writes, but a reader needs the file to stay as it is.
	ByReader bool

	opening   bool // that reader has not finished opening the file
	unclaimed bool // Claim is the shared memory of a writer that made no claim
}

// Error implements error.
func (e *LockedError) Error() string {
	if e.Claim != "" {
		who := "another machine"
		if e.Holder.Host != "" {
			who = fmt.Sprintf("host %q (process %d)", e.Holder.Host, e.Holder.PID)
		}
		text := fmt.Sprintf("%s: %v: %s has it open, and a network file system serves one machine or mount at a time; close it there or wait longer; "+
			"if nothing there has it open any more, or if this file is a copy, remove %s", e.Path, ErrLocked, who, e.Claim)
		if e.unclaimed {
			return text
		}
		return text + "; so that a machine takes over from one that it replaces, as a new container does, give both the same name in " + system.MachineVariable
	}
	if e.opening {
		return fmt.Sprintf("%s: %v: a reader has not finished opening it, and may be stopped; let it go on, or end it", e.Path, ErrLocked)
	}
	if e.ByReader {
		return fmt.Sprintf("%s: %v: another process has it open and keeps writers out, as a repair does, or a reader that cannot write "+
			"the file or its directory; close it there or wait longer, and start such a reader after the writer", e.Path, ErrLocked)
	}
	if e.Holder.PID == 0 {
		return fmt.Sprintf("%s: %v: another process has it open; close it there or wait longer", e.Path, ErrLocked)
	}
	who := fmt.Sprintf("process %d", e.Holder.PID)
	if e.Holder.Host != "" { // an encrypted file names none
		who += fmt.Sprintf(" on host %q", e.Holder.Host)
	}
	return fmt.Sprintf("%s: %v: %s has it open for writing; close it there or wait longer", e.Path, ErrLocked, who)
}

// Unwrap returns [ErrLocked].
func (e *LockedError) Unwrap() error { return ErrLocked }

// atOnceError is an ErrLocked that Options.LockTimeout has no bearing on.
type atOnceError struct{ error }

func (e *atOnceError) Unwrap() error { return e.error }

// RefusedAtOnce reports whether an error that wraps [ErrLocked] would have come without any
// waiting, whatever Options.LockTimeout is.
func RefusedAtOnce(err error) bool {
	_, ok := errors.AsType[*atOnceError](err)
	return ok
}

// unsupported adds ErrUnsupported to the error of a lock that the system or the share does not have.
func unsupported(err error) error {
	if errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return err
}

// worse returns the error that says more about why a file is refused.
func worse(a, b error) error {
	rank := func(err error) int {
		switch {
		case errors.Is(err, ErrNewer):
			return 3
		case errors.Is(err, ErrDamaged):
			return 2
		case err != nil:
			return 1
		}
		return 0
	}
	if rank(b) > rank(a) {
		return b
	}
	return a
}

func isNewer(err error) bool { return errors.Is(err, ErrNewer) }

// ShortError is [ErrTruncated] for a file whose proper length is known.
type ShortError struct {
	// Want is how many bytes the file should have, at least.
	Want   int64
	detail string
}

func (e *ShortError) Error() string { return fmt.Sprintf("%v: %s", ErrTruncated, e.detail) }

// Unwrap returns ErrTruncated.
func (e *ShortError) Unwrap() error { return ErrTruncated }

// Lengthen appends zeros to a file until it has size bytes, and never shortens it. Checksums and digests
// reveal the zeros as damage. It returns a *LockedError while a writer has the file, or an error of package fs.
func Lengthen(path string, size int64) (err error) {
	w, err := lockWreck(path, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	now, err := w.Size()
	if err != nil || now >= size {
		return err
	}
	f, _, err := openFile(w.Path(), false)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

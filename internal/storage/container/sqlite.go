package container

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/util/vfsutil"
	"github.com/ncruces/go-sqlite3/vfs"
	"github.com/ncruces/go-sqlite3/vfs/xts"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/addressspace"
)

// DSN returns the URI to open SQLite connections with, by sqlite3.OpenFlags and
// OPEN_URI. Run [Pragmas] on each before anything else.
func (c *Container) DSN() string {
	uri := url.URL{Scheme: "file", Opaque: url.PathEscape(c.path)}
	dsn := uri.String() + "?vfs=" + c.vfsName
	if c.readOnly {
		dsn += "&mode=ro"
	}
	return dsn
}

// Pragmas returns the settings that every connection needs. A commit is durable when it
// returns; SQLite checks for damage that checksums cannot detect; an untrusted file
// cannot call functions; nothing is spilled to other files; and nothing is
// memory-mapped, which would bypass the checksums.
func Pragmas() []string {
	return []string{
		`PRAGMA synchronous = FULL`,
		`PRAGMA fullfsync = ON`, // Darwin: through the drive's cache
		`PRAGMA checkpoint_fullfsync = ON`,
		`PRAGMA cell_size_check = ON`,
		`PRAGMA secure_delete = ON`, // or salvage may find old rows on free pages
		`PRAGMA trusted_schema = OFF`,
		`PRAGMA temp_store = MEMORY`,
		`PRAGMA mmap_size = 0`,
		`PRAGMA journal_size_limit = 8240032`, // 2,000 frames: twice the usual log, to which it returns after a long read
	}
}

// busyTimeout bounds a connection's wait for SQLite's locks, which other processes hold briefly.
const busyTimeout = 30 * time.Second

// connect returns a writer's connection that has read the database. It waits for no lock from then on.
func (c *Container) connect() (*sqlite3.Conn, error) {
	conn, err := addressspace.OpenSQLite(c.DSN(), sqlite3.OPEN_READWRITE|sqlite3.OPEN_URI)
	if err != nil {
		return nil, err
	}
	err = cmp.Or(conn.BusyTimeout(busyTimeout), conn.Exec(strings.Join(Pragmas(), ";")), conn.BusyTimeout(0))
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// checkpoint writes a leftover log back into the file. SQLite does so itself when the
// last connection to close may write and no other process reads.
func (c *Container) checkpoint() error {
	if moved := c.CheckAtPath(); moved != nil {
		c.notes.Lock()
		defer c.notes.Unlock()
		if c.log0.log.frames == 0 {
			return nil
		}
		return fmt.Errorf("the latest commits are only in the log, %s: %w", c.logPath(), moved)
	}
	info, err := os.Stat(c.logPath())
	if err != nil || info.Size() == 0 {
		return nil
	}
	conn, err := c.connect()
	if err == nil {
		// A reader elsewhere may keep the log; then the next writer does this.
		if _, _, err = conn.WALCheckpoint("main", sqlite3.CHECKPOINT_TRUNCATE); errors.Is(err, sqlite3.BUSY) {
			err = nil
		}
		err = errors.Join(err, conn.Close())
	}
	if errors.Is(err, sqlite3.FULL) {
		err = fmt.Errorf("%w: %w", syscall.ENOSPC, err)
	}
	return err
}

// database is the VFS of one Container. The main database is in our file; the
// log and the shared memory are beside it; temporary files are the system's.
type database struct{ c *Container }

var _ vfs.VFSFilename = (*database)(nil)

func (d *database) system() vfs.VFS { return vfs.Find("") }

// FullPathname implements vfs.VFS. The path was resolved when it was opened, and
// doing so again might find another file.
func (d *database) FullPathname(name string) (string, error) { return name, nil }

// Access implements vfs.VFS. A rollback journal is never ours: one found next to the
// file must not be played back into it.
func (d *database) Access(name string, flags vfs.AccessFlag) (bool, error) {
	switch {
	case strings.HasSuffix(name, journal), d.c.immutable:
		return false, nil
	case name != d.c.path+usualNames.log():
		return d.system().Access(name, flags)
	case d.c.logHidden():
		return false, nil
	}
	return d.system().Access(d.c.logPath(), flags)
}

// Delete implements vfs.VFS.
func (d *database) Delete(name string, sync bool) error {
	if name != d.c.path+usualNames.log() {
		return d.system().Delete(name, sync)
	}
	// SQLite deletes a log whose pages are all in the file, durably.
	if err := d.c.changeable(); err != nil {
		return err
	}
	if err := d.c.endLog(); err != nil {
		return vfs.SystemError(err, sqlite3.IOERR_DELETE)
	}
	err := d.c.removeLog(removeAny)
	if err == nil && sync {
		err = system.SyncDir(d.c.dir())
	}
	return vfs.SystemError(err, sqlite3.IOERR_DELETE)
}

// Open implements vfs.VFS; SQLite calls OpenFilename instead.
func (d *database) Open(name string, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if name == "" {
		return d.OpenFilename(nil, flags)
	}
	return nil, 0, sqlite3.CANTOPEN
}

// OpenFilename implements vfs.VFSFilename.
func (d *database) OpenFilename(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	switch {
	case flags&vfs.OPEN_MAIN_DB != 0:
		return d.openMain(name, flags)
	case flags&vfs.OPEN_WAL != 0:
		return newLogFile(d.c), flags, nil
	case flags&(vfs.OPEN_MAIN_JOURNAL|vfs.OPEN_SUPER_JOURNAL) != 0:
		return nil, 0, sqlite3.CANTOPEN // the database never leaves the log mode
	case d.c.keys != nil:
		// A temporary file may hold all of the tables. It gets a random key that is kept nowhere.
		return vfsutil.WrapOpenFilename(xts.Wrap(d.system(), nil), name, flags)
	}
	return vfsutil.WrapOpenFilename(d.system(), name, flags)
}

func (d *database) openMain(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if name.String() != d.c.path {
		return nil, 0, vfs.SystemError(errors.New("not the file of this VFS: "+name.String()), sqlite3.CANTOPEN)
	}
	flags &^= vfs.OPEN_CREATE | vfs.OPEN_EXCLUSIVE
	if d.c.readOnly {
		flags = flags&^vfs.OPEN_READWRITE | vfs.OPEN_READONLY
	}
	file, flags, err := vfsutil.WrapOpenFilename(d.system(), name, flags)
	if err != nil {
		return nil, flags, err
	}
	// SQLite's locks would be on another file, and the side files that one's.
	if err := d.c.CheckAtPath(); err != nil {
		return nil, flags, vfs.SystemError(errors.Join(err, file.Close()), sqlite3.CANTOPEN)
	}
	m := &mainFile{File: file, c: d.c, memory: vfsutil.WrapSharedMemory(file)}
	if d.c.immutable {
		return m, flags, nil
	}
	if system.Windows {
		far, err := openLocks(d.c.path)
		if err != nil {
			return nil, flags, vfs.SystemError(errors.Join(err, file.Close()), sqlite3.CANTOPEN)
		}
		m.File = &farLocks{File: file, locks: far}
	}
	// Creating it here gives it the database's permissions and not those of a new file.
	// It stays writable for its owner, or a reader of a read-only file would make the next writer fail.
	if f, err := d.c.openSide(d.c.memoryPath(), os.O_RDWR|os.O_CREATE, d.c.mode|0o200); err == nil {
		_ = f.Close() // it was only made
	}
	if d.c.side.names != usualNames {
		m.memory = vfs.NewSharedMemory(d.c.memoryPath(), flags)
	}
	if system.Windows && m.memory != nil {
		m.memory = polledMemory{m.memory}
	}
	return m, flags, nil
}

// polledMemory hides the driver's timed wait for a lock, which never ends under Wine.
// SQLite then sleeps and tries again, as it does in its default build.
type polledMemory struct{ vfs.SharedMemory }

// indexHeader is the size of the header of the log's index, with which the shared memory begins.
const indexHeader = 48

// stamps reads that header.
type stamps struct {
	open sync.Once
	file *os.File // nil if it cannot be opened
}

// Stamp returns a value that each commit of any process changes as it becomes visible, and whether it
// could be read. A connection must be open, which keeps the shared memory in place.
//
// It is the first copy of the header of the log's index. That counts the commits and has the log's
// salts, and SQLite writes it last of all (https://sqlite.org/walformat.html).
func (c *Container) Stamp() (stamp [indexHeader]byte, known bool) {
	if c.immutable {
		return stamp, true // no writer can come
	}
	if system.Windows {
		return stamp, false // it does not promise that a read sees what was written to a mapping
	}
	c.stamps.open.Do(func() { c.stamps.file, _ = os.Open(c.memoryPath()) }) // reading a nil file fails
	_, err := c.stamps.file.ReadAt(stamp[:], 0)
	const initialized = 12 // the offset of a byte that says so
	return stamp, err == nil && stamp[initialized] == 1
}

func (s *stamps) close() { _ = s.file.Close() } // it was only read

// A process checks the tables' version only when it opens the file. So a writer that raises the version must
// know whether a process of release 0.7 or earlier has the file open. Such a process does not announce its release.
//
// Its locks show it. Every open SQLite connection holds a shared lock on one range of bytes. Connections of this
// release unlock the last byte of that range, which is safe: SQLite's exclusive lock needs the whole range.
// So a lock on the last byte belongs to an earlier release.
const earlierByte = sqliteLocks + sqliteLockBytes - 1

// earlierPatience is how long to wait for that byte. A connection of this release holds it briefly while it opens.
const earlierPatience = 250 * time.Millisecond

// Lock implements vfs.File.
func (f *mainFile) Lock(level vfs.LockLevel) error {
	err := f.File.Lock(level)
	if err == nil && level == vfs.LOCK_SHARED {
		system.ReleaseByte(f.File, earlierByte)
	}
	return err
}

// ErrEarlierRelease is the error of ExcludeEarlier.
var ErrEarlierRelease = errors.New("a process that may be of release 0.7 or earlier has the database open")

// ExcludeEarlier keeps processes of release 0.7 or earlier out until AdmitEarlier. No connection can be opened
// meanwhile. On Windows, any other process counts as one of those.
func (c *Container) ExcludeEarlier() error {
	at := int64(earlierByte)
	if system.Windows {
		at = presentByte
	}
	err := c.locks.wait(at, true, earlierPatience, nil)
	if errors.Is(err, errLockTaken) {
		return ErrEarlierRelease
	}
	return err
}

// AdmitEarlier ends what ExcludeEarlier has begun, if anything.
func (c *Container) AdmitEarlier() {
	c.locks.Release(earlierByte)
	_ = c.locks.Set(presentByte, false) // it has that lock already
}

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

// DSN returns the URI for opening SQLite connections with sqlite3.OpenFlags and OPEN_URI. Run [Pragmas] on each
// connection before anything else.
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
		`PRAGMA fullfsync = ON`, // on Darwin, flush the drive's cache too
		`PRAGMA checkpoint_fullfsync = ON`,
		`PRAGMA cell_size_check = ON`,
		`PRAGMA secure_delete = ON`, // otherwise a salvage may find old rows on free pages
		`PRAGMA trusted_schema = OFF`,
		`PRAGMA temp_store = MEMORY`,
		`PRAGMA mmap_size = 0`,
		// 2,000 frames, twice the usual WAL size; a WAL that grew during a long read shrinks to this.
		`PRAGMA journal_size_limit = 8240032`,
	}
}

// busyTimeout bounds a connection's wait for SQLite's locks, which other processes hold briefly.
const busyTimeout = 30 * time.Second

// withConnection calls fn with a new read-write SQLite connection, which has read the database and does not wait for
// locks.
func (c *Container) withConnection(fn func(*sqlite3.Conn) error) error {
	conn, err := addressspace.OpenSQLite(c.DSN(), sqlite3.OPEN_READWRITE|sqlite3.OPEN_URI)
	if err != nil {
		return err
	}
	err = system.CatchMappingFault(func() error {
		err := cmp.Or(conn.BusyTimeout(busyTimeout), conn.Exec(strings.Join(Pragmas(), ";")), conn.BusyTimeout(0), c.CheckNewConnection())
		if err == nil {
			err = fn(conn)
		}
		return errors.Join(err, conn.Close())
	})
	switch {
	case errors.Is(err, system.ErrMappingFault):
		return errors.Join(fmt.Errorf("%w: %s: %w", syscall.ENOSPC, c.shmPath(), err), conn.Close())
	case errors.Is(err, sqlite3.PROTOCOL):
		return cmp.Or(c.CheckLocks(), err)
	}
	return err
}

// CheckLocks returns an error that wraps ErrUnsupported if the kernel hides one kind of lock from the test that SQLite's
// driver uses. A second connection then takes itself for the first, and waits in vain for an exclusive lock.
func (c *Container) CheckLocks() error {
	if !system.HidesLock(c.disk.file, fileOpenLockByte) {
		return nil
	}
	return fmt.Errorf("%w: this kernel does not report the file locks that SQLite relies on, as is so under %s", ErrUnsupported, system.OldGVisorAdvice)
}

// checkpoint writes a leftover WAL back into the file. SQLite does that itself only if the last connection to close
// may write and no other process is reading.
func (c *Container) checkpoint() error {
	if moved := c.CheckStillAtPath(); moved != nil {
		c.controlMu.Lock()
		defer c.controlMu.Unlock()
		if c.control.wal.frames == 0 {
			return nil
		}
		return fmt.Errorf("the latest commits are only in the log, %s: %w", c.walPath(), moved)
	}
	info, err := os.Stat(c.walPath())
	if err != nil || info.Size() == 0 {
		return nil
	}
	err = c.withConnection(func(conn *sqlite3.Conn) error {
		_, _, err := conn.WALCheckpoint("main", sqlite3.CHECKPOINT_TRUNCATE)
		if errors.Is(err, sqlite3.BUSY) {
			return nil // a reader in another process blocks the checkpoint, so the next writer does it
		}
		return err
	})
	if errors.Is(err, sqlite3.FULL) {
		err = fmt.Errorf("%w: %w", syscall.ENOSPC, cmp.Or(c.TakeShortage(), err))
	}
	return err
}

// containerVFS is the SQLite VFS of one Container. The main database is in the Container's extents, and the WAL and
// the shared-memory file are next to the Container's file. Temporary files go to a scratchVFS.
type containerVFS struct{ c *Container }

var _ vfs.VFSFilename = (*containerVFS)(nil)

func (d *containerVFS) defaultVFS() vfs.VFS { return vfs.Find("") }

// FullPathname implements vfs.VFS. It returns name unchanged: Open has already resolved the path, and resolving it
// again might find another file.
func (d *containerVFS) FullPathname(name string) (string, error) { return name, nil }

// Access implements vfs.VFS. It hides rollback journals: our databases never have one, so a journal next to the
// file must not be played back into it.
func (d *containerVFS) Access(name string, flags vfs.AccessFlag) (bool, error) {
	switch {
	case strings.HasSuffix(name, journalSuffix), d.c.immutable:
		return false, nil
	case name != d.c.path+defaultAuxNames.walSuffix():
		return d.defaultVFS().Access(name, flags)
	case d.c.isWALHidden():
		return false, nil
	}
	return d.defaultVFS().Access(d.c.walPath(), flags)
}

// Delete implements vfs.VFS.
func (d *containerVFS) Delete(name string, sync bool) error {
	if name != d.c.path+defaultAuxNames.walSuffix() {
		return d.defaultVFS().Delete(name, sync)
	}
	// SQLite deletes a WAL only when all of its pages are durably in the file.
	if err := d.c.checkSQLiteMayWrite(); err != nil {
		return err
	}
	if err := d.c.endWAL(); err != nil {
		return vfs.SystemError(err, sqlite3.IOERR_DELETE)
	}
	err := d.c.removeWAL(removeIfExists)
	if err == nil && sync {
		err = system.SyncDir(d.c.dir())
	}
	return vfs.SystemError(err, sqlite3.IOERR_DELETE)
}

// Open implements vfs.VFS; SQLite calls OpenFilename instead.
func (d *containerVFS) Open(name string, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if name == "" {
		return d.OpenFilename(nil, flags)
	}
	return nil, 0, sqlite3.CANTOPEN
}

// OpenFilename implements vfs.VFSFilename.
func (d *containerVFS) OpenFilename(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	switch {
	case flags&vfs.OPEN_MAIN_DB != 0:
		return d.openMain(name, flags)
	case flags&vfs.OPEN_WAL != 0:
		return newWALFile(d.c), flags, nil
	case flags&(vfs.OPEN_MAIN_JOURNAL|vfs.OPEN_SUPER_JOURNAL) != 0:
		return nil, 0, sqlite3.CANTOPEN // the database is always in WAL mode
	}
	var scratch vfs.VFS = scratchVFS{d.defaultVFS(), d.c.dir()}
	if d.c.keys != nil {
		// A temporary file may hold all of the tables, so encrypt it with a random key that is never stored.
		scratch = xts.Wrap(scratch, nil)
	}
	return vfsutil.WrapOpenFilename(scratch, name, flags)
}

func (d *containerVFS) openMain(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if name.String() != d.c.path {
		return nil, 0, vfs.SystemError(errors.New("not the file of this VFS: "+name.String()), sqlite3.CANTOPEN)
	}
	flags &^= vfs.OPEN_CREATE | vfs.OPEN_EXCLUSIVE
	if d.c.readOnly {
		flags = flags&^vfs.OPEN_READWRITE | vfs.OPEN_READONLY
	}
	file, flags, err := vfsutil.WrapOpenFilename(d.defaultVFS(), name, flags)
	if err != nil {
		return nil, flags, err
	}
	// If the database has moved, SQLite has just opened another file, and would use that file's locks and auxiliary
	// files.
	if err := d.c.checkNames(); err != nil {
		return nil, flags, vfs.SystemError(errors.Join(err, file.Close()), sqlite3.CANTOPEN)
	}
	m := &mainFile{File: file, c: d.c, shm: vfsutil.WrapSharedMemory(file)}
	if d.c.immutable {
		return m, flags, nil
	}
	if system.Windows {
		far, err := openLocks(d.c.path)
		if err != nil {
			return nil, flags, vfs.SystemError(errors.Join(err, file.Close()), sqlite3.CANTOPEN)
		}
		m.File = &windowsLockShim{File: file, locks: far}
	}
	if err := d.c.createSHM(); isNoSpace(err) { // SQLite would only say that the file is missing
		return nil, flags, vfs.SystemError(errors.Join(err, m.File.Close()), sqlite3.FULL)
	}
	if d.c.aux.names != defaultAuxNames {
		m.shm = vfs.NewSharedMemory(d.c.shmPath(), flags)
	}
	if system.Windows && m.shm != nil {
		m.shm = pollingSharedMemory{m.shm}
	}
	return m, flags, nil
}

// createSHM creates the shared-memory file if it is missing, so that it gets the database's permissions instead of the
// defaults. The file stays writable for its owner; otherwise a reader of a read-only database would make the next
// writer fail. It is not copied on write, since a write to a mapped file cannot report a full disk.
func (c *Container) createSHM() error {
	if c.exists(c.shmPath()) {
		return nil
	}
	f, err := c.openAuxFile(c.shmPath(), os.O_RDWR|os.O_CREATE, c.mode|0o200)
	if err != nil {
		return err
	}
	system.DisableCopyOnWrite(f)
	return f.Close()
}

// The offsets of SQLite's lock bytes in the shared-memory file (https://sqlite.org/walformat.html).
const (
	shmWriteByte    = 120
	shmRecoveryByte = 122
	shmInUseByte    = 128 // every open connection holds it shared, and the first one exclusively while it empties the file
)

// ReleaseIndexLocks ends the connection's locks on the WAL index, as its crash would, but leaves the index in use.
func (f *mainFile) ReleaseIndexLocks() {
	for at := int64(shmWriteByte); at < shmInUseByte; at++ {
		system.ReleaseByte(f.shm, at)
	}
}

// pollingSharedMemory hides the driver's timed wait for a lock, which never ends under Wine.
// SQLite then sleeps and tries again, as it does in its default build.
type pollingSharedMemory struct{ vfs.SharedMemory }

// walIndexHeaderSize is the size of the WAL index header, which is at the start of the shared-memory file.
const walIndexHeaderSize = 48

// stampReader holds the descriptor through which CommitStamp reads the shared-memory file.
type stampReader struct {
	openOnce sync.Once
	file     *os.File // nil if the shared-memory file cannot be opened
}

// CommitStamp returns a value that changes whenever a commit of any process becomes visible, and reports whether the
// value could be read. A SQLite connection must be open, so that the shared-memory file is not removed.
//
// The value is the first copy of the WAL index header. That header has a commit counter and the WAL's salts, and
// SQLite writes it as the last step of a commit (https://sqlite.org/walformat.html).
func (c *Container) CommitStamp() (stamp [walIndexHeaderSize]byte, known bool) {
	if c.immutable {
		return stamp, true // writers are locked out, so nothing changes
	}
	if system.Windows {
		return stamp, false // Windows does not guarantee that a read sees writes to a mapping
	}
	c.stampReader.openOnce.Do(func() { c.stampReader.file, _ = os.Open(c.shmPath()) }) // reading a nil file fails
	_, err := c.stampReader.file.ReadAt(stamp[:], 0)
	const initialized = 12 // offset of the header's isInit byte
	return stamp, err == nil && stamp[initialized] == 1
}

func (s *stampReader) close() { _ = s.file.Close() } // the file was only read, so Close cannot lose data

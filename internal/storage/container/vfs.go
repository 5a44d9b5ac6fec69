package container

import (
	"errors"
	"os"
	"strings"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/util/vfsutil"
	"github.com/ncruces/go-sqlite3/vfs"
	"github.com/ncruces/go-sqlite3/vfs/xts"

	"github.com/stardustdb/stardust/internal/base/system"
)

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
	if err := d.c.Placed(); err != nil {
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

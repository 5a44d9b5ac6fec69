package container

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/util/vfsutil"
	"github.com/ncruces/go-sqlite3/vfs"
)

// mainFile implements vfs.File for the main database of one SQLite connection, which uses it from one goroutine at
// a time. Locks and shared memory come from the driver's file; pages are read and written through the Container.
type mainFile struct {
	vfs.File
	c    *Container
	shm  vfs.SharedMemory
	page [PageSize]byte
}

var (
	_ vfs.FileSharedMemory       = (*mainFile)(nil)
	_ vfs.FileHasMoved           = (*mainFile)(nil)
	_ vfs.FileLockState          = (*mainFile)(nil)
	_ vfs.FilePersistWAL         = (*mainFile)(nil)
	_ vfs.FilePowersafeOverwrite = (*mainFile)(nil)
	_ vfs.FileSizeHint           = (*mainFile)(nil)
)

// maxReadAttempts is how many times a page is read before it counts as damaged. A read, such as Size's read of the
// first page, may race with a checkpoint that is writing the page.
const maxReadAttempts = 3

// sqliteHeaderSize is how many bytes of the first page SQLite reads when it opens a database. They hold settings
// that are the same in all our files.
const sqliteHeaderSize = 100

// ReadAt implements vfs.File.
//
// The database header is served without reading the disk. After a crash in a checkpoint, the first page may be
// torn, and intact only in the WAL, which SQLite reads later.
func (f *mainFile) ReadAt(p []byte, off int64) (n int, err error) {
	if off == 0 && len(p) == sqliteHeaderSize {
		return copy(p, firstPage(f.c.reservedBytes)), nil
	}
	for n < len(p) {
		at := off + int64(n)
		page, within := at/PageSize*PageSize, int(at%PageSize)
		if within == 0 && len(p)-n >= PageSize {
			if err := f.readPage(p[n:n+PageSize], page); err != nil {
				return n, err
			}
			n += PageSize
			continue
		}
		if err := f.readPage(f.page[:], page); err != nil {
			return n, err
		}
		n += copy(p[n:], f.page[within:])
	}
	return n, nil
}

// readPage fills p with a whole page and checks it. It returns io.EOF for a
// page after the end of the database.
func (f *mainFile) readPage(p []byte, off int64) error {
	logged, err := f.c.overlay.read(p, off)
	if logged {
		return vfs.SystemError(err, sqlite3.IOERR_READ)
	}
	if off == 0 {
		if err := f.c.confirmExtents(); err != nil {
			return vfs.SystemError(err, sqlite3.IOERR_READ)
		}
	}
	at, err := f.locate(off)
	if err != nil {
		return err
	}
	for range maxReadAttempts {
		n, err := f.c.readStoredPage(p, off, at)
		if n < PageSize && !isEOF(err) {
			return vfs.SystemError(fmt.Errorf("read page %d at offset %d of %s: %w", off/PageSize+1, at, f.c.path, err), sqlite3.IOERR_READ)
		}
		if err := f.c.disk.lockFile.checkNoForeignWrite(); err != nil {
			return vfs.SystemError(err, sqlite3.IOERR_READ)
		}
		if n == PageSize && f.c.pageChecksummer.check(p, off) && f.c.lostWriteDetector.verifyPage(p, off) {
			return nil
		}
		// The writer may have released the page's extent and added another one, so reload the list.
		if err := f.c.reloadPages(); err != nil {
			return vfs.SystemError(err, sqlite3.IOERR_READ)
		}
		if now, ok := f.c.pageExtents.Load().locate(off); ok {
			at = now
		}
	}
	return f.c.damagedPage(off, at)
}

// locate returns the file offset of the page at the offset off of SQLite's database. It returns io.EOF for a page
// after the end of the database.
func (f *mainFile) locate(off int64) (int64, error) {
	if at, ok := f.c.pageExtents.Load().locate(off); ok {
		return at, nil
	}
	if err := f.c.reloadPages(); err != nil {
		return 0, vfs.SystemError(err, sqlite3.IOERR_READ)
	}
	if at, ok := f.c.pageExtents.Load().locate(off); ok {
		return at, nil
	}
	// SQLite treats a page past the end as zeros. But if the size in the first page includes this page, the list of
	// extents is incomplete.
	switch size, err := f.Size(); {
	case err != nil:
		return 0, err
	case off < size:
		return 0, f.c.damagedPage(off, -1)
	}
	return 0, io.EOF
}

// damagedPage logs and returns the error for a damaged page. off is the page's offset in SQLite's database, and at
// is its file offset, or -1 if no extent has it. SQLite keeps only the error's code, SQLITE_IOERR_DATA, so the text
// is saved for LastPageDamage.
func (c *Container) damagedPage(off, at int64) error {
	err := fmt.Errorf("%w: page %d at offset %d of %s does not match its checksum", ErrDamagedPage, off/PageSize+1, at, c.path)
	if at < 0 {
		err = fmt.Errorf("%w: page %d of %s lies in no extent", ErrDamagedPage, off/PageSize+1, c.path)
	}
	c.logger.Error("damaged database page", "error", err)
	c.lastDamage.Store(&err)
	return vfs.SystemError(err, sqlite3.IOERR_DATA)
}

// LastPageDamage returns the error for the most recently found damaged page, or nil if there was none. SQLite's own error
// does not say which page was damaged.
func (c *Container) LastPageDamage() error {
	if err := c.lastDamage.Load(); err != nil {
		return *err
	}
	return nil
}

// WriteAt implements vfs.File. It must not modify SQLite's buffer, so it adds the checksum to a copy of each page.
func (f *mainFile) WriteAt(p []byte, off int64) (n int, err error) {
	if err := f.c.checkSQLiteMayWrite(); err != nil {
		return 0, err
	}
	if err := f.c.beginCheckpoint(); err != nil {
		return 0, writeError(err)
	}
	if err := f.grow(off + int64(len(p))); err != nil {
		return 0, err
	}
	for n < len(p) {
		at := off + int64(n)
		page, within := at/PageSize*PageSize, int(at%PageSize)
		m := min(PageSize-within, len(p)-n)
		if m < PageSize {
			if err := f.readPage(f.page[:], page); err != nil {
				return n, err
			}
		}
		copy(f.page[within:], p[n:n+m])
		if err := f.writePage(page); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

func (f *mainFile) writePage(off int64) error {
	at, err := f.locate(off)
	if err != nil {
		return err
	}
	f.c.base.noteWritten(off)
	return f.c.lostWriteDetector.write(f.page[:], off, func() error {
		f.c.pageChecksummer.checksumOrEncrypt(f.page[:], off)
		return writeError(f.c.disk.writePage(at, f.page[:]))
	})
}

// grow makes room for size bytes of SQLite's database. Commits do that themselves, but those of release 0.10 and
// earlier did not.
func (f *mainFile) grow(size int64) error {
	if f.c.hasRoomForPages(size) {
		return nil
	}
	if err := f.c.checkSQLiteMayWrite(); err != nil {
		return err
	}
	// A checkpoint writes the first page first. So that page tells the whole size, for which the error must ask.
	whole, _ := f.size()
	return writeError(f.c.reservePages(align(max(size, whole), PageSize)))
}

// SizeHint implements vfs.FileSizeHint. It allocates the space before a checkpoint begins.
func (f *mainFile) SizeHint(size int64) error { return f.grow(size) }

// Truncate implements vfs.File. It releases nothing: the first page records the database's size, and the pages
// after that size stay allocated.
func (f *mainFile) Truncate(size int64) error { return f.grow(size) }

// Size implements vfs.File. A torn first page is expected after a crash in a checkpoint, and is damage otherwise.
// In both cases Size returns the capacity, because any nonzero size makes SQLite continue. SQLite then finds the
// page in the WAL, or fails when it reads the page.
func (f *mainFile) Size() (int64, error) {
	size, err := f.size()
	if errors.Is(err, ErrDamagedPage) {
		return f.c.pageExtents.Load().capacity(), nil
	}
	return size, vfs.SystemError(err, sqlite3.IOERR_READ)
}

// size returns the database's size in bytes as recorded in its first page.
func (f *mainFile) size() (int64, error) {
	return f.c.databaseSize(f.page[:])
}

// databaseSize reads the first page into p, and returns the size of SQLite's database in bytes as recorded there.
func (c *Container) databaseSize(p []byte) (int64, error) {
	logged, err := c.overlay.read(p, 0)
	if err != nil {
		return 0, err
	}
	if logged {
		return sqliteSize(p)
	}
	at, _ := c.pageExtents.Load().locate(0) // there is always an extent
	for range maxReadAttempts {
		if n, err := c.readStoredPage(p, 0, at); n < PageSize && !isEOF(err) {
			return 0, fmt.Errorf("read the first page of %s: %w", c.path, err)
		}
		if c.pageChecksummer.check(p, 0) && c.lostWriteDetector.verifyPage(p, 0) {
			return sqliteSize(p)
		}
	}
	return 0, fmt.Errorf("%w: the first one", ErrDamagedPage)
}

// Sync implements vfs.File.
func (f *mainFile) Sync(vfs.SyncFlag) error {
	return syncError(cmp.Or(f.c.base.syncList(), f.c.disk.sync(SyncPages)))
}

// syncError converts a sync's error for SQLite. A full disk becomes SQLITE_FULL, since some file systems detect it
// only when they sync.
func syncError(err error) error {
	if isNoSpace(err) {
		return vfs.SystemError(err, sqlite3.FULL)
	}
	return vfs.SystemError(err, sqlite3.IOERR_FSYNC)
}

func writeError(err error) error {
	if isNoSpace(err) {
		return vfs.SystemError(err, sqlite3.FULL)
	}
	return vfs.SystemError(err, sqlite3.IOERR_WRITE)
}

// DeviceCharacteristics implements vfs.File. Partial page reads would bypass the
// checksum, so they are not allowed, and batches are not atomic here.
func (f *mainFile) DeviceCharacteristics() vfs.DeviceCharacteristic {
	d := f.File.DeviceCharacteristics() & vfs.IOCAP_POWERSAFE_OVERWRITE
	if f.c.immutable {
		d |= vfs.IOCAP_IMMUTABLE
	}
	return d
}

// SharedMemory implements vfs.FileSharedMemory.
func (f *mainFile) SharedMemory() vfs.SharedMemory { return f.shm }

// Close implements vfs.File.
func (f *mainFile) Close() error {
	var err error
	if f.c.aux.names != defaultAuxNames && f.shm != nil {
		err = f.shm.Close()
	}
	return errors.Join(err, f.File.Close())
}

// HasMoved implements vfs.FileHasMoved. If the file has moved, SQLite leaves the WAL alone when it closes.
func (f *mainFile) HasMoved() (bool, error) { return f.c.CheckStillAtPath() != nil, nil }

// LockState implements vfs.FileLockState.
func (f *mainFile) LockState() vfs.LockLevel { return vfsutil.WrapLockState(f.File) }

// PersistWAL implements vfs.FilePersistWAL. SQLite calls it just before removing the auxiliary files by name. It
// returns true if the database has moved, since those names may then belong to another file.
func (f *mainFile) PersistWAL() bool {
	return f.c.CheckStillAtPath() != nil || vfsutil.WrapPersistWAL(f.File)
}

// SetPersistWAL implements vfs.FilePersistWAL.
func (f *mainFile) SetPersistWAL(keep bool) { vfsutil.WrapSetPersistWAL(f.File, keep) }

// PowersafeOverwrite implements vfs.FilePowersafeOverwrite.
func (f *mainFile) PowersafeOverwrite() bool { return vfsutil.WrapPowersafeOverwrite(f.File) }

// SetPowersafeOverwrite implements vfs.FilePowersafeOverwrite.
func (f *mainFile) SetPowersafeOverwrite(on bool) { vfsutil.WrapSetPowersafeOverwrite(f.File, on) }

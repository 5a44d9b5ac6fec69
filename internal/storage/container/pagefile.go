package container

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/ncruces/go-sqlite3/util/vfsutil"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// PageFile is a new database file that is filled with the pages of other tables. It has no WAL, so each page is written
// once. The file is no database until Finish has returned.
type PageFile struct {
	disk       *disk
	superblock *superblock
	keys       *seal.Keys
	sums       pageChecksummer
}

// CreatePageFile creates a file with an identity, which is encrypted unless sealing is nil. The caller closes it, and
// removes it after a failure.
func CreatePageFile(path string, identity [16]byte, sealing *Sealing) (*PageFile, error) {
	file, err := system.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, newFileMode)
	if err != nil {
		return nil, err
	}
	s, keys := newSuperblock(identity, sealing, nil)
	return &PageFile{disk: &disk{file: file}, superblock: s, keys: keys, sums: newPageChecksummer(identity, keys)}, nil
}

// WritePages stores whole pages at an offset of SQLite's database, and overwrites pages while doing so. It may be called
// concurrently.
func (f *PageFile) WritePages(pages []byte, off int64) error {
	if len(pages)%PageSize != 0 || off%PageSize != 0 {
		return fmt.Errorf("%d bytes at %d are no whole pages", len(pages), off)
	}
	if off == 0 && len(pages) > 0 {
		if int(pages[20]) != f.superblock.reservedBytes() {
			return fmt.Errorf("%w: the first one reserves %d bytes", ErrDamagedPage, pages[20])
		}
		pages[18], pages[19] = 2, 2 // write-ahead log, which VACUUM INTO does not pass on
	}
	for at := 0; at < len(pages); at += PageSize {
		f.sums.checksumOrEncrypt(pages[at:at+PageSize], off+int64(at))
	}
	return f.disk.write(headSize+off, pages)
}

// FillFromSQLite calls fill with the URI of an empty SQLite database, whose pages become those of the file.
func (f *PageFile) FillFromSQLite(fill func(dsn string) error) error {
	name := "stardust-" + randomHex()
	vfs.Register(name, pageFileVFS{&pageSink{file: f}})
	defer vfs.Unregister(name)
	return fill("file:pages?vfs=" + name)
}

// Finish makes the file a durable database. All pages must have been written.
func (f *PageFile) Finish() error {
	size, err := f.disk.size()
	if err == nil && size <= headSize {
		err = fmt.Errorf("%w: there is none", ErrDamagedPage)
	}
	if err != nil {
		return err
	}
	return finishNewFile(f.disk, f.superblock, f.keys, size-headSize, false)
}

// Close closes the file.
func (f *PageFile) Close() error { return f.disk.file.Close() }

// TablesSize returns the size of SQLite's database in bytes. The file must have no WAL.
func (c *Container) TablesSize() (int64, error) { return c.databaseSize(make([]byte, PageSize)) }

// ReadPages fills pages from an offset of SQLite's database, verified and decrypted, and without the bytes that belong to
// this file alone. The file must have no WAL.
func (c *Container) ReadPages(pages []byte, off int64) error {
	stored := pageImage{c: c}
	for ; len(pages) > 0; pages, off = pages[PageSize:], off+PageSize {
		if intact, err := stored.Page(off/PageSize+1, pages); !intact {
			return cmp.Or(err, fmt.Errorf("%w: page %d of %s", ErrDamagedPage, off/PageSize+1, c.path))
		}
		clear(pages[PageSize-c.reservedBytes : PageSize])
	}
	return nil
}

// pageFileVFS is the SQLite VFS of one call of FillFromSQLite.
type pageFileVFS struct{ sink *pageSink }

func (v pageFileVFS) Open(name string, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if strings.HasSuffix(name, journalSuffix) {
		return new(vfsutil.SliceFile), flags, nil // that of an empty database has no pages
	}
	return v.sink, flags, nil
}

func (pageFileVFS) Delete(string, bool) error                   { return nil }
func (pageFileVFS) Access(string, vfs.AccessFlag) (bool, error) { return false, nil }
func (pageFileVFS) FullPathname(name string) (string, error)    { return name, nil }

// pageSink implements vfs.File for a PageFile. One connection uses it, so it needs no locks.
type pageSink struct {
	file *PageFile
	size int64
	page [PageSize]byte
}

func (s *pageSink) ReadAt(p []byte, off int64) (int, error) {
	start := off / PageSize * PageSize
	if off >= s.size {
		return 0, io.EOF
	}
	if _, err := s.file.disk.readAt(s.page[:], headSize+start); err != nil {
		return 0, err
	}
	if !s.file.sums.check(s.page[:], start) {
		return 0, ErrDamagedPage
	}
	return copy(p, s.page[off-start:]), nil
}

func (s *pageSink) WriteAt(p []byte, off int64) (int, error) {
	if len(p) != PageSize {
		return 0, errors.ErrUnsupported
	}
	if off > s.size { // SQLite writes some pages late, and the one with its locks never
		if err := writeBlankPages(s.file.disk, s.file.sums, Extent{headSize + s.size, off - s.size}, s.size); err != nil {
			return 0, writeError(err)
		}
	}
	s.size = max(s.size, off+PageSize)
	copy(s.page[:], p)
	return PageSize, writeError(s.file.WritePages(s.page[:], off))
}

func (s *pageSink) Size() (int64, error)                          { return s.size, nil }
func (*pageSink) Truncate(int64) error                            { return nil }
func (*pageSink) Close() error                                    { return nil }
func (*pageSink) Sync(vfs.SyncFlag) error                         { return nil }
func (*pageSink) Lock(vfs.LockLevel) error                        { return nil }
func (*pageSink) Unlock(vfs.LockLevel) error                      { return nil }
func (*pageSink) CheckReservedLock() (bool, error)                { return false, nil }
func (*pageSink) SectorSize() int                                 { return PageSize }
func (*pageSink) DeviceCharacteristics() vfs.DeviceCharacteristic { return 0 }

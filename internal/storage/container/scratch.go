package container

import (
	"errors"
	"io"
	"os"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
)

const scratchPrefix = ".stardust-sort-"

// scratchVFS opens the nameless files in which SQLite sorts an index or rewrites the tables. Such a file lies in the
// system's temporary directory. If that directory is missing, read-only or full, the file lies beside the database.
type scratchVFS struct {
	vfs.VFS
	databaseDir string
}

// Open implements vfs.VFS.
func (s scratchVFS) Open(_ string, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	file, errFirst := system.CreateNameless(os.Getenv("SQLITE_TMPDIR"), scratchPrefix)
	if errFirst == nil {
		return &scratchFile{File: file, fallbackDir: s.databaseDir}, flags, nil
	}
	file, err := system.CreateNameless(s.databaseDir, scratchPrefix)
	if err != nil {
		return nil, flags, vfs.SystemError(errors.Join(errFirst, err), sqlite3.IOERR_GETTEMPPATH)
	}
	return &scratchFile{File: file}, flags, nil
}

// scratchFile is a file of a scratchVFS. One connection uses it, and it ends with its process. So it needs neither
// locks nor flushes.
type scratchFile struct {
	*os.File
	fallbackDir string // where the file moves if its volume is full; empty once it is there
}

// WriteAt implements vfs.File.
func (f *scratchFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if isNoSpace(err) && f.fallbackDir != "" {
		err = f.moveToFallbackDir()
		if err == nil {
			n, err = f.File.WriteAt(p, off)
		}
	}
	return n, writeError(err)
}

func (f *scratchFile) moveToFallbackDir() error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	moved, err := system.CreateNameless(f.fallbackDir, scratchPrefix)
	if err != nil {
		return err
	}
	_, err = io.Copy(moved, io.NewSectionReader(f.File, 0, size))
	if err != nil {
		return errors.Join(err, moved.Close())
	}
	_ = f.File.Close() // its bytes have been copied
	f.File, f.fallbackDir = moved, ""
	return nil
}

func (f *scratchFile) Size() (int64, error)                          { return f.Seek(0, io.SeekEnd) }
func (*scratchFile) Sync(vfs.SyncFlag) error                         { return nil }
func (*scratchFile) Lock(vfs.LockLevel) error                        { return nil }
func (*scratchFile) Unlock(vfs.LockLevel) error                      { return nil }
func (*scratchFile) CheckReservedLock() (bool, error)                { return false, nil }
func (*scratchFile) SectorSize() int                                 { return PageSize }
func (*scratchFile) DeviceCharacteristics() vfs.DeviceCharacteristic { return 0 }

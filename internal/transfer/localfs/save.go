package localfs

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Save writes a file under a temporary name and renames it over any existing file, so
// it appears complete or not at all. Old describes the existing file, or is nil. The
// new file gets the permissions in kept, but none that the old one lacked.
// It is never readable by anyone who could not read the old one, unless kept says so:
// everything in kept is applied, and the caller removes what was not requested.
// A file that had holes gets them where there are only zeros. A *LostAttributesError
// means that the file is in place but some of its metadata could not be restored.
func Save(root *os.Root, name string, old fs.FileInfo, kept *attributes.File, write func(io.Writer) error) error {
	return new(Restorer).Save(root, name, old, kept, false, write)
}

// Save is the function [Save]; sparse makes holes wherever there are only zeros.
func (r *Restorer) Save(root *os.Root, name string, old fs.FileInfo, kept *attributes.File, sparse bool, write func(io.Writer) error) (err error) {
	mode := NewMode(kept)
	if old != nil {
		mode = 0o600 // private until the file has the old one's owner and access list
	}
	file, temporary, err := createTemporary(root, WithoutACL(mode, kept))
	if err != nil {
		return err
	}
	var lost error
	defer func() {
		if err != nil {
			err = errors.Join(err, root.Remove(temporary))
			return
		}
		err = LostAttributes(lost)
	}()
	if sparse || kept.Sparse {
		holes := &sparseWriter{file: file}
		if err = write(holes); err == nil {
			err = holes.finish()
		}
	} else {
		err = write(file)
	}
	if err == nil && old != nil {
		mode, err = newfile.TakeOver(file, root, name, old)
		mode = ReplacingMode(mode, kept)
	}
	if err == nil {
		lost = r.Restore(file, old != nil || kept.HasMode, mode, kept)
	}
	if err == nil {
		err = SetTime(root, temporary, kept.MTime)
		if errors.Is(err, errors.ErrUnsupported) {
			lost, err = errors.Join(lost, err), nil
		}
	}
	if err == nil && old != nil {
		err = file.Sync() // or a late write error or a power cut leaves neither version
	}
	if err == nil && system.Windows && old != nil && old.Mode()&0o200 == 0 {
		err = root.Chmod(name, 0o600) // Windows replaces no read-only file
	}
	if err == nil {
		// Renamed while it is locked, or another run could take it for a
		// leftover.
		err = system.Patiently(func() error { return root.Rename(temporary, name) })
	}
	if closed := file.Close(); err == nil {
		err = closed
	}
	return err
}

// NewMode returns the permissions of a file that replaces none.
func NewMode(kept *attributes.File) fs.FileMode {
	if kept.HasMode {
		return kept.FileMode().Perm()
	}
	return 0o666
}

// ReplacingMode returns the permissions of a file that replaces one with the permissions old.
func ReplacingMode(old fs.FileMode, kept *attributes.File) fs.FileMode {
	if kept.HasMode {
		return old.Perm() & kept.FileMode()
	}
	return old.Perm()
}

// createTemporary makes a file of a new name in a directory and locks it.
func createTemporary(root *os.Root, mode fs.FileMode) (*os.File, string, error) {
	for {
		name := TemporaryName()
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode|0o200)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return nil, "", err
		}
		err = system.TryLock(file) // on a file system without locks, nobody removes leftovers
		if errors.Is(err, system.ErrLocked) || err == nil && !exists(root, name) {
			_ = file.Close() // another export just took the file for a leftover
			continue
		}
		return file, name, nil
	}
}

func exists(root *os.Root, name string) bool {
	_, err := root.Lstat(name)
	return err == nil
}

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// A mirror's files are private. So what root makes in another user's directory is given to that
// user, who could not use the directory otherwise.

// openForOwner opens a file for writing, and makes it if it is missing. flag is added to the usual ones.
func openForOwner(name string, flag int) (*os.File, error) {
	flag |= os.O_RDWR | os.O_CREATE
	if os.Geteuid() != 0 {
		return system.OpenFile(name, flag, 0o600)
	}
	// Only a new file is given away: a name that exists may be a link to any file.
	file, err := system.OpenFile(name, flag|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return system.OpenFile(name, flag, 0o600)
	}
	if err != nil {
		return nil, err
	}
	dir, err := os.Stat(filepath.Dir(name))
	if err == nil {
		newfile.OwnLike(file, dir)
	}
	return file, nil
}

// mkdirForOwner is os.MkdirAll.
func mkdirForOwner(dir string) error {
	_, err := os.Lstat(dir)
	parent := filepath.Dir(dir)
	if os.Geteuid() != 0 || !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return os.MkdirAll(dir, 0o700)
	}
	if err := mkdirForOwner(parent); err != nil {
		return err
	}
	if os.Mkdir(dir, 0o700) != nil {
		return os.MkdirAll(dir, 0o700) // somebody else may have made it
	}
	made, err := os.OpenInRoot(parent, filepath.Base(dir)) // follows no link out of the parent
	if err != nil {
		return err
	}
	defer made.Close()
	above, err := os.Stat(parent)
	if err == nil {
		newfile.OwnLike(made, above)
	}
	return err
}

//go:build !unix && !windows

package newfile

import (
	"io/fs"
	"os"
)

// TakeOver returns the permissions of the file that a new one will replace.
func TakeOver(_ *os.File, _ *os.Root, _ string, old fs.FileInfo) (fs.FileMode, error) {
	return old.Mode().Perm(), nil
}

// OwnLike does nothing where files have no owner.
func OwnLike(*os.File, fs.FileInfo) {}

// Accompany does nothing where files have no owner.
func Accompany(_, _ *os.File) error { return nil }

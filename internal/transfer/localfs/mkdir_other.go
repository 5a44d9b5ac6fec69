//go:build !linux

package localfs

import (
	"io/fs"
	"os"
)

// MakeSticky makes a directory, and gives it the sticky bit if it can.
func MakeSticky(in *os.Root, name string, perm fs.FileMode) error {
	err := in.Mkdir(name, perm)
	if err == nil {
		_ = in.Chmod(name, perm|fs.ModeSticky)
	}
	return err
}

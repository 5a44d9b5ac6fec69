//go:build !unix

package file

import (
	"cmp"
	"os"
	"syscall"
)

// removeDirectory removes an empty directory. It has to look first here, so it may remove an
// object that takes the directory's place in between.
func removeDirectory(root *os.Root, name string) error {
	if info, err := root.Lstat(name); err != nil || !info.IsDir() {
		return cmp.Or[error](err, syscall.ENOTDIR)
	}
	return root.Remove(name)
}

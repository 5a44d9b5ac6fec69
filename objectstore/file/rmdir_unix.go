//go:build unix

package file

import (
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// removeDirectory removes an empty directory, but not a link, nor an object that has just
// taken its place.
func removeDirectory(root *os.Root, name string) error {
	parent, err := root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	return unix.Unlinkat(int(parent.Fd()), path.Base(name), unix.AT_REMOVEDIR)
}

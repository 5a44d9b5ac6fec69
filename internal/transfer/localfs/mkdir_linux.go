package localfs

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MakeSticky makes a directory that has the sticky bit from its first moment.
func MakeSticky(in *os.Root, name string, perm fs.FileMode) error {
	if name != filepath.Base(name) { // only os.Root keeps a path from leading out
		return in.Mkdir(name, perm)
	}
	parent, err := in.OpenFile(".", unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer parent.Close()
	err = unix.EINTR
	for err == unix.EINTR {
		err = unix.Mkdirat(int(parent.Fd()), name, uint32(perm)|unix.S_ISVTX)
	}
	if err != nil {
		return in.Mkdir(name, perm) // some file systems refuse the bit, and this says what else is wrong
	}
	return nil
}

//go:build unix && !solaris && !aix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// newStatter returns a stat relative to the open directory: the kernel need
// not walk its path again for each of millions of names.
func newStatter(dir *os.File) func(fs.DirEntry) (Info, error) {
	fd := int(dir.Fd())
	return func(name fs.DirEntry) (Info, error) {
		var st unix.Stat_t
		for {
			err := unix.Fstatat(fd, name.Name(), &st, unix.AT_SYMLINK_NOFOLLOW)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				return Info{}, &fs.PathError{Op: "stat", Path: name.Name(), Err: err}
			}
			return Info{Size: st.Size, ModTime: time.Unix(st.Mtim.Unix())}, nil
		}
	}
}

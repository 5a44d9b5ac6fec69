//go:build unix

package newfile

import (
	"io/fs"
	"os"
	"syscall"
)

// TakeOver gives a new file the owner of the one that it will replace, and returns
// the permissions that it is to have. Where the owner may not be set, nobody gains
// access by it: the group keeps its permissions only when it is the same group.
func TakeOver(file *os.File, old fs.FileInfo) (fs.FileMode, error) {
	mode := old.Mode().Perm()
	if st, ok := old.Sys().(*syscall.Stat_t); ok {
		now, err := file.Stat()
		if err != nil {
			return 0, err
		}
		mine, ok := now.Sys().(*syscall.Stat_t)
		if !ok || mine.Uid != st.Uid || mine.Gid != st.Gid {
			err := file.Chown(int(st.Uid), int(st.Gid))
			if err != nil {
				err = file.Chown(-1, int(st.Gid))
			}
			if err != nil && ok && mine.Gid != st.Gid {
				mode &^= 0o070
			}
		}
	}
	return mode, nil
}

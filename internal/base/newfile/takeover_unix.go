//go:build unix

package newfile

import (
	"io/fs"
	"os"
	"syscall"
)

// TakeOver gives a new, private file the owner and, on Linux, the access list of the one that it
// will replace, which has a name in root and is described by old. It returns the permissions that
// the new file is to have. Nobody gains access where one of the two cannot be set: the group
// then loses its permissions, and with it everybody on the list.
func TakeOver(file *os.File, root *os.Root, name string, old fs.FileInfo) (fs.FileMode, error) {
	now, err := file.Stat()
	if err != nil {
		return 0, err
	}
	if !takeOwner(file, now, old) || takeACL(file, root, name) != nil {
		return withoutGroup(old.Mode().Perm()), nil
	}
	return old.Mode().Perm(), nil
}

// withoutGroup returns the permissions for a file that is no longer its group's. The members
// then count as others, who therefore keep only what the group had, too.
func withoutGroup(mode fs.FileMode) fs.FileMode { return mode&0o700 | mode&(mode>>3)&0o007 }

// takeOwner sets as much of the owner as is allowed, and reports whether the group is the old one.
func takeOwner(file *os.File, now, old fs.FileInfo) bool {
	mine, known := now.Sys().(*syscall.Stat_t)
	st, ok := old.Sys().(*syscall.Stat_t)
	if !known || !ok || mine.Uid == st.Uid && mine.Gid == st.Gid {
		return true
	}
	return file.Chown(int(st.Uid), int(st.Gid)) == nil || mine.Gid == st.Gid || file.Chown(-1, int(st.Gid)) == nil
}

// OwnLike gives a file or directory that was just made as much of another's owner and group as is
// allowed. So what root makes beside a user's file does not lock that user out.
func OwnLike(file *os.File, other fs.FileInfo) {
	if now, err := file.Stat(); err == nil {
		takeOwner(file, now, other)
	}
}

// Accompany is [OwnLike] for a file that belongs to an open one.
func Accompany(file, main *os.File) error {
	info, err := main.Stat()
	if err == nil {
		OwnLike(file, info)
	}
	return err
}

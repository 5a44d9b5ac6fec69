package system

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// SurelyAt reports whether a path is known to name a file. False says nothing.
//
// Unlike os.Lstat it asks for no times. Once those were read, Linux gives the next write a finer time, and the
// next flush may have to write the inode too.
func SurelyAt(file fs.FileInfo, path string) bool {
	known, ok := file.Sys().(*syscall.Stat_t)
	var at unix.Statx_t
	if !ok || unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO, &at) != nil {
		return false
	}
	return at.Ino == known.Ino && unix.Mkdev(at.Dev_major, at.Dev_minor) == uint64(known.Dev) //nolint:unconvert // its type depends on the platform
}

//go:build unix

package system

import (
	"io/fs"
	"os"
	"syscall"
)

// isPrivate reports whether a file belongs to this user, and is closed to all others.
func isPrivate(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid() && info.Mode().Perm()&0o077 == 0
}

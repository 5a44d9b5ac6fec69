package localfs

import (
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// KeepsChangeTimes reports whether an open file's file system is known to set the change
// time at every change, and to let no program set it.
func KeepsChangeTimes(file *os.File) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(int(file.Fd()), &st) != nil {
		return false
	}
	return slices.Contains([]string{"apfs", "nfs", "zfs"}, unix.ByteSliceToString(st.Fstypename[:]))
}

func changeTime(st *syscall.Stat_t) int64 { return st.Ctimespec.Nano() }

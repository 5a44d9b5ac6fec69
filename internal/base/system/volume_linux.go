package system

import (
	"os"

	"golang.org/x/sys/unix"
)

// MountOf returns the number of the mount that an open file is in, which tells a bind mount
// from the rest of its device; zero where the kernel does not say.
func MountOf(file *os.File) uint64 { return mountAt(int(file.Fd()), "") }

func mountAt(dir int, path string) uint64 {
	var st unix.Statx_t
	if unix.Statx(dir, path, unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st) != nil || st.Mask&unix.STATX_MNT_ID == 0 {
		return 0
	}
	return st.Mnt_id
}

// AreOnDifferentMounts reports whether two paths are known to be on different mounts. Linux tells that from 5.8 on.
func AreOnDifferentMounts(a, b string) bool {
	first, second := mountAt(unix.AT_FDCWD, a), mountAt(unix.AT_FDCWD, b)
	return first != 0 && second != 0 && first != second
}

// IsBtrfs reports whether a path is known to be on btrfs.
func IsBtrfs(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && uint32(s.Type) == unix.BTRFS_SUPER_MAGIC
}

// DisableCopyOnWrite asks the file system to overwrite an empty file's future content in place, as chattr +C does.
// It does nothing where that is the rule anyway, or cannot be had.
func DisableCopyOnWrite(f *os.File) {
	const compressed, noCopyOnWrite = 0x4, 0x800000 // FS_COMPR_FL and FS_NOCOW_FL, which exclude each other
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err == nil && flags&noCopyOnWrite == 0 {
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags&^compressed|noCopyOnWrite))
	}
}

// HidesLock reports whether the traditional test for locks, F_GETLK, overlooks the lock that a [ByteLocks] holds
// on the byte at of f. Linux reports such a lock, but older versions of gVisor do not.
func HidesLock(f *os.File, at int64) bool {
	query := unix.Flock_t{Type: unix.F_WRLCK, Start: at, Len: 1}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &query) == nil && query.Type == unix.F_UNLCK
}

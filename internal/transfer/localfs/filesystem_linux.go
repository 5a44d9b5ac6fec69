package localfs

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// zfsMagic is the type of OpenZFS, which Linux's headers do not have.
const zfsMagic = 0x2fc12fc1

// KeepsChangeTimes reports whether an open file's file system is known to set the change
// time at every change, and to let no program set it. FAT, SMB, images and what is behind
// FUSE may report any time as that.
func KeepsChangeTimes(file *os.File) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(int(file.Fd()), &st) != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic, unix.F2FS_SUPER_MAGIC,
		unix.BCACHEFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, unix.ECRYPTFS_SUPER_MAGIC,
		unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC:
		return true
	}
	return false
}

func changeTime(st *syscall.Stat_t) int64 { return st.Ctim.Nano() }

package system

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The shared folders of VirtualBox and Parallels, which package unix does not name.
const (
	vboxMagic      = 0x786f4256
	parallelsMagic = 0x7c7c6673
)

func isShare(path string) bool {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return false
	}
	switch uint32(s.Type) {
	case unix.V9FS_MAGIC, unix.AFS_FS_MAGIC, unix.AFS_SUPER_MAGIC, unix.CODA_SUPER_MAGIC, vboxMagic, parallelsMagic:
		return true
	case unix.FUSE_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC:
		// A mount that cannot be looked up counts as a share.
		id, _ := FileID(path)
		table, _ := os.ReadFile("/proc/self/mountinfo")
		return !locksReachAll(string(table), fmt.Sprintf("%d:%d", unix.Major(id[0]), unix.Minor(id[0])))
	}
	return false
}

// locksReachAll reports whether a device is a local disk or passes its locks to its server.
// proc_pid_mountinfo(5) describes the table, and nfs(5) and mount.cifs(8) the options.
func locksReachAll(table, device string) bool {
	keepsLocks := func(option string) bool {
		return slices.Contains([]string{"nolock", "local_lock=all", "local_lock=posix", "nobrl"}, option)
	}
	for line := range strings.Lines(table) {
		before, after, _ := strings.Cut(line, " - ")
		mount, source := strings.Fields(before), strings.Fields(after)
		if len(mount) < 3 || len(source) < 3 || mount[2] != device {
			continue
		}
		kind, _, _ := strings.Cut(source[0], ".")
		known := slices.Contains([]string{"fuseblk", "nfs", "nfs4", "cifs", "smb3"}, kind)
		return known && !slices.ContainsFunc(strings.Split(source[2], ","), keepsLocks)
	}
	return false
}

// dropCaches drops the size and the pages, which FUSE may keep across an open.
func dropCaches(f *os.File) {
	_ = unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, new(unix.Statx_t))
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

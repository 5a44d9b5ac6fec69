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
		return !locksReachAll(mountsAnd(path)) // a mount that cannot be looked up counts as a share
	}
	return false
}

func hasMandatoryLocks(path string) bool {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return false
	}
	smb := uint32(s.Type) == unix.CIFS_SUPER_MAGIC || uint32(s.Type) == unix.SMB2_SUPER_MAGIC
	return smb && locksStopWrites(mountsAnd(path))
}

// mountsAnd returns the table of mounts, and the device of a file as the table names it.
func mountsAnd(path string) (table, device string) {
	id, _ := FileID(path)
	text, _ := os.ReadFile("/proc/self/mountinfo")
	return string(text), fmt.Sprintf("%d:%d", unix.Major(id[0]), unix.Minor(id[0]))
}

// findMount returns the kind and the options of a device's mount, or nothing.
// proc_pid_mountinfo(5) describes the table, and nfs(5) and mount.cifs(8) the options.
func findMount(table, device string) (kind string, options []string) {
	for line := range strings.Lines(table) {
		before, after, _ := strings.Cut(line, " - ")
		mount, source := strings.Fields(before), strings.Fields(after)
		if len(mount) < 3 || len(source) < 3 || mount[2] != device {
			continue
		}
		kind, _, _ = strings.Cut(source[0], ".")
		return kind, strings.Split(source[2], ",")
	}
	return "", nil
}

func hasAny(options []string, wanted ...string) bool {
	return slices.ContainsFunc(options, func(option string) bool { return slices.Contains(wanted, option) })
}

// locksReachAll reports whether a device is a local disk or passes its locks to its server.
func locksReachAll(table, device string) bool {
	kind, options := findMount(table, device)
	known := slices.Contains([]string{"fuseblk", "nfs", "nfs4", "cifs", "smb3"}, kind)
	return known && !hasAny(options, "nolock", "local_lock=all", "local_lock=posix", "nobrl")
}

// locksStopWrites reports whether a device is an SMB share that gets its locks in the manner of Windows.
func locksStopWrites(table, device string) bool {
	kind, options := findMount(table, device)
	advisory := hasAny(options, "unix") && !hasAny(options, "forcemand")
	return (kind == "cifs" || kind == "smb3") && !hasAny(options, "nobrl") && !advisory
}

// dropCaches drops the size and the pages, which FUSE may keep across an open.
func dropCaches(f *os.File) {
	_ = unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, new(unix.Statx_t))
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

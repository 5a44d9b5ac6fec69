package system

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// FileSystemUUID returns the UUID of the file system that has a path, in lower-case hex digits without dashes. It returns ""
// if that is zero or unknown, or the file system [IsVolatile]. Unlike a device's number, it stays the same at each mount, and in each snapshot of btrfs.
func FileSystemUUID(path string) string {
	if IsVolatile(path) {
		return ""
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var uuid string
	var generic [17]byte // struct fsuuid2: a length, and the UUID
	var btrfs [1024]byte // struct btrfs_ioctl_fs_info_args
	switch {
	case readIoctl(fd, 0x15, 0, generic[:]): // FS_IOC_GETFSUUID, which needs Linux 6.9 and which btrfs lacks
		uuid = hex.EncodeToString(generic[1 : 1+min(generic[0], 16)])
	case IsBtrfs(path) && readIoctl(fd, 0x94, 31, btrfs[:]): // BTRFS_IOC_FS_INFO
		uuid = hex.EncodeToString(btrfs[16:32])
	default:
		uuid = uuidOfDevice(fd, "/dev/disk/by-uuid")
	}
	if strings.Trim(uuid, "0") == "" {
		return ""
	}
	return uuid
}

// IsVolatile reports whether a path is on a tmpfs or an overlay. Each mount makes a new one, so its identity says nothing
// about the files that are expected there.
func IsVolatile(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && (s.Type == unix.TMPFS_MAGIC || s.Type == unix.OVERLAYFS_SUPER_MAGIC)
}

// readIoctl makes the request that C writes as _IOR(kind, number, into), and reports whether it has succeeded.
func readIoctl(fd int, kind, number uintptr, into []byte) bool {
	const reads = unix.FS_IOC_GETFLAGS & 0xe0000000 // the bits of the direction differ between processors
	request := reads | uintptr(len(into))<<16 | kind<<8 | number
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&into[0])))
	return errno == 0
}

// uuidOfDevice looks for a file's device in udev's directory of links, which also knows exFAT and NTFS.
func uuidOfDevice(fd int, links string) string {
	var file, device unix.Stat_t
	if unix.Fstat(fd, &file) != nil {
		return ""
	}
	entries, _ := os.ReadDir(links) // a container has no such directory
	for _, entry := range entries {
		if unix.Stat(filepath.Join(links, entry.Name()), &device) == nil && device.Rdev == file.Dev {
			return strings.ToLower(strings.ReplaceAll(entry.Name(), "-", ""))
		}
	}
	return ""
}

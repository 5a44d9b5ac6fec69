//go:build linux || darwin

package system

import "golang.org/x/sys/unix"

// FreeSpace returns how many bytes this user may still write in a directory, if the system says.
func FreeSpace(dir string) (bytes uint64, known bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 || s.Bsize <= 0 {
		return 0, false
	}
	return s.Bavail * uint64(s.Bsize), true
}

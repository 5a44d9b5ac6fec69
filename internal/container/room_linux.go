package container

import "golang.org/x/sys/unix"

// fullDisk reports whether a directory's file system has no room for SQLite's
// shared memory.
func fullDisk(dir string) bool {
	const memory = 64 << 10 // the file starts at half this size
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 || s.Bsize <= 0 { // unknown
		return false
	}
	return s.Bavail < uint64(memory)/uint64(s.Bsize)
}

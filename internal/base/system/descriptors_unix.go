//go:build unix

package system

import (
	"os"
	"syscall"
)

// OpenFileLimit returns how many files and connections this process may have open.
func OpenFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<20))
}

// OpenFiles returns how many files and connections this process has open, or 0 if the system does not say.
func OpenFiles() int {
	dir, err := os.Open("/dev/fd")
	if err != nil {
		return 0
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0) // some are better than none
	return len(names)
}

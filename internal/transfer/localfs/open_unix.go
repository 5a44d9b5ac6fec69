//go:build unix

package localfs

import "syscall"

// OpenNonblock is the flag to open a file without blocking.
const OpenNonblock = syscall.O_NONBLOCK

package stall

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// readCached reads as much of p as the page cache has, without waiting, and returns how much. That
// saves a warm read the other goroutine and the copy.
func readCached(file vfs.File, p []byte, off int64) (n int) {
	conn, ok := file.(syscall.Conn)
	osFile, isOS := file.(vfs.OSFile)
	if isOS {
		conn, ok = osFile.File(), true
	}
	if !ok {
		return 0
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	// The read that waits meets any error again.
	_ = raw.Control(func(fd uintptr) { n, _ = unix.Preadv2(int(fd), [][]byte{p}, off, unix.RWF_NOWAIT) })
	return max(n, 0)
}

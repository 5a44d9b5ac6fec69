package stall

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// readCached reads as much of p as the page cache holds, without blocking, and returns the byte count. A read of
// cached data thus avoids the helper goroutine and the extra buffer copy.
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
	// Ignore errors here. The blocking read that follows reports them.
	_ = raw.Control(func(fd uintptr) { n, _ = unix.Preadv2(int(fd), [][]byte{p}, off, unix.RWF_NOWAIT) })
	return max(n, 0)
}

//go:build linux || darwin

package wire

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsent is how many bytes may wait in the kernel for their turn.
const maxUnsent = 256 << 10

// Unbuffer keeps the kernel from taking megabytes of a body at once: on a slow link, the time
// that they need to leave would look like silence.
func Unbuffer(d *net.Dialer) {
	d.Control = func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent) // the connection works without
		})
	}
}

// queuedBytes returns how many of the bytes written to a connection its peer has not acknowledged yet.
func queuedBytes(conn net.Conn) (bytes int, ok bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}
	closedErr := raw.Control(func(fd uintptr) { bytes, err = sendQueueLength(int(fd)) })
	return bytes, closedErr == nil && err == nil
}

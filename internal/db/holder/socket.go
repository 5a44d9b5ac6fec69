package holder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A holder always listens on a socket outside the database's directory, whose name every release knows. On Linux
// that name is visible only within one network namespace. A guest that cannot reach the socket takes a lock to
// request a second socket next to the database file. The second socket is created only on request, since a socket
// file would trouble programs that copy the directory.
const (
	socketRequestPoll    = 50 * time.Millisecond // how often a holder checks for the lock that requests the second socket
	socketRequestTimeout = 2 * time.Second
)

// socketName returns the name of the holder's main socket. The name is short, however long the database's path is.
// On Linux it is an abstract name, which has no file and disappears with the process.
func socketName(address int64) string {
	if runtime.GOOS == "linux" {
		return fmt.Sprintf("@stardust-%014x", address)
	}
	return fmt.Sprintf("/tmp/stardust-%014x.socket", address)
}

// socketPaths returns the two possible paths of the socket next to the database file. A killed holder leaves its
// socket file behind, and the next holder replaces the file. If the next holder may not remove the file, it uses
// the second path.
func socketPaths(file File, address int64) []string {
	return []string{file.SocketPath(), fmt.Sprintf("%s-%014x", file.SocketPath(), address)}
}

// withShortName calls use with a name for path that fits in the 108 bytes of a Unix socket address.
func withShortName(path string, use func(name string) error) error {
	const longest = 107
	if len(path) <= longest {
		return use(path)
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)))
}

// socket is one Unix socket on which a holder listens.
type socket struct {
	*net.UnixListener
	path string // the socket's file; empty for an abstract socket
}

func (s socket) close() {
	if s.path != "" {
		_ = os.Remove(s.path) // on failure, the next holder removes the file
	}
	_ = s.Close() // closing a listener loses no data
}

func listenAt(name string) (socket, error) {
	var s socket
	err := withShortName(name, func(short string) (err error) {
		s.UnixListener, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil || name[0] == '@' {
		return s, err
	}
	s.SetUnlinkOnClose(false)
	s.path = name
	if err := os.Chmod(name, 0o666); err != nil { // the handshake controls access, not the file mode
		s.close()
		return s, err
	}
	return s, nil
}

// listenOnRequest waits until a guest requests the socket next to the database file, and then creates the socket.
// It reports false if ctx ends first, and on systems other than Linux.
func listenOnRequest(ctx context.Context, file File, address int64) (socket, bool) {
	for runtime.GOOS == "linux" && clock.Sleep(ctx, socketRequestPoll) == nil {
		if !file.IsSocketRequested() {
			continue
		}
		for _, path := range socketPaths(file, address) {
			info, err := os.Lstat(path)
			if err == nil && info.Mode().Type() == fs.ModeSocket {
				_ = os.Remove(path) // if the removal fails, listenAt fails too
			}
			s, err := listenAt(path)
			if err == nil {
				return s, true
			}
		}
	}
	return socket{}, false
}

// connect returns a connection to the holder that has announced address. If the main socket is unreachable on
// Linux, connect requests and dials the socket next to the database file.
func connect(ctx context.Context, file File, admits container.GuestRank, address int64) (net.Conn, error) {
	conn, err := dialAny(ctx, socketName(address))
	if err == nil || runtime.GOOS != "linux" {
		return conn, err
	}
	end, err := file.RequestSocket()
	if err != nil {
		return nil, err
	}
	defer end()
	ctx, cancel := context.WithTimeout(ctx, socketRequestTimeout)
	defer cancel()
	for {
		conn, err := dialAny(ctx, socketPaths(file, address)...)
		announced, _, found := file.AnnouncedAddress(admits)
		if err == nil || !found || announced != address || clock.Sleep(ctx, socketRequestPoll/10) != nil {
			return conn, err
		}
	}
}

// dialAny tries the named sockets in order, and returns the first connection that succeeds.
func dialAny(ctx context.Context, names ...string) (conn net.Conn, failures error) {
	for _, name := range names {
		err := withShortName(name, func(short string) (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, "unix", short)
			return err
		})
		if err == nil {
			return conn, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

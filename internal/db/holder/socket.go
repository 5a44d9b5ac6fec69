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

// A holder listens under a name outside the file's directory, which every release knows. On Linux that name
// belongs to a network namespace. A guest that cannot reach it asks, by a lock, for a second socket beside the
// file. That one is made only then, since it would trouble programs that copy the directory.
const (
	askInterval = 50 * time.Millisecond // between a holder's looks at that lock
	askTimeout  = 2 * time.Second
)

// socketName returns a short name whatever the file's path. Linux has names outside the
// file system, which end with their process.
func socketName(address int64) string {
	if runtime.GOOS == "linux" {
		return fmt.Sprintf("@stardust-%014x", address)
	}
	return fmt.Sprintf("/tmp/stardust-%014x.socket", address)
}

// socketPaths returns where the socket beside the file may be. A kill leaves it behind, and the next
// holder takes its path. If that one may not remove it, it takes the second path.
func socketPaths(file File, address int64) []string {
	return []string{file.SocketPath(), fmt.Sprintf("%s-%014x", file.SocketPath(), address)}
}

// withShortName calls use with a name for a path that fits the 108 bytes of a socket's address.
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

// socket is one name that a holder listens under.
type socket struct {
	*net.UnixListener
	path string // empty unless it is in the file system
}

func (s socket) close() {
	if s.path != "" {
		_ = os.Remove(s.path) // or else the next holder does
	}
	_ = s.Close() // it only stops listening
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
	if err := os.Chmod(name, 0o666); err != nil { // the proofs decide who gets in
		s.close()
		return s, err
	}
	return s, nil
}

// listenWhenAsked waits until a guest asks for the socket beside the file, and makes it.
func listenWhenAsked(ctx context.Context, file File, address int64) (socket, bool) {
	for runtime.GOOS == "linux" && clock.Sleep(ctx, askInterval) == nil {
		if !file.SocketAsked() {
			continue
		}
		for _, path := range socketPaths(file, address) {
			info, err := os.Lstat(path)
			if err == nil && info.Mode().Type() == fs.ModeSocket {
				_ = os.Remove(path) // binding tells whether that worked
			}
			s, err := listenAt(path)
			if err == nil {
				return s, true
			}
		}
	}
	return socket{}, false
}

// connect returns a connection to the holder that has announced an address.
func connect(ctx context.Context, file File, admits container.Rank, address int64) (net.Conn, error) {
	conn, err := dialAny(ctx, socketName(address))
	if err == nil || runtime.GOOS != "linux" {
		return conn, err
	}
	end, err := file.AskForSocket()
	if err != nil {
		return nil, err
	}
	defer end()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for {
		conn, err := dialAny(ctx, socketPaths(file, address)...)
		announced, _, found := file.Announced(admits)
		if err == nil || !found || announced != address || clock.Sleep(ctx, askInterval/10) != nil {
			return conn, err
		}
	}
}

// dialAny returns a connection to the first socket that answers.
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

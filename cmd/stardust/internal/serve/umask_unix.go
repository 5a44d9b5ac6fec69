//go:build unix

package serve

import (
	"context"
	"net"
	"os"
	"syscall"
)

// bindPrivately makes a socket that no other user may ever open, not even for
// the moment before its mode is changed. No other goroutine makes files yet.
func bindPrivately(ctx context.Context, path string) (net.Listener, error) {
	defer syscall.Umask(syscall.Umask(0o177))
	listener, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	return listener, os.Chmod(path, 0o600)
}

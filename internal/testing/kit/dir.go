package kit

import (
	"os"
	"path/filepath"
	"testing"
)

// PlainDir is t.TempDir with a path that is short and leads through no symbolic link. It is for tests that
// compare paths, or make sockets. On macOS, that of t.TempDir has a link, and is too long for a socket.
func PlainDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "") //nolint:usetesting // it puts the test's name into the path
	Must(t, err)
	t.Cleanup(func() { Must(t, os.RemoveAll(dir)) })
	resolved, err := filepath.EvalSymlinks(dir)
	Must(t, err)
	return resolved
}

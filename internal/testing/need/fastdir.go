package need

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// FastDir is t.TempDir in memory, where the system has such a place. It is for tests that
// write or sync often and prove nothing about the disk.
func FastDir(t testing.TB) string {
	t.Helper()
	dir := ""
	if runtime.GOOS == "linux" {
		dir, _ = os.MkdirTemp("/dev/shm", "stardust-test-") //nolint:usetesting // it cannot choose the place
	}
	if dir == "" {
		dir = t.TempDir()
	}
	t.Cleanup(func() { removeAll(dir) })
	return dir
}

// removeAll also removes read-only directories, on which t.TempDir fails.
func removeAll(dir string) {
	if os.RemoveAll(dir) == nil {
		return
	}
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700)
		}
		return nil
	})
	_ = os.RemoveAll(dir)
}

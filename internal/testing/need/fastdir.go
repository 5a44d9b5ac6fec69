package need

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
)

// fastDirRoom is how many bytes must be free in memory for a test to put its files there. A container has 64 MiB by default.
const fastDirRoom = 2 << 30

// FastDir is t.TempDir in memory, where the system has such a place with room. It is for tests that
// write or sync often and prove nothing about the disk.
func FastDir(t testing.TB) string {
	t.Helper()
	const memory = "/dev/shm"
	dir := ""
	free, _ := system.FreeSpace(memory) // zero if there is no such place
	if runtime.GOOS == "linux" && free >= fastDirRoom {
		dir, _ = os.MkdirTemp(memory, "stardust-test-") //nolint:usetesting // it cannot choose the place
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

package need

import (
	"os"
	"runtime"
	"testing"
)

// FastDir is t.TempDir in memory, where the system has such a place. It is for tests that
// write or sync often and prove nothing about the disk.
func FastDir(t testing.TB) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "stardust-test-") //nolint:usetesting // it cannot choose the place
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

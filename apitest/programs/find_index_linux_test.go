package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func mountVolume(t *testing.T, bytes int) string {
	dir := t.TempDir()
	ok(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", bytes)))
	t.Cleanup(func() { _ = syscall.Unmount(dir, 0) })
	return dir
}

func TestAnIndexWaitsUntilTheDiskHasRoom(t *testing.T) {
	need.Ask(t, need.Mount)
	t.Parallel()
	stored, err := os.ReadFile(largeOlderFile(t))
	ok(t, err)
	volume := mountVolume(t, 3*len(stored))
	file := filepath.Join(volume, "db")
	ok(t, os.WriteFile(file, stored, 0o600))
	writeInTwoSessions(t, file, stardust.Options{}, "bytes of free space")
	ok(t, syscall.Mount("tmpfs", volume, "tmpfs", syscall.MS_REMOUNT, "size=32m"))
	db, tree := openAt(t, file, nil)
	write(t, tree, "/next", "")
	wantIndexes(t, db, "both")
}

func TestASortLeavesAFullTemporaryDirectory(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	checkThatTheTablesCanBeSorted(t, mountVolume(t, 256<<10))
}

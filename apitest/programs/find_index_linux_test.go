package programs

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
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
	volume := mountVolume(t, len(stored)+2<<20)
	file := filepath.Join(volume, "db")
	ok(t, os.WriteFile(file, stored, 0o600))
	writeInTwoSessions(t, file, stardust.Options{}, "bytes of free space")
	ok(t, syscall.Mount("tmpfs", volume, "tmpfs", syscall.MS_REMOUNT, "size=32m"))
	db, _ := openAt(t, file, nil)
	wantIndexes(t, db, true)
}

// leaveFree resizes a volume so that it has this many free bytes.
func leaveFree(t *testing.T, volume string, free int64) {
	t.Helper()
	var stat syscall.Statfs_t
	ok(t, syscall.Statfs(volume, &stat))
	used := int64(stat.Blocks-stat.Bfree) * int64(os.Getpagesize())
	ok(t, syscall.Mount("tmpfs", volume, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", used+free)))
}

func TestARemovalOnAFullDiskNeedsNoRoomForTheIndex(t *testing.T) {
	need.Ask(t, need.Mount)
	t.Parallel()
	const files = 400
	var labels strings.Builder // a file's rows for these lie on different pages
	for i := range 35 {
		fmt.Fprint(&labels, " label", i, "-%[1]d", strings.Repeat("x", 90))
	}
	volume := mountVolume(t, 32<<20)
	file := filepath.Join(volume, "db")
	db, tree := openAt(t, file, nil)
	putAll(t, tree, manyFiles(files, func(i int) string { return fmt.Sprintf("labels [all secret%05d"+labels.String()+"]", i) })...)
	wantIndexes(t, db, true)
	ok(t, db.Close())

	var log bytes.Buffer
	db, tree = openAt(t, file, &stardust.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	leaveFree(t, volume, 120<<10)
	ok(t, tree.Delete("/files/00007", nil))
	wantIndexes(t, db, false)
	wantCount(t, tree, stardust.Filter{"labels": "all"}, files-1)
	wantSound(t, db)

	leaveFree(t, volume, 32<<20)
	ok(t, errorOf(db.Erase(t.Context(), "/files/00008", nil)))
	stored, err := os.ReadFile(file)
	ok(t, err)
	if bytes.Contains(stored, []byte("secret00008")) {
		t.Error("the pages of the dropped index keep an erased label")
	}
	wantIndexes(t, db, true)
	wantCount(t, tree, stardust.Filter{"labels": "all"}, files-2)
	wantSound(t, db)
	ok(t, db.Close())
	if strings.Count(log.String(), "queries are slower") != 1 {
		t.Errorf("the log should warn once:\n%s", &log)
	}
}

func TestASortLeavesAFullTemporaryDirectory(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	checkThatTheTablesCanBeSorted(t, mountVolume(t, 256<<10))
}

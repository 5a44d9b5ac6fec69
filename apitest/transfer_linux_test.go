package apitest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestTheDatabaseDoesNotStoreItselfThroughABindMount(t *testing.T) {
	need.Ask(t, need.Mount)
	dir, bound := t.TempDir(), t.TempDir()
	if err := syscall.Mount(dir, bound, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(bound, syscall.MNT_DETACH) })
	db := openAt(t, filepath.Join(dir, "db"), withObjects())
	create(t, db, `[{name made}]`) // so that there is a log
	writeFiles(t, dir, map[string]string{"other": "other"})
	report, err := db.Tree().Import(t.Context(), os.DirFS(bound), 0, nil)
	if err != nil || report.Created != 1 || report.Skipped != 3 || report.Failed != 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	file, err := os.Open(filepath.Join(bound, "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := db.Tree().Put("self", file, nil); statusOf(err) != stardust.StatusInvalidArgument {
		t.Errorf("a put of the database itself: %v", err)
	}
}

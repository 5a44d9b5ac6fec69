package apitest

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Writes to a file that was moved, removed or replaced would be lost, so they are
// refused until the file is back.
func TestAFileThatIsNotAtItsPathTakesNoWrites(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows keeps open files where they are")
	}
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	create(t, db, "[{name before}]")
	refused := func(what string) {
		t.Helper()
		_, err := tryCreate(t, db, "[{name lost}]")
		if statusOf(err) != stardust.StatusIO || !errors.Is(err, container.ErrMoved) || !strings.Contains(err.Error(), "put it back at") {
			t.Errorf("%s: a write: %v", what, err)
		}
	}
	if err := os.Rename(path, path+".moved"); err != nil {
		t.Fatal(err)
	}
	refused("moved")
	// A read may need a new connection. Its error must not say that the name is missing.
	if _, err := db.Tree().Lookup(0, "before"); err != nil && (!errors.Is(err, container.ErrMoved) || errors.Is(err, os.ErrNotExist)) {
		t.Errorf("moved: a read: %v", err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("replaced")
	if err := os.Rename(path+".moved", path); err != nil {
		t.Fatal(err)
	}
	create(t, db, "[{name after}]")
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openAt(t, path, withObjects())
	for name, want := range map[string]stardust.Status{"before": 0, "after": 0, "lost": stardust.StatusNotFound} {
		if _, err := db.Tree().Lookup(0, name); statusOf(err) != want {
			t.Errorf("%s, in the end: %v", name, err)
		}
	}
}

package transfer

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// The database's own side files change with every batch and must not trigger another.
func TestWatchSkipsWhatTheDatabaseWrites(t *testing.T) {
	for _, stranger := range []string{"", "db-wal", "db-shm"} {
		dir := t.TempDir()
		if stranger != "" {
			if err := os.WriteFile(filepath.Join(dir, stranger), []byte("a stranger's"), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		w := watchCommand{file: filepath.Join(dir, "db"), from: dir}
		db, err := stardust.Open(w.file, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if _, err := db.Tree().Create(stardust.NewNode{Name: "d"}); err != nil {
			t.Fatal(err)
		}
		entries, err := os.ReadDir(dir)
		if err != nil || len(entries) < 3 {
			t.Fatalf("beside the database are %v, %v", entries, err)
		}
		skip := w.skipFilter(new(ignore.Rules), "")
		for _, entry := range entries {
			if name := entry.Name(); name != stranger && !skip(name, false) {
				t.Errorf("with the stranger's %q, %s is worth a batch", stranger, name)
			}
		}
	}
}

func TestWatchSkipsADatabaseBehindALinkAndEntersIncludedDirectories(t *testing.T) {
	need.Ask(t, need.Symlinks)
	dir, link, rules := t.TempDir(), filepath.Join(t.TempDir(), "link"), new(ignore.Rules)
	if err := errors.Join(os.Symlink(dir, link), rules.Add("*.d"), rules.Add("!*/")); err != nil {
		t.Fatal(err)
	}
	for _, w := range []watchCommand{{file: filepath.Join(dir, "db"), from: link}, {file: filepath.Join(link, "db"), from: dir}} {
		if skip := w.skipFilter(rules, ""); !skip("db", false) || !skip("a.d", false) || skip("a.d", true) {
			t.Errorf("%s in %s: skips the database %v, the file %v, the directory %v", w.file, w.from, skip("db", false), skip("a.d", false), skip("a.d", true))
		}
	}
}

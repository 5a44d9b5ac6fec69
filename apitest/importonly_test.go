package apitest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestOnlySomePathsAreImported changes many paths and imports only some of them.
func TestOnlySomePathsAreImported(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"a": "a", "b": "b", "d/c": "c", "d/e/f": "f", "g/h": "h"})
	db := open(t)
	for _, step := range []struct {
		what   string
		change func() error
		only   []string
		want   string
	}{
		{"a new file in a new directory", nil, []string{"d/e/f"}, "[ d d/e d/e/f]"},
		{"nothing", nil, []string{}, "[ d d/e d/e/f]"},
		{"a directory, and a file in it", nil, []string{"d", "d/c"}, "[ d d/c d/e d/e/f]"},
		{"everything", nil, []string{"g/h", "."}, "[ a b d d/c d/e d/e/f g g/h]"},
		{"a file that is gone", func() error { return os.Remove(filepath.Join(dir, "b")) }, []string{"b"}, "[ a d d/c d/e d/e/f g g/h]"},
		{
			"what is in a directory that is gone", func() error { return os.RemoveAll(filepath.Join(dir, "g")) },
			[]string{"g/h", "g/never"},
			"[ a d d/c d/e d/e/f]",
		},
		{
			"a file that moved", func() error { return os.Rename(filepath.Join(dir, "d/e/f"), filepath.Join(dir, "f")) },
			[]string{"f", "d/e/f"},
			"[ a d d/c d/e f]",
		},
		{
			"a directory that became a file", func() error {
				writeFiles(t, dir, map[string]string{"new": "n"})
				if err := os.RemoveAll(filepath.Join(dir, "d")); err != nil {
					return err
				}
				return os.WriteFile(filepath.Join(dir, "d"), []byte("file"), 0o666)
			}, []string{"d/e", "d"}, "[ a d f]",
		},
		{"what is beneath a file", nil, []string{"d/e/f", "../a", "new/x"}, "[ a d f new]"},
	} {
		if step.change != nil {
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
		}
		report, err := db.Tree().Import(t.Context(), os.DirFS(dir), 0, &stardust.ImportOptions{Delete: true, Only: step.only})
		if err != nil || report.Failed != 0 && step.what != "what is beneath a file" {
			t.Fatalf("%s: %+v, %v", step.what, report, err)
		}
		var found []string
		for entry, err := range db.Tree().Walk(0) {
			if err != nil {
				t.Fatal(err)
			}
			found = append(found, entry.Path)
		}
		if got := fmt.Sprint(found); got != step.want {
			t.Errorf("%s: the tree is %s, want %s", step.what, got, step.want)
		}
		if step.what == "a file that moved" && report.Moved != 1 {
			t.Errorf("%s: %+v", step.what, report)
		}
	}
}

func TestOnlyRemovesDirectoriesThatAreIncludedAndNoticesACacheThatEnds(t *testing.T) {
	dir, tree := t.TempDir(), open(t).Tree()
	writeFiles(t, dir, map[string]string{"gone/a": "a", "cache/b": "b", "cache/CACHEDIR.TAG": "Signature: 8a477f597d28d172789f06886806bc55"})
	options := &stardust.ImportOptions{Delete: true, SkipCaches: true, Exclude: []string{"gone", "!gone/"}}
	_, err := tree.Import(t.Context(), os.DirFS(dir), 0, options)
	options.Only = []string{"gone", "cache/CACHEDIR.TAG"}
	for _, path := range options.Only {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, path)))
	}
	if err != nil {
		t.Fatal(err)
	}
	if report, err := tree.Import(t.Context(), os.DirFS(dir), 0, options); err != nil || report.Created != 1 || report.Removed != 3 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestWhatBecameASpecialFileIsRemoved(t *testing.T) {
	need.Also32Bit(t)
	for _, only := range [][]string{nil, {"file", "directory/inside", "excluded"}} {
		tree := open(t).Tree()
		before := fstest.MapFS{"file": {}, "directory/inside": {}, "excluded": {}, "stays": {}}
		if _, err := tree.Import(t.Context(), before, 0, nil); err != nil {
			t.Fatal(err)
		}
		after := fstest.MapFS{"file": {Mode: fs.ModeNamedPipe}, "directory": {Mode: fs.ModeSocket}, "excluded": {Mode: fs.ModeDevice}, "stays": {}}
		options := &stardust.ImportOptions{Only: only, Exclude: []string{"excluded"}}
		if report, err := tree.Import(t.Context(), after, 0, options); err != nil || report.Removed != 0 || report.Skipped != 2 {
			t.Errorf("only %q, without Delete: %+v, %v", only, report, err)
		}
		options.Delete = true
		if report, err := tree.Import(t.Context(), after, 0, options); err != nil || report.Removed != 3 || report.Skipped != 2 {
			t.Errorf("only %q: %+v, %v", only, report, err)
		}
		if left, err := fs.Glob(tree.FS(), "*"); err != nil || fmt.Sprint(left) != "[excluded stays]" {
			t.Errorf("only %q: %q are left, %v", only, left, err)
		}
	}
}

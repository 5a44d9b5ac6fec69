package main

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

func TestCleanPathStaysInTheRoot(t *testing.T) {
	for path, want := range map[string]string{
		"": "", "/": "", ".": "", "..": "", "//": "", "/..": "", "../../a": "a",
		"a": "a", "/a/": "a", "a//b": "a/b", "./a/./b": "a/b", "a/../b": "b", "a/../..": "",
		"/ a ": " a ", "..a": "..a", `..\a`: `..\a`,
	} {
		if got := cli.CleanPath(path); got != want {
			t.Errorf("cleanPath(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestSplitPathAndJoinAreInverse(t *testing.T) {
	for path, want := range map[string][2]string{
		"": {"", ""}, "a": {"", "a"}, "a/b": {"a", "b"}, "a/b/c": {"a/b", "c"},
	} {
		directory, name := cli.SplitPath(path)
		if directory != want[0] || name != want[1] {
			t.Errorf("splitPath(%q) = %q, %q", path, directory, name)
		}
		if got := cli.JoinPath(directory, name); got != path {
			t.Errorf("join(%q, %q) = %q", directory, name, got)
		}
	}
}

// Another machine may make the same directories in a shared bucket at the same time.
func TestDirectoriesMayBeMadeByAnotherMeanwhile(t *testing.T) {
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	s := &open.Session{DB: db, Tree: db.Tree()}
	for i := range 50 {
		var all sync.WaitGroup
		for j := range 4 {
			all.Go(func() {
				if err := cli.MakeDirectories(s, fmt.Sprintf("%d/photos/%d", i, j)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
}

package main_test

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// racedCalls are the calls that every binding has.
//
// A program in testdata/races gets a database, a scratch directory and such names. It joins the database, and
// makes each call many times on /d or /d/f, which are always there. It prints a line for each call that fails.
func racedCalls() []string {
	return []string{
		"read", "open", "stat", "exists", "list", "walk", "attributes", "history", "export", "latest", "tag",
		"write", "stream", "append", "patch", "mkdir", "rename", "remove", "transaction", "atomically", "exclusive",
	}
}

func (l *library) testRaces(t *testing.T) {
	bindings, err := filepath.Abs(filepath.Join("..", "..", "bindings"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		program     string
		interpreter need.Thing
		packages    need.Thing // a directory of them
		more        []string
	}{
		{"races.py", need.PythonData, need.Django, []string{"r+", "a+", "fsspec", "django"}},
		{"races.js", need.Node, need.Koffi, nil},
	} {
		t.Run(c.program, func(t *testing.T) {
			interpreter := need.Program(t, c.interpreter)
			env := []string{
				"STARDUST_LIBRARY=" + l.installed("lib/libstardust.so"), "PYTHONDONTWRITEBYTECODE=1",
				"PYTHONPATH=" + filepath.Join(bindings, "python") + ":" + need.Program(t, c.packages), "NODE_PATH=" + filepath.Join(bindings, "node"),
			}
			file := churned(t)
			arguments := slices.Concat([]string{filepath.Join("testdata", "races", c.program), file, t.TempDir()}, racedCalls(), c.more)
			if failed := runIn(t, ".", env, interpreter, arguments...); failed != "" {
				t.Error(failed)
			}
		})
	}
}

// churned returns a shared database. Until the test ends, renames replace its /d and /d/f, and all but its last few states expire.
func churned(t *testing.T) string {
	t.Helper()
	file := filepath.Join(need.FastDir(t), "races.stardust")
	db, tree, err := stardust.OpenTree(file, &stardust.Options{Shared: true})
	if err == nil {
		_, err = tree.WriteFile("/d/f", []byte("first"), &stardust.PutOptions{Parents: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	var writer errgroup.Group
	rounds := 0
	writer.Go(func() (err error) {
		for ; err == nil && t.Context().Err() == nil; rounds++ {
			err = replace(db, rounds)
		}
		return err
	})
	t.Cleanup(func() {
		if err := cmp.Or(writer.Wait(), db.Close()); err != nil || rounds < 2 {
			t.Errorf("after %d rounds of renames: %v", rounds, err)
		}
	})
	return file
}

func replace(db *stardust.DB, round int) error {
	_, err := db.Tree().Transact(func(b *stardust.Batch) error {
		_ = b.WriteFile("/new/f", fmt.Append(nil, round), &stardust.PutOptions{Parents: true})
		if round%2 == 0 {
			return b.Rename("/new/f", "/d/f", nil)
		}
		return cmp.Or(b.Delete("/d", &stardust.DeleteOptions{Recursive: true}), b.Rename("/new", "/d", nil))
	})
	if err == nil {
		_, err = db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1 + round%3})
	}
	return err
}

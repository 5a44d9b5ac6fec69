package apitest

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

// treeLines lists a tree as text: paths, kinds and content.
func treeLines(t *testing.T, db *stardust.DB) string {
	t.Helper()
	var lines []string
	err := fs.WalkDir(db.Tree().FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			lines = append(lines, path+"/")
			return err
		}
		text, err := fs.ReadFile(db.Tree().FS(), path)
		lines = append(lines, path+" "+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func directoryText(t *testing.T, dir string) string {
	t.Helper()
	var lines []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		name = filepath.ToSlash(name)
		if err != nil || entry.IsDir() {
			lines = append(lines, name+"/")
			return err
		}
		text, err := os.ReadFile(path)
		lines = append(lines, name+" "+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestATreeMirrorsADirectory randomly changes a directory, and sometimes the tree, and
// imports it with Delete. The tree must match the directory, with and without an index,
// and a prior dry run must predict the changes.
func TestATreeMirrorsADirectory(t *testing.T) {
	for seed := range uint64(12) {
		x := newIndexed(t)
		writeFiles(t, x.dir, map[string]string{"a": "first"})
		db := x.open(t, later)
		random := rand.New(rand.NewPCG(seed, 7))
		for round := range 25 {
			for range random.IntN(6) {
				randomEdit(t, random, x.dir)
			}
			if random.IntN(4) == 0 {
				randomTreeEdit(t, random, db)
			}
			o := stardust.ImportOptions{Delete: true, ReadAll: random.IntN(8) == 0}
			if random.IntN(6) == 0 {
				o.Delete = false
				x.run(t, db, o)
				continue
			}
			before := treeLines(t, db)
			o.DryRun = true
			planned, _ := x.run(t, db, o)
			if after := treeLines(t, db); after != before {
				t.Fatalf("seed %d, round %d: a dry run changed\n%s\nto\n%s", seed, round, before, after)
			}
			o.DryRun = false
			done, _ := x.run(t, db, o)
			if got, want := treeLines(t, db), directoryText(t, x.dir); got != want {
				t.Fatalf("seed %d, round %d: the tree is\n%s\nthe directory\n%s", seed, round, got, want)
			}
			if planned.Created != done.Created || planned.Moved != done.Moved || planned.Removed != done.Removed || planned.Updated != done.Updated || planned.Unchanged != done.Unchanged {
				t.Errorf("seed %d, round %d: planned %+v, done %+v", seed, round, planned, done)
			}
		}
		if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
			t.Errorf("%+v, %v", report, err)
		}
	}
}

func randomPath(random *rand.Rand) string {
	path := string(rune('a' + random.IntN(4)))
	for range random.IntN(3) {
		path += "/" + string(rune('a'+random.IntN(4)))
	}
	return path
}

// randomEdit changes a directory, skipping edits that are impossible.
func randomEdit(t *testing.T, random *rand.Rand, dir string) {
	path := filepath.Join(dir, randomPath(random))
	switch random.IntN(6) {
	case 0:
		_ = os.RemoveAll(path)
	case 1:
		_ = os.Rename(path, filepath.Join(dir, randomPath(random)))
	case 2:
		_ = os.MkdirAll(path, 0o777)
	case 3:
		_ = os.RemoveAll(path)
		_ = os.MkdirAll(filepath.Dir(path), 0o777)
		_ = os.WriteFile(path, fmt.Appendf(nil, "text %d", random.IntN(5)), 0o666)
	default:
		_ = os.MkdirAll(filepath.Dir(path), 0o777)
		_ = os.WriteFile(path, fmt.Appendf(nil, "text %d", random.IntN(5)), 0o666)
	}
}

func randomTreeEdit(t *testing.T, random *rand.Rand, db *stardust.DB) {
	path := randomPath(random)
	if random.IntN(2) == 0 {
		_, _ = db.Tree().Put(path, strings.NewReader("of the tree"), &stardust.PutOptions{Parents: true})
		return
	}
	if r, err := db.Tree().Resolve(path); err == nil {
		_ = db.Tree().Remove(r.Entity, 0)
	}
}

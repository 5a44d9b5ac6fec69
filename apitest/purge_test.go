package apitest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// pathsAt returns the paths and digests of a revision, but for those that skip selects.
func pathsAt(t *testing.T, db *stardust.DB, revision int64, skip func(path string) bool) (lines []string) {
	t.Helper()
	then, err := db.AsOf(revision)
	if err != nil {
		t.Fatal(err)
	}
	for entry, err := range then.Tree().Walk(0) {
		if err != nil {
			t.Fatal(err)
		}
		if !skip(entry.Path) {
			lines = append(lines, fmt.Sprint(entry.Path, entry.Record))
		}
	}
	return lines
}

// After a purge every revision is as it was but for the paths, and after a compaction the
// file has no byte of their names or content.
func TestAPurgeLeavesNoByteAndTakesNothingElse(t *testing.T) {
	need.SlowUnderWine(t)
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 6))
		file, options := filepath.Join(need.FastDir(t), "db"), withObjects()
		options.Compression = stardust.CompressionNone
		db := openAt(t, file, options)
		tree := db.Tree()
		var revisions []int64
		for i := range 400 {
			name := path.Join([]string{"", "d", "HIDDEN-directory"}[random.IntN(3)], fmt.Sprint([]string{"plain", "HIDDEN"}[random.IntN(2)], random.IntN(30)))
			word := map[bool]string{true: "SECRET", false: "public"}[strings.Contains(name, "HIDDEN")]
			old, err := tree.Resolve(name)
			if err == nil && random.IntN(3) == 0 {
				err = tree.Remove(old.Entity, 0)
			} else {
				_, err = tree.Put(name, strings.NewReader(strings.Repeat(fmt.Sprint(word, i), 1+random.IntN(1<<random.IntN(12)))), &stardust.PutOptions{Parents: true})
			}
			if err != nil {
				t.Fatal(err)
			}
			if i%40 == 39 {
				revisions = append(revisions, latest(t, db))
			}
		}
		want := make(map[int64][]string)
		for _, r := range revisions {
			want[r] = pathsAt(t, db, r, func(path string) bool { return strings.Contains(path, "HIDDEN") })
		}
		dry, errDry := db.Purge(t.Context(), []string{"HIDDEN*"}, &stardust.ForgetOptions{DryRun: true})
		real, err := db.Purge(t.Context(), []string{"HIDDEN*"}, nil)
		if err := errors.Join(err, errDry); err != nil || !reflect.DeepEqual(dry, real) {
			t.Fatalf("%v; the dry run says\n%+v\nand the real one\n%+v", err, dry, real)
		}
		for _, r := range revisions {
			if got := pathsAt(t, db, r, func(string) bool { return false }); !slices.Equal(got, want[r]) {
				t.Fatalf("seed %d: revision %d has\n%v\nwant\n%v", seed, r, got, want[r])
			}
		}
		compacted, err := db.Compact(t.Context(), nil)
		checked, errCheck := db.Check(t.Context(), nil)
		if err := errors.Join(err, errCheck, db.Close()); err != nil || compacted.Waiting || checked.Damaged > 0 {
			t.Fatalf("%v, %+v", err, checked.Problems)
		}
		data, err := os.ReadFile(file)
		for word, want := range map[string]bool{"HIDDEN": false, "SECRET": false, "plain": true, "public": true} {
			if err != nil || bytes.Contains(data, []byte(word)) != want {
				t.Errorf("seed %d: %s is in the file %d times; %v", seed, word, bytes.Count(data, []byte(word)), err)
			}
		}
		if report, err := stardust.Salvage(t.Context(), file, file+".new", nil); err != nil || !report.Lossless() || len(report.Orphans) > 0 {
			t.Errorf("a salvage: %+v, %v", report, err)
		}
	}
}

func TestAPurgeFollowsNamesAndRefusesTooMuchOrNothing(t *testing.T) {
	db := open(t)
	tree := db.Tree()
	put := func(name, content string) stardust.Record {
		r, err := tree.Put(name, strings.NewReader(content), &stardust.PutOptions{Parents: true})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	put("secret", "one")
	put("copy", "two")
	_, err := tree.Move(put("temporary", "two").Entity, 0, "secret", 0, true)
	_, moved := tree.Move(put("draft/text", "three").Entity, 0, "final", 0, false)
	if err := errors.Join(err, moved); err != nil {
		t.Fatal(err)
	}
	before := latest(t, db)
	for pattern, want := range map[string]stardust.Status{
		"nothing": stardust.StatusNotFound, "*": stardust.StatusInvalidArgument, "draft/": stardust.StatusInvalidArgument, "[": stardust.StatusInvalidArgument,
	} {
		if _, err := db.Purge(t.Context(), []string{pattern}, nil); !errors.Is(err, want) || latest(t, db) != before {
			t.Errorf("%s: %v", pattern, err)
		}
	}
	report, err := db.Purge(t.Context(), []string{"/secret"}, nil)
	if err != nil || !slices.Equal(report.Paths, []string{"/secret", "/temporary"}) || len(report.OtherPaths) != 1 || report.Shared != 1 || report.Payloads != 1 {
		t.Errorf("%+v, %v", report, err)
	}
}

// The index of imports must not vouch for a file that a purge took.
func TestAnImportBringsAPurgedFileBack(t *testing.T) {
	db, _ := clocked(t) // whose time is far ahead of the files', so that they are at rest
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	options := &stardust.ImportOptions{IndexDir: t.TempDir(), Source: dir}
	_, err := db.Tree().Import(t.Context(), os.DirFS(dir), 0, options)
	_, purged := db.Purge(t.Context(), []string{"a"}, nil)
	report, again := db.Tree().Import(t.Context(), os.DirFS(dir), 0, options)
	if err := errors.Join(err, purged, again); err != nil || report.Created != 1 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestAVersionWhosePathDifferedCannotBeForgottenAlone(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: -1})
	directory, _, err := x.db.Tree().MakeDirectories("private")
	x.must(err)
	never := x.put("private/f", []byte("only ever in private"))
	moved := x.put("private/f", []byte("in both"))
	_, err = x.db.Tree().Move(directory.Entity, 0, "shared", 0, false)
	x.must(err)
	follows := x.put("shared/f", []byte("would give way to the one in both"))
	x.put("shared/f", []byte("current"))
	for _, record := range []stardust.Record{moved, follows} {
		if _, err := x.db.ForgetVersions(t.Context(), []stardust.Record{record}); statusOf(err) != stardust.StatusInvalidArgument {
			t.Errorf("revision %d: %v", record.Revision, err)
		}
	}
	if _, err := x.db.ForgetVersions(t.Context(), []stardust.Record{never}); err != nil || x.has([]byte("only ever in private")) {
		t.Errorf("a version that had one path: %v", err)
	}
}

// Releases up to 0.7 refuse a policy with a member that they do not know.
func TestAnInterruptedHistoryKeepsEarlierReleasesFromForgetting(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 9})
	for _, name := range []string{"a/f", "b/f", "c/f", "d/f"} {
		_, err := x.db.Tree().Import(t.Context(), fstest.MapFS{name: {Data: []byte("same")}}, 0, &stardust.ImportOptions{Delete: true})
		x.must(err)
	}
	for _, directory := range []string{"/a", "/c"} {
		report, err := x.db.Purge(t.Context(), []string{directory}, nil)
		x.must(errors.Join(err, x.db.SetRetention(t.Context(), nil)))
		note, err := x.db.Replica().Note(t.Context(), "stardust/retention", latest(t, x.db))
		want := directory == "/c"
		if err != nil || report.BarsOldReleases != want || bytes.Contains(note.Value, []byte("needsRelease0.8")) != want {
			t.Errorf("%s: %+v, policy %s, %v", directory, report, note.Value, err)
		}
	}
}

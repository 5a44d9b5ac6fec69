package history_test

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// play runs steps such as "put a/b text", "mv a b", "rm a" and "patch a {color red}" on a
// database, and returns the revision after each.
func play(t *testing.T, db *stardust.DB, steps ...string) (revisions []int64) {
	t.Helper()
	tree := db.Tree()
	for _, step := range steps {
		words := append(strings.SplitN(step, " ", 3), "")
		node, err := nodes.Resolve(tree, words[1])
		switch words[0] {
		case "put":
			_, err = tree.Put(words[1], strings.NewReader(words[2]), &stardust.PutOptions{Parents: true})
		case "mv":
			parent, _, _ := nodes.MakeDirectories(tree, strings.TrimPrefix(path.Dir(words[2]), "."))
			_, err = tree.Move(node.Entity, parent.Entity, path.Base(words[2]), 0, true)
		case "rm":
			err = tree.RemoveAll(node.Entity)
		case "patch":
			patch, _ := stardust.Parse([]byte(words[2]), stardust.DUST)
			_, err = db.Patch(node.Entity, patch, 0)
		}
		now, failed := db.Snapshot()
		if err := errors.Join(err, failed); err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		revisions = append(revisions, now.Revision())
	}
	return revisions
}

func empty(t *testing.T) *stardust.DB {
	t.Helper()
	db, _ := commitAt(t, time.Now())
	play(t, db, "rm 0")
	return db
}

func treeAt(t *testing.T, db *stardust.DB, revision int64) stardust.Tree {
	t.Helper()
	then, err := db.AsOf(revision)
	if err != nil {
		t.Fatal(err)
	}
	return then.Tree()
}

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func changesFrom(t *testing.T, db *stardust.DB, from int64, options *history.ChangesOptions) (lines []string) {
	t.Helper()
	for transaction, err := range db.Tree().Commits(from) {
		changes, failed := history.ChangesOf(t.Context(), db, &transaction, options)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		for _, c := range changes.List {
			lines = append(lines, strings.TrimSpace(fmt.Sprint(c.Action, " ", c.Path, " ", c.From)))
		}
		if more := changes.Total - len(changes.List); more > 0 {
			lines = append(lines, fmt.Sprint(more, " more"))
		}
	}
	return lines
}

func TestChangesOfCommits(t *testing.T) {
	db := empty(t)
	first := play(t, db, "put d/a 1", "put d/a 2", "put b 3", "mv b d/a", "patch d/a {color red}", "mv d/a c", "put d/e 4", "rm d")[0]
	want(t, changesFrom(t, db, first, nil), "created /d", "created /d/a", "changed /d/a", "created /b", "removed /d/a", "moved /d/a /b",
		"patched /d/a", "moved /c /d/a", "created /d/e", "removed /d", "removed /d/e")
	want(t, changesFrom(t, db, first, &history.ChangesOptions{Scope: history.Scope{Path: "d"}, Limit: 1}),
		"created", "1 more", "changed /a", "removed /a", "1 more", "patched /a", "removed /a", "created /e", "removed", "1 more")
	hidden := history.Scope{Visible: func(stardust.Tree) (bool, error) { return false, nil }}
	want(t, changesFrom(t, db, first, &history.ChangesOptions{Scope: hidden}))

	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if got := changesFrom(t, db, 0, nil); !slices.Contains(got, "created /c") || slices.ContainsFunc(got, func(line string) bool { return line[0] == 'm' }) {
		t.Errorf("a node whose earlier names were forgotten: %q", got)
	}
}

func TestAFileChangesWhenADirectoryAboveItIsReplaced(t *testing.T) {
	for name, free := range map[string]func(*stardust.Batch) error{
		"moved away": func(b *stardust.Batch) error { return b.Rename("site", "old", nil) },
		"removed":    func(b *stardust.Batch) error { return b.Delete("site", &stardust.DeleteOptions{Recursive: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			db := empty(t)
			play(t, db, "put site/a 1", "put next/a 2")
			result, err := db.Tree().Transact(func(b *stardust.Batch) error {
				return errors.Join(free(b), b.Rename("next", "site", nil))
			})
			if err != nil {
				t.Fatal(err)
			}
			options := &history.ChangesOptions{Scope: history.Scope{Path: "site/a"}}
			want(t, changesFrom(t, db, result.Revision, options), "removed", "created")
		})
	}
}

func TestVersionsFollowThePath(t *testing.T) {
	for name, c := range map[string]struct{ steps, want string }{
		"written in place":   {"put f 1,put f 22", "/f 1,/f 2"},
		"renamed over":       {"put f 1,put tmp 22,mv tmp f,put tmp 333,mv tmp f", "/f 1 removed,/f 2 removed,/f 3"},
		"swapped":            {"put f 1,put new 22,mv f old,mv new f,rm old", "/f 1,/f 2"},
		"deleted and undone": {"put f 1,put f 22,rm f,put f 22", "/f 1,/f 2 removed,/f 2"},
		"deleted":            {"put f 1,put f 22,rm f", "/f 1,/f 2 removed"},
		"renamed to it":      {"put e 1,put e 22,mv e f", "/e 1,/e 2,/f 2"},
		"renamed away":       {"put f 1,mv f g,put g 22", "/f 1,/g 1,/g 2"},
		"never there":        {"put e 1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			db := empty(t)
			play(t, db, strings.Split(c.steps, ",")...)
			versions, err := history.Versions(t.Context(), db, "f", history.Scope{})
			if got := describe(t, db, "", versions); err != nil || got != c.want {
				t.Errorf("%q, %v; want %q", got, err, c.want)
			}
		})
	}
}

// describe also checks that each version can be read where it says.
func describe(t *testing.T, db *stardust.DB, scope string, versions []history.Version) string {
	t.Helper()
	var parts []string
	for _, v := range versions {
		if there, err := nodes.Resolve(treeAt(t, db, v.Since), scope+v.Path); err != nil || there != v.Record || v.Time.IsZero() {
			t.Errorf("%s at %d: %+v, %v", v.Path, v.Since, there, err)
		}
		parts = append(parts, fmt.Sprint(v.Path, " ", v.Size, map[bool]string{true: " removed"}[v.Removed]))
	}
	return strings.Join(parts, ",")
}

func TestAScopeHasTheVersionsThatWereInIt(t *testing.T) {
	db := empty(t)
	play(t, db, "put out/d/f 1", "put out/d/f 22", "mv out/d in/d", "put in/d/f 333", "put tmp 4444", "mv tmp in/d/f")
	for scope, want := range map[string]string{"": "/out/d/f 1,/out/d/f 2,/in/d/f 3 removed,/in/d/f 4", "in": "/d/f 2,/d/f 3 removed,/d/f 4"} {
		versions, err := history.Versions(t.Context(), db, "in/d/f", history.Scope{Path: scope})
		if got := describe(t, db, scope, versions); err != nil || got != want {
			t.Errorf("in %q: %q, %v", scope, got, err)
		}
	}
	now, _ := nodes.Resolve(db.Tree(), "in/d/f")
	versions, err := history.EntityVersions(t.Context(), db, now.Entity, history.Scope{})
	if got := describe(t, db, "", versions); err != nil || got != "/tmp 4,/in/d/f 4" {
		t.Errorf("of the entity: %q, %v", got, err)
	}
}

func diff(t *testing.T, before, after stardust.Tree, at string) (lines []string) {
	t.Helper()
	differences, err := history.Diff(before, after, at)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range differences {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(d.Action, " ", d.Path(), " ", strings.Join(d.Attributes, " "))))
	}
	return lines
}

func TestDiffShowsEveryKindOfDifference(t *testing.T) {
	db := empty(t)
	before := play(t, db, "put a 1", "put a! 1", "put d/x 1", "put gone 1", "put kind 1", "put same 1", "patch same {color red}")[6]
	play(t, db, "patch a {color red size 3}", "put a! 2", `patch a! {color red stardust/file {mode "0600"}}`, "mv d e", "rm gone", "rm kind", "put kind/k 1", "rm same", "put same 1", "patch same {color red}")
	want(t, diff(t, treeAt(t, db, before), db.Tree(), "/"),
		"patched /a color size", "changed /a! color", "moved /e", "removed /gone", "created /kind", "removed /kind", "created /kind/k")
	want(t, diff(t, treeAt(t, db, before), db.Tree(), "e"), "created /e", "created /e/x")
	if _, err := history.Diff(db.Tree(), db.Tree(), "nothing"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("a path that neither has: %v", err)
	}
}

func TestRestoreMergesAndCopyDoesNot(t *testing.T) {
	db := empty(t)
	good := play(t, db, "put d/a 1", "put d/same 1", "put d/sub/b 1", "put d/kind/c 1", "patch d/a {color red}")[4]
	play(t, db, "put d/a 2", "rm d/sub", "rm d/kind", "put d/kind 1", "put d/new 1")
	if _, err := history.Copy(t.Context(), db, treeAt(t, db, good), "d", "d", nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a copy over a directory: %v", err)
	}
	report, err := history.Restore(t.Context(), db, good, "d", "d")
	incomplete, _ := errors.AsType[*history.IncompleteError](err)
	if incomplete == nil || fmt.Sprint(incomplete.Paths) != "[/d/kind]" || incomplete.Report != report || !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a restore that left out a directory: %v", err)
	}
	if report.Top.Name != "d" || report.Created != 2 || report.Changed != 1 || report.Unchanged != 1 || len(report.Conflicts) != 1 {
		t.Errorf("%+v, %v", report, err)
	}
	want(t, diff(t, treeAt(t, db, good), db.Tree(), ""), "created /d/kind", "removed /d/kind", "removed /d/kind/c", "created /d/new")
	if _, err := history.Restore(t.Context(), db, good, "d/a", "/"); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("a file as the root: %v", err)
	}
}

func TestAFileIsNotCopiedToThePathOfADirectory(t *testing.T) {
	db := empty(t)
	play(t, db, "put a 1")
	_, alone := history.Copy(t.Context(), db, db.Tree(), "a", "archive/", nil)
	_, inBatch := db.Tree().Transact(func(b *stardust.Batch) error { return history.CopyInBatch(b, nil, "a", "archive/", nil) })
	if !errors.Is(alone, stardust.StatusInvalidArgument) || !errors.Is(inBatch, stardust.StatusInvalidArgument) {
		t.Errorf("alone: %v; in a batch: %v", alone, inBatch)
	}
}

func TestACopyOfSeveralCommitsIsWhole(t *testing.T) {
	need.SlowUnderWine(t)
	db := empty(t)
	created := []stardust.NewNode{{Name: "top"}}
	for i := 1; i < stardust.MaxNodes; i++ {
		created = append(created, stardust.NewNode{Name: fmt.Sprint(i), Under: max(1, i-i%3)})
	}
	if _, err := db.Tree().Create(created...); err != nil {
		t.Fatal(err)
	}
	play(t, db, "put top/z/z/z 1")
	report, err := history.Copy(t.Context(), db, db.Tree(), "top", "new/copy", &history.CopyOptions{Parents: true})
	if err != nil || report.Created != stardust.MaxNodes+3 {
		t.Fatalf("%+v, %v", report, err)
	}
	paths := func(top string) (list []string) {
		record, _ := nodes.Resolve(db.Tree(), top)
		for entry, err := range nodes.Walk(db.Tree(), record.Entity) {
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, entry.Path)
		}
		return list
	}
	if !slices.Equal(paths("top"), paths("new/copy")) {
		t.Error("the copy has other paths")
	}
}

package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// wait returns the revision to go on with, and the changes beneath /in as text.
func wait(t *testing.T, db *stardust.DB, after int64, timeout time.Duration) (int64, string) {
	t.Helper()
	news, err := history.Wait(t.Context(), db, after, timeout, &history.ChangesOptions{Scope: history.Scope{Path: "/in"}})
	ok(t, err)
	var text string
	for _, commit := range news.Commits {
		for _, change := range commit.Changes.List {
			text += fmt.Sprint("(", change.Action, change.Path, ")")
		}
		if reads.Purged(&commit.Commit) > 0 {
			text += "(purge)"
		}
	}
	return news.Revision, text
}

func TestAReaderWaitsForTheChangesOfAWriter(t *testing.T) {
	path := newPath(t)
	db, tree := openAt(t, path, nil)
	first := write(t, tree, "/in/a", "one").Revision
	reader, _ := openAt(t, path, &stardust.Options{ReadOnly: true})
	elsewhere := write(t, tree, "/out", "text").Revision
	next, got := wait(t, reader, first, 10*time.Millisecond)
	if next != elsewhere || got != "" {
		t.Errorf("at the deadline it is at %d with %s, want %d", next, got, elsewhere)
	}

	written := make(chan error)
	time.AfterFunc(100*time.Millisecond, func() { written <- errorOf(tree.WriteFile("/in/a", []byte("two"), nil)) })
	next, got = wait(t, reader, next, -1)
	ok(t, <-written)
	if got != "(changed/a)" {
		t.Errorf("got %s", got)
	}

	write(t, tree, "/in/b", "text")
	erase(t, db, "/out", nil)
	_, got = wait(t, reader, next, 0)
	if got != "(created/b)(purge)" {
		t.Errorf("got %s", got)
	}
}

func TestAWaitOutlastsAnErase(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	first := write(t, tree, "/in/a", "one").Revision
	write(t, tree, "/in/ada/album/photo", "text")
	once := sync.OnceFunc(func() { erase(t, db, "/in/ada", nil) })
	visible := func(stardust.Tree) (bool, error) { // it is asked once the commit has been read
		once()
		return true, nil
	}
	news, err := history.Wait(t.Context(), db, first, 0, &history.ChangesOptions{Scope: history.Scope{Path: "/in", Visible: visible}})
	if err != nil || len(news.Commits) != 1 || reads.Purged(&news.Commits[0].Commit) == 0 {
		t.Errorf("got %+v, %v; want only the erase", news, err)
	}
}

func TestOnlyAnEraseOfWhatItHasReadRepeatsATransaction(t *testing.T) {
	for erased, want := range map[string]string{"/users/ada": "ben in 2", "/other": "adaben in 1"} {
		db, tree := openAt(t, newPath(t), nil)
		for _, path := range []string{"/users/ada", "/users/ben", "/other"} {
			write(t, tree, path, strings.TrimPrefix(path, "/users/"))
		}
		runs, index := 0, ""
		_, err := nodes.RetryBatch(tree, func(b *stardust.Batch) error {
			runs++
			index = ""
			users, err := b.ReadDir("/users")
			if runs == 1 {
				erase(t, db, erased, nil)
			}
			for _, user := range users {
				text, errRead := b.ReadFile("/users/" + user.Name())
				index += string(text)
				err = cmp.Or(err, errRead)
			}
			return err
		})
		got := fmt.Sprint(index, " in ", runs)
		if err != nil || got != want {
			t.Errorf("beside an erase of %s: %s, %v; want %s", erased, got, err, want)
		}
	}
}

func TestAWaitIsToldOfForgottenRevisions(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	first := write(t, tree, "/f", "one").Revision
	lost := write(t, tree, "/f", "two").Revision // nothing of it stays in the log
	kept := write(t, tree, "/f", "three").Revision
	ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{Revision: lost})))
	for _, after := range []int64{0, first, lost} {
		wantCode(t, errorOf(history.Wait(t.Context(), db, after, 0, nil)), stardust.CodeForgotten)
	}
	ok(t, errorOf(history.Wait(t.Context(), db, kept, 0, nil)))
}

func TestAWaitEnds(t *testing.T) {
	db, _ := openAt(t, newPath(t), nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, canceled := history.Wait(ctx, db, 0, -1, nil)
	_, future := history.Wait(t.Context(), db, 1, -1, nil)
	ended := make(chan error, 1)
	time.AfterFunc(time.Millisecond, func() { ended <- db.Close() })
	_, closed := history.Wait(t.Context(), db, 0, -1, nil)
	ok(t, <-ended)
	if !errors.Is(canceled, stardust.StatusCanceled) || !errors.Is(future, stardust.StatusNotFound) || !errors.Is(closed, stardust.StatusClosed) {
		t.Errorf("got %v; %v; %v", canceled, future, closed)
	}
}

func TestAListingBeginsBehindAName(t *testing.T) {
	_, tree := openAt(t, newPath(t), nil)
	for _, name := range []string{"a", "c", "e"} {
		write(t, tree, "/d/"+name, name)
	}
	for after, want := range map[string]string{"": "ace", "a": "ce", "d": "e", "e": ""} {
		got := ""
		for record, err := range tree.ListAfter("/d", after) {
			ok(t, err)
			got += record.Name
		}
		if got != want {
			t.Errorf("after %q come %q", after, got)
		}
	}
}

func TestATemporaryDatabaseLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // on Windows
	wantLeft := func(want int) {
		t.Helper()
		left, err := os.ReadDir(dir)
		if len(left) != want {
			t.Errorf("there are %v, want %d: %v", left, want, err)
		}
	}
	first, tree := openAt(t, "", &stardust.Options{Temporary: true})
	write(t, tree, "/f", "text")
	abandoned := filepath.Join(dir, "stardust-temporary-1")
	ok(t, os.Mkdir(abandoned, 0o700))
	ok(t, first.Backup(t.Context(), filepath.Join(abandoned, "db"), nil))

	young, _ := openAt(t, "", &stardust.Options{Temporary: true})
	ok(t, young.Close())
	wantLeft(2)
	long := time.Now().Add(-time.Hour)
	ok(t, errors.Join(os.Chtimes(abandoned, long, long), os.Chtimes(filepath.Dir(infoOf(t, first).Path), long, long)))
	second, _ := openAt(t, "", &stardust.Options{Temporary: true, Shared: true, Maintain: true})
	if infoOf(t, second).Files != 0 {
		t.Error("two temporary databases share their files")
	}
	ok(t, second.Close())
	wantLeft(1)
	write(t, tree, "/f", "still there")
	ok(t, first.Close())

	for path, options := range map[string]stardust.Options{"named": {Temporary: true}, "": {Temporary: true, Encryption: &stardust.Encryption{Recipients: []string{"wrong"}}}} {
		_, err := stardust.Open(path, &options)
		if !errors.Is(err, stardust.StatusInvalidArgument) {
			t.Errorf("%q: %v", path, err)
		}
	}
	wantLeft(0)
}

func TestTheNameOfSQLitesMemoryIsRefused(t *testing.T) {
	need.NotOnWindows(t, "no name has a colon")
	t.Chdir(t.TempDir())
	_, err := stardust.Open(":memory:", nil)
	left, _ := os.ReadDir(".")
	if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), "the option temporary") || len(left) > 0 {
		t.Errorf("%v, which has left %v", err, left)
	}
	openAt(t, "./:memory:", nil)
}

package history_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// contents lists a database's directories, and its files with their text.
func contents(t *testing.T, db *stardust.DB) string {
	t.Helper()
	var lines []string
	files := db.Tree().FS()
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if entry.IsDir() {
			lines = append(lines, path+"/")
			return nil
		}
		text, err := db.Tree().ReadFile(path)
		lines = append(lines, path+"="+string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(lines, " ")
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		return e.Code
	}
	return ""
}

func TestUndoTakesBackOneCommitOrNothing(t *testing.T) {
	for name, c := range map[string]struct {
		before, after    string // the last step before is undone
		path, want, code string
	}{
		"a new file and its directories": {before: "put a/b/c 1"},
		"a directory that others use":    {before: "put a/b/c 1", after: "put a/d 2", want: "a/ a/d=2"},
		"new content":                    {before: "put a 1,put a 2", want: "a=1"},
		"content that got a time later":  {before: "put a 1,put a 2", after: `patch a {stardust/file {mtime "2020-01-01T00:00:00Z"}}`, want: "a=1"},
		"a removed directory":            {before: "put a/b/c 1,put a/d 2,rm a", want: "a/ a/b/ a/b/c=1 a/d=2"},
		"from a removed directory":       {before: "put a/b 1,rm a/b", after: "rm a", want: "a/ a/b=1"},
		"a part of a removal":            {before: "put a/b/c 1,put a/d 2,rm a", path: "a/b", want: "a/ a/b/ a/b/c=1"},
		"a save by renaming":             {before: "put a 1,put tmp 2,mv tmp a", want: "a=1 tmp=2"},
		"a move out of the path":         {before: "put a/b 1,put c/d 2,mv a/b c/b", path: "a", want: "a/ a/b=1 c/ c/d=2"},
		"a move of what changed later":   {before: "put a 1,mv a b", after: "put b 2", want: "a=2"},
		"changed since":                  {before: "put a 1,put a 2", after: "put a 3", want: "a=3", code: history.CodeChangedSince},
		"moved since":                    {before: "put a 1", after: "mv a b", want: "b=1", code: history.CodeChangedSince},
		"its name is taken":              {before: "put a 1,rm a", after: "put a 2", want: "a=2", code: history.CodeChangedSince},
		"its old name is taken":          {before: "put a 1,mv a b", after: "put a 2", want: "a=2 b=1", code: history.CodeChangedSince},
		"nothing there":                  {before: "put a 1", path: "b", want: "a=1", code: history.CodeNothingToUndo},
		"restored already":               {before: "put a 1,rm a", after: "put a 1", want: "a=1", code: history.CodeNothingToUndo},
	} {
		t.Run(name, func(t *testing.T) {
			db := empty(t)
			revisions := play(t, db, strings.Split(c.before, ",")...)
			if c.after != "" {
				play(t, db, c.after)
			}
			err := kit.ErrorOf(history.TakeBack(t.Context(), db, revisions[len(revisions)-1], &history.UndoOptions{Path: c.path}))
			if got := contents(t, db); got != c.want || codeOf(err) != c.code || (err == nil) != (c.code == "") {
				t.Errorf("got %q, %v; want %q, %s", got, err, c.want, c.code)
			}
		})
	}
}

func TestUndoTakesBackAttributesOnce(t *testing.T) {
	db := empty(t)
	revisions := play(t, db, "put a 1", "patch a {look {color red}}", `patch a {look {size 2} stardust/file {mtime "2020-01-01T00:00:00Z"}}`, "patch a {later true}")
	if err := kit.ErrorOf(history.TakeBack(t.Context(), db, revisions[2], nil)); err != nil {
		t.Fatal(err)
	}
	node, _ := nodes.Resolve(db.Tree(), "a")
	attributes, err := nodes.LatestAttributes(db, node.Entity)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := attributes.JSON(); !strings.Contains(string(text), `"later":true,"look":{"color":"red"}`) || strings.Contains(string(text), "mtime") {
		t.Errorf("the attributes are %s", text)
	}
	if err := kit.ErrorOf(history.TakeBack(t.Context(), db, revisions[2], nil)); codeOf(err) != history.CodeNothingToUndo {
		t.Errorf("the second time: %v", err)
	}
}

// fillBeyondOneCommit writes 20 files into a directory, whose attributes are more than a copy or an undo commits at once.
func fillBeyondOneCommit(t *testing.T, db *stardust.DB, directory string) {
	for i := range 20 {
		commit(t, db.Tree().NewBatch(nil), fmt.Sprintf(`put %s/%02d 1 {"text":%q}`, directory, i, strings.Repeat("x", 1e6)))
	}
}

// endsAtCommit is a context that is canceled once it has made a commit.
type endsAtCommit struct {
	context.Context //nolint:containedctx // it is a context

	commits stardust.CommitTracker
}

func (c endsAtCommit) Err() error {
	if c.commits.Last() != 0 {
		return context.Canceled
	}
	return nil
}

func untilFirstCommit(t *testing.T) context.Context {
	ctx, commits := stardust.TrackCommits(t.Context())
	return endsAtCommit{ctx, commits}
}

func TestALargeUndoIsRefusedWholeAndFinishedAfterAnInterruption(t *testing.T) {
	need.NoRace(t)
	db := empty(t)
	fillBeyondOneCommit(t, db, "d")
	play(t, db, "put a 1")
	whole := contents(t, db)
	mistake := commit(t, db.Tree().NewBatch(nil), "rm d & mv a b & put a 2")
	play(t, db, "put d/18 other", "put d/19 other")
	refused, ok := errors.AsType[*history.ConflictError](kit.ErrorOf(history.TakeBack(t.Context(), db, mistake, nil)))
	if !ok {
		t.Fatal("no conflict")
	}
	want(t, append(refused.Paths(), contents(t, db)), "/d/18", "/d/19", "a=2 b=1 d/ d/18=other d/19=other")

	play(t, db, "rm d")
	part, err := history.TakeBack(untilFirstCommit(t), db, mistake, nil)
	want(t, []string{codeOf(err), fmt.Sprint(errors.Is(err, stardust.StatusCanceled) && !errors.Is(err, stardust.StatusIO))}, history.CodePartlyUndone, "true")
	latest, err := history.ResolveUndo(t.Context(), db, history.Latest, "")
	kit.Must(t, err)
	play(t, db, "put d/00 edited")
	rest, err := history.TakeBack(t.Context(), db, latest, nil)
	kit.Must(t, err)
	want(t, []string{contents(t, db), fmt.Sprint(len(part.Changes) + len(rest.Changes))}, strings.Replace(whole, "00=1", "00=edited", 1), "23")

	// An undo of several commits that has finished is the latest change itself.
	removal := commit(t, db.Tree().NewBatch(nil), "rm d")
	back, err := history.TakeBack(t.Context(), db, removal, nil)
	kit.Must(t, err)
	latest, err = history.ResolveUndo(t.Context(), db, history.Latest, "")
	want(t, []string{fmt.Sprint(latest, err)}, fmt.Sprint(back.Commit, nil))
}

package history_test

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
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
		text, err := fs.ReadFile(files, path)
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
			err := history.Undo(t.Context(), db, revisions[len(revisions)-1], &history.UndoOptions{Path: c.path})
			if got := contents(t, db); got != c.want || codeOf(err) != c.code || (err == nil) != (c.code == "") {
				t.Errorf("got %q, %v; want %q, %s", got, err, c.want, c.code)
			}
		})
	}
}

func TestUndoTakesBackAttributesOnce(t *testing.T) {
	db := empty(t)
	revisions := play(t, db, "put a 1", "patch a {look {color red}}", `patch a {look {size 2} stardust/file {mtime "2020-01-01T00:00:00Z"}}`, "patch a {later true}")
	if err := history.Undo(t.Context(), db, revisions[2], nil); err != nil {
		t.Fatal(err)
	}
	node, _ := db.Tree().Resolve("a")
	attributes, err := db.Attributes(node.Entity)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := attributes.JSON(); !strings.Contains(string(text), `"later":true,"look":{"color":"red"}`) || strings.Contains(string(text), "mtime") {
		t.Errorf("the attributes are %s", text)
	}
	if err := history.Undo(t.Context(), db, revisions[2], nil); codeOf(err) != history.CodeNothingToUndo {
		t.Errorf("the second time: %v", err)
	}
}

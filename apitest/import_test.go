package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestASmallMirrorIsOneCommit creates, changes, moves and removes files, moves one
// directory, removes another, and imports it all.
func TestASmallMirrorIsOneCommit(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"a": "a", "d/b": "bb", "d/c": "cc", "e/f/g": "gg", "h": "file", "i/j": "jj"})
	db := open(t)
	mirror := func() *stardust.TransferReport {
		t.Helper()
		report, err := db.Tree().Import(t.Context(), os.DirFS(dir), "/", &stardust.ImportOptions{Delete: true})
		if err != nil || report.Failed != 0 {
			t.Fatal(report, err)
		}
		return report
	}
	mirror()
	before := transactions(t, db)
	for _, err := range []error{
		os.Rename(filepath.Join(dir, "d"), filepath.Join(dir, "z")),
		os.RemoveAll(filepath.Join(dir, "e")),
		os.Remove(filepath.Join(dir, "h")),
		os.Rename(filepath.Join(dir, "i", "j"), filepath.Join(dir, "k")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	writeFiles(t, dir, map[string]string{"a": "other", "h/inner": "x", "new": "n"})
	report := mirror()
	if n := transactions(t, db) - before; n != 1 {
		t.Errorf("%d commits", n)
	}
	// d, e, e/f, e/g; z and h are new directories.
	if report.Moved != 3 || report.Removed != 4 || report.Updated != 1 || report.Created != 2 {
		t.Errorf("%+v", report)
	}
	var found []string
	for entry, err := range db.Tree().Walk("/") {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, entry.Path)
	}
	if got := fmt.Sprint(found); got != "[ a h h/inner i k new z z/b z/c]" {
		t.Errorf("the tree is %s", got)
	}
	if report := mirror(); report.Unchanged != 6 || report.Removed+report.Moved+report.Created != 0 {
		t.Errorf("again: %+v", report)
	}
}

func transactions(t *testing.T, db *stardust.DB) int {
	t.Helper()
	n := 0
	for _, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

// opening is a directory that records which files are opened.
type opening struct {
	fs.ReadLinkFS
	opened *[]string
}

func (o opening) Open(name string) (fs.File, error) {
	f, err := o.ReadLinkFS.Open(name)
	if err == nil {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			*o.opened = append(*o.opened, name)
		}
	}
	return f, err
}

// later is a clock that runs an hour fast, so that no file looks recently changed.
func later() time.Time { return time.Now().Add(time.Hour) }

// indexed is a directory that is imported with an index.
type indexed struct {
	dir, file, index string
	opened           []string
}

func newIndexed(t *testing.T) *indexed {
	dir := t.TempDir()
	if os.Getenv("GOOS") != "" && os.Getenv("GOOS") != "linux" {
		t.Skip("the index takes part on Linux only")
	}
	return &indexed{dir: filepath.Join(dir, "source"), file: filepath.Join(dir, "db"), index: filepath.Join(dir, "index")}
}

func (x *indexed) open(t *testing.T, now func() time.Time) *stardust.DB {
	t.Helper()
	options := withObjects()
	options.Now = now
	return openAt(t, x.file, options)
}

// run imports the directory and returns the report and the files that were read.
func (x *indexed) run(t *testing.T, db *stardust.DB, o stardust.ImportOptions) (*stardust.TransferReport, []string) {
	t.Helper()
	x.opened = nil
	o.IndexDir, o.Source, o.Workers = x.index, x.dir, 1
	from, ok := os.DirFS(x.dir).(fs.ReadLinkFS)
	if !ok {
		t.Skip("os.DirFS reads no links")
	}
	report, err := toItsEnd(db.Tree().Import(t.Context(), opening{from, &x.opened}, "/", &o))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(x.opened)
	return report, x.opened
}

// TestUnchangedFilesAreNotRead imports a directory again after each kind of
// change.
func TestUnchangedFilesAreNotRead(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"a": "aaaa", "d/b": "bbbb", "d/e/c": "cccc"})
	db := x.open(t, later)
	if _, read := x.run(t, db, stardust.ImportOptions{}); len(read) != 3 {
		t.Fatalf("the first import read %v", read)
	}
	keepTime := func(name, text string) {
		path := filepath.Join(x.dir, name)
		info, err := os.Stat(path)
		if err == nil {
			err = os.WriteFile(path, []byte(text), 0o666)
		}
		if err == nil {
			err = os.Chtimes(path, info.ModTime(), info.ModTime())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		what      string
		change    func()
		options   stardust.ImportOptions
		read      string
		updated   int64
		unchanged int64
	}{
		{"nothing", func() {}, stardust.ImportOptions{}, "", 0, 3},
		{"nothing, read all", func() {}, stardust.ImportOptions{ReadAll: true}, "a d/b d/e/c", 0, 3},
		{"other content of the same size and time", func() { keepTime("a", "AAAA") }, stardust.ImportOptions{}, "a", 1, 2},
		{"other permissions", func() { _ = os.Chmod(filepath.Join(x.dir, "d/b"), 0o600) }, stardust.ImportOptions{}, "d/b", 1, 2},
		{"another file of the same content", func() {
			_ = os.Rename(filepath.Join(x.dir, "d/e/c"), filepath.Join(x.dir, "d/e/c2"))
			keepTime("d/e/c2", "cccc")
			_ = os.Rename(filepath.Join(x.dir, "d/e/c2"), filepath.Join(x.dir, "d/e/c"))
		}, stardust.ImportOptions{}, "d/e/c", 0, 3},
		{"other content in the tree", func() {
			if _, err := db.Tree().Put("a", strings.NewReader("tree"), nil); err != nil {
				t.Fatal(err)
			}
		}, stardust.ImportOptions{}, "a", 1, 2},
		{"another commit", func() { create(t, db, `[{name other}]`) }, stardust.ImportOptions{}, "", 0, 3},
		{"nothing once more", func() {}, stardust.ImportOptions{}, "", 0, 3},
	} {
		step.change()
		report, read := x.run(t, db, step.options)
		if strings.Join(read, " ") != step.read || report.Updated != step.updated || report.Unchanged != step.unchanged {
			t.Errorf("%s: read %v, %+v", step.what, read, report)
		}
		if got, err := fs.ReadFile(db.Tree().FS(), "a"); err != nil || step.updated > 0 && string(got) != "AAAA" && step.what != "other permissions" {
			t.Errorf("%s: a is %q, %v", step.what, got, err)
		}
	}
	// What was removed from the tree comes back.
	r, err := nodes.Resolve(db.Tree(), "d/b")
	if err == nil {
		err = db.Tree().Remove(r.Entity, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	if report, read := x.run(t, db, stardust.ImportOptions{}); report.Created != 1 || strings.Join(read, " ") != "d/b" {
		t.Errorf("read %v, %+v", read, report)
	}
}

// TestAFileThatChangedJustNowIsReadAgain sets the clock so that the files' age is below
// the coarsest file system timestamp resolution.
func TestAFileThatChangedJustNowIsReadAgain(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"a": "aaaa"})
	var now time.Time
	db := x.open(t, func() time.Time { return now })
	for _, test := range []struct {
		after time.Duration
		want  string
	}{{time.Second, "a"}, {time.Second, "a"}, {-time.Hour, "a"}, {3 * time.Second, "a"}, {0, ""}} {
		info, err := os.Stat(filepath.Join(x.dir, "a"))
		if err != nil {
			t.Fatal(err)
		}
		now = info.ModTime().Add(test.after)
		if _, read := x.run(t, db, stardust.ImportOptions{}); strings.Join(read, " ") != test.want {
			t.Errorf("%v after the change: read %v", test.after, read)
		}
	}
}

// TestAnIndexOfAnotherStateIsIgnored gives an import another database's index, the
// index of a database that was rolled back and then written to, and a damaged index.
func TestAnIndexOfAnotherStateIsIgnored(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"a": "aaaa", "b": "bbbb"})
	db := x.open(t, later)
	create(t, db, `[{name first}]`)
	closeDB := func(db *stardust.DB) {
		t.Helper()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	closeDB(db)
	old, err := os.ReadFile(x.file)
	if err != nil {
		t.Fatal(err)
	}
	db = x.open(t, later)
	x.run(t, db, stardust.ImportOptions{})
	closeDB(db)
	// An older copy, which then gets as many commits of its own.
	if err := os.WriteFile(x.file, old, 0o600); err != nil {
		t.Fatal(err)
	}
	db = x.open(t, later)
	for i := range 5 {
		create(t, db, fmt.Sprintf(`[{name other%d}]`, i))
	}
	if report, read := x.run(t, db, stardust.ImportOptions{}); report.Created != 2 || len(read) != 2 {
		t.Errorf("after an older copy: read %v, %+v", read, report)
	}
	if _, read := x.run(t, db, stardust.ImportOptions{}); len(read) != 0 {
		t.Errorf("its own index was not used: %v", read)
	}
	closeDB(db)
	names, err := os.ReadDir(x.index)
	if err != nil || len(names) != 1 {
		t.Fatalf("%v, %v", names, err)
	}
	mine := filepath.Join(x.index, names[0].Name())
	index, err := os.ReadFile(mine)
	if err != nil {
		t.Fatal(err)
	}
	// Another database, whose index has these bytes.
	x.file += "2"
	db = x.open(t, later)
	x.run(t, db, stardust.ImportOptions{})
	names, err = os.ReadDir(x.index)
	if err != nil || len(names) != 2 {
		t.Fatalf("%v, %v", names, err)
	}
	for _, name := range names {
		if path := filepath.Join(x.index, name.Name()); path != mine {
			mine = path
			break
		}
	}
	for what, text := range map[string][]byte{"foreign": index, "empty": {}, "cut": index[:len(index)/2], "noise": noise.Bytes(9, 5000)} {
		if err := os.WriteFile(mine, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if report, read := x.run(t, db, stardust.ImportOptions{}); len(read) != 2 || report.Unchanged != 2 {
			t.Errorf("%s: read %v, %+v", what, read, report)
		}
	}
}

// TestARenamedFileIsMoved checks that a renamed file keeps its entity and history, and
// that files that still exist or are not mirrored are not moved.
func TestARenamedFileIsMoved(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"d/old": "renamed", "copied": "twice", "empty": "", "stays": "stays"})
	db := x.open(t, later)
	x.run(t, db, stardust.ImportOptions{})
	before, err := nodes.Resolve(db.Tree(), "d/old")
	if err != nil {
		t.Fatal(err)
	}
	rename := func(from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(x.dir, from), filepath.Join(x.dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	rename("d/old", "new")
	rename("empty", "void")
	writeFiles(t, x.dir, map[string]string{"copy": "twice"})
	var changes []string
	report, _ := x.run(t, db, stardust.ImportOptions{Delete: true, Change: func(c stardust.TransferChange) {
		changes = append(changes, fmt.Sprint(c.Action, " ", c.From, " ", c.Path))
	}})
	slices.Sort(changes)
	if report.Moved != 1 || report.Created != 2 || report.Removed != 1 {
		t.Errorf("%+v", report)
	}
	if got, want := strings.Join(changes, ", "), "changed  d, created  copy, created  void, moved d/old new, removed  empty"; got != want {
		t.Errorf("told of %s", got)
	}
	after, err := nodes.Resolve(db.Tree(), "new")
	if err != nil || after.Entity != before.Entity {
		t.Errorf("%+v was %+v, %v", after, before, err)
	}
}

// refusing is a directory in which some names cannot be opened.
type refusing struct {
	fs.ReadLinkFS
	names []string
}

func (r refusing) Open(name string) (fs.File, error) {
	if slices.Contains(r.names, name) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return r.ReadLinkFS.Open(name)
}

// TestWhatCannotBeReadIsNotTakenForGone mirrors a directory containing an unreadable
// file and an unreadable directory.
func TestWhatCannotBeReadIsNotTakenForGone(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"a": "a", "b": "b", "d/c": "c"})
	db := x.open(t, later)
	x.run(t, db, stardust.ImportOptions{Delete: true})
	writeFiles(t, x.dir, map[string]string{"a": "changed"})
	if err := os.Remove(filepath.Join(x.dir, "b")); err != nil {
		t.Fatal(err)
	}
	from := refusing{os.DirFS(x.dir).(fs.ReadLinkFS), []string{"a", "d"}}
	report, err := toItsEnd(db.Tree().Import(t.Context(), from, "/", &stardust.ImportOptions{Delete: true, IndexDir: x.index, Source: x.dir}))
	if err != nil || report.Failed != 2 || report.Removed != 1 {
		t.Errorf("%+v, %v", report, err)
	}
	if got, want := treeLines(t, db), "./\na a\nd/\nd/c c"; got != want {
		t.Errorf("the tree is\n%s", got)
	}
	// Once they are readable, anything deleted in the meantime is removed.
	if err := os.Remove(filepath.Join(x.dir, "d/c")); err != nil {
		t.Fatal(err)
	}
	x.run(t, db, stardust.ImportOptions{Delete: true})
	if got, want := treeLines(t, db), directoryText(t, x.dir); got != want {
		t.Errorf("the tree is\n%s\nthe directory\n%s", got, want)
	}
}

// interrupting is a directory that cancels a context when its last file is opened.
type interrupting struct {
	fs.ReadLinkFS
	cancel context.CancelFunc
}

func (i interrupting) Open(name string) (fs.File, error) {
	if name == "z/last" {
		i.cancel()
	}
	return i.ReadLinkFS.Open(name)
}

func TestAnInterruptedImportLeavesItsRemovalsToTheNext(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"kept": "1", "secret": "2", "z/first": "3"})
	db := x.open(t, later)
	options := stardust.ImportOptions{Delete: true, IndexDir: x.index, Source: x.dir}
	x.run(t, db, options)
	writeFiles(t, x.dir, map[string]string{"z/last": "4"})
	if err := os.Remove(filepath.Join(x.dir, "secret")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := db.Tree().Import(ctx, interrupting{os.DirFS(x.dir).(fs.ReadLinkFS), cancel}, "/", &options); err == nil {
		t.Fatal("it was not interrupted")
	}
	x.run(t, db, options)
	if _, err := nodes.Resolve(db.Tree(), "secret"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("what was removed: %v", err)
	}
}

// A forget leaves no trace in the log of a file that came and went.
func TestAnImportBringsBackAFileThatWasRemovedAndForgotten(t *testing.T) {
	x := newIndexed(t)
	db := x.open(t, later)
	for _, name := range []string{"a", "b"} {
		writeFiles(t, x.dir, map[string]string{name: name})
		x.run(t, db, stardust.ImportOptions{})
	}
	record, err := nodes.Resolve(db.Tree(), "a")
	if err := errors.Join(err, db.Tree().Remove(record.Entity, 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if report, _ := x.run(t, db, stardust.ImportOptions{}); report.Created != 1 {
		t.Errorf("%+v", report)
	}
}

func TestAnIndexOutlivesTheRevisionThatItWasMadeAt(t *testing.T) {
	x := newIndexed(t)
	db := x.open(t, later)
	writeFiles(t, x.dir, map[string]string{"a": "a"})
	x.run(t, db, stardust.ImportOptions{})
	for _, text := range []string{"first", "second", "third"} { // another writer's
		if _, err := db.Tree().Put("other", strings.NewReader(text), nil); err != nil {
			t.Fatal(err)
		}
		if text == "second" {
			x.run(t, db, stardust.ImportOptions{})
		}
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if _, read := x.run(t, db, stardust.ImportOptions{}); len(read) != 0 {
		t.Errorf("read %v", read)
	}
}

// vanishing is a directory whose entries are removed just before they are opened.
type vanishing string

func (dir vanishing) Open(name string) (fs.File, error) {
	if filepath.Ext(name) == ".tmp" {
		_ = os.RemoveAll(filepath.Join(string(dir), name)) // the test fails if it stays
	}
	return os.DirFS(string(dir)).Open(name)
}

func TestWhatVanishesDuringAnImportIsSkipped(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"kept": "1", "file.tmp": "2", "dir.tmp/inner": "3"})
	report, err := open(t).Tree().Import(t.Context(), vanishing(dir), "/", nil)
	if err != nil || report.Created != 1 || report.Skipped != 2 || report.Failed != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestAnImportLeavesOutItsOwnIndex(t *testing.T) {
	x := newIndexed(t)
	x.index = filepath.Join(x.dir, "cache", "imports")
	writeFiles(t, x.dir, map[string]string{"a": "1", "cache/imports/mine.index": "2"})
	db := x.open(t, later)
	first, _ := x.run(t, db, stardust.ImportOptions{Delete: true})
	again, _ := x.run(t, db, stardust.ImportOptions{Delete: true})
	part, _ := x.run(t, db, stardust.ImportOptions{Only: []string{"cache/imports"}})
	if first.Created != 2 || again.Revision != first.Revision || part.Revision != first.Revision {
		t.Errorf("%+v, then %+v and %+v", first, again, part)
	}
}

func TestTheIndexOfAnEncryptedDatabaseRevealsNothing(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"secret-directory/secret-file": "1", "other": "2"})
	options := withObjects()
	options.Now, options.Encryption = later, &stardust.Encryption{Passphrase: "open sesame"}
	db := openAt(t, x.file, options)
	x.run(t, db, stardust.ImportOptions{})
	writeFiles(t, x.dir, map[string]string{"other": "three"})
	for _, want := range []int{1, 0} {
		if _, read := x.run(t, db, stardust.ImportOptions{}); len(read) != want {
			t.Errorf("read %q, want %d", read, want)
		}
	}
	indexes, err := filepath.Glob(filepath.Join(x.index, "*"))
	if err != nil || len(indexes) != 1 {
		t.Fatal(indexes, err)
	}
	text, err := os.ReadFile(indexes[0])
	if err != nil || bytes.Contains(text, []byte("secret")) || bytes.Contains(text, []byte(x.dir)) {
		t.Errorf("the index is %q, %v", text, err)
	}
}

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
		report, err := toItsEnd(db.Tree().Import(t.Context(), os.DirFS(dir), "/", &stardust.ImportOptions{Delete: true, Only: step.only}))
		if err != nil || report.Failed != 0 && step.what != "what is beneath a file" {
			t.Fatalf("%s: %+v, %v", step.what, report, err)
		}
		var found []string
		for entry, err := range db.Tree().Walk("/") {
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
	_, err := tree.Import(t.Context(), os.DirFS(dir), "/", options)
	options.Only = []string{"gone", "cache/CACHEDIR.TAG"}
	for _, path := range options.Only {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, path)))
	}
	if err != nil {
		t.Fatal(err)
	}
	if report, err := tree.Import(t.Context(), os.DirFS(dir), "/", options); err != nil || report.Created != 1 || report.Removed != 3 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestWhatBecameASpecialFileIsRemoved(t *testing.T) {
	need.Also32Bit(t)
	for _, only := range [][]string{nil, {"file", "directory/inside", "excluded"}} {
		tree := open(t).Tree()
		before := fstest.MapFS{"file": {}, "directory/inside": {}, "excluded": {}, "stays": {}}
		if _, err := tree.Import(t.Context(), before, "/", nil); err != nil {
			t.Fatal(err)
		}
		after := fstest.MapFS{"file": {Mode: fs.ModeNamedPipe}, "directory": {Mode: fs.ModeSocket}, "excluded": {Mode: fs.ModeDevice}, "stays": {}}
		options := &stardust.ImportOptions{Only: only, Exclude: []string{"excluded"}}
		if report, err := tree.Import(t.Context(), after, "/", options); err != nil || report.Removed != 0 || report.Skipped != 2 {
			t.Errorf("only %q, without Delete: %+v, %v", only, report, err)
		}
		options.Delete = true
		if report, err := tree.Import(t.Context(), after, "/", options); err != nil || report.Removed != 3 || report.Skipped != 2 {
			t.Errorf("only %q: %+v, %v", only, report, err)
		}
		if left, err := fs.Glob(tree.FS(), "*"); err != nil || fmt.Sprint(left) != "[excluded stays]" {
			t.Errorf("only %q: %q are left, %v", only, left, err)
		}
	}
}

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
			o := stardust.ImportOptions{Delete: true, ReadAll: random.IntN(8) == 0, Guards: stardust.Guards{AllowEmpty: true}}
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
	if r, err := nodes.Resolve(db.Tree(), path); err == nil {
		_ = db.Tree().Remove(r.Entity, 0)
	}
}

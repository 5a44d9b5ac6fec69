package apitest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// writeFiles writes files by their paths in a directory.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTheDatabaseNeverStoresItself imports a directory that holds the database, its log
// and hard links to both, and uploads the database file directly.
func TestTheDatabaseNeverStoresItself(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	db := openAt(t, path, withObjects())
	create(t, db, `[{name made}]`) // so that there is a log
	writeFiles(t, dir, map[string]string{"other": "other"})
	own := 0
	for _, suffix := range []string{"", "-wal", "-shm"} {
		info, err := os.Stat(path + suffix)
		if err != nil {
			continue
		}
		own += 2
		if !db.Owns(info) {
			t.Errorf("%s is not known as the database's own", path+suffix)
		}
		if err := os.Link(path+suffix, filepath.Join(dir, "link"+suffix)); err != nil {
			t.Skipf("no hard links here: %v", err)
		}
	}
	report, err := db.Tree().Import(t.Context(), os.DirFS(dir), 0, nil)
	if err != nil || report.Created != 1 || report.Skipped != int64(own) || report.Failed != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	file, err := os.Open(filepath.Join(dir, "link"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	stream, err := db.Objects().Upload()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	if n, err := stream.ReadFrom(file); n != 0 || statusOf(err) != stardust.StatusInvalidArgument {
		t.Errorf("an upload of the database itself read %d bytes: %v", n, err)
	}
}

// TestFailuresComeBeforeSkips has far more links than a report lists, and a file
// that fails.
func TestFailuresComeBeforeSkips(t *testing.T) {
	need.Ask(t, need.Symlinks, need.RawNames)
	dir := t.TempDir()
	for i := range 1200 {
		if err := os.Symlink("x", filepath.Join(dir, fmt.Sprintf("link%d", i))); err != nil {
			t.Fatal(err)
		}
	}
	writeFiles(t, dir, map[string]string{"zz\xff": "x"})
	db := open(t)
	// Through io/fs, a name that is not UTF-8 cannot be opened.
	report, err := db.Tree().Import(t.Context(), struct{ fs.FS }{os.DirFS(dir)}, 0, nil)
	if err != nil || report.Skipped != 1200 || report.Failed != 1 || len(report.Problems) != 1001 {
		t.Fatalf("%d skipped, %d failed, %d listed, %v", report.Skipped, report.Failed, len(report.Problems), err)
	}
	if first := report.Problems[0]; first.Skipped || first.Path != "zz\xff" {
		t.Errorf("the first problem is %+v", first)
	}
}

// growing is a directory whose files grow by a line after each read, a set number of times.
type growing struct {
	dir   string
	times *int
	log   bool
}

func (g growing) Open(name string) (fs.File, error) {
	f, err := os.DirFS(g.dir).Open(name)
	if err != nil || name == "." {
		return f, err
	}
	return &growingFile{f.(*os.File), g, name}, nil
}

type growingFile struct {
	*os.File
	g    growing
	name string
}

// Read adds a line when it is at the end. If the file is no log, it also changes the first letter.
func (f *growingFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	if n > 0 || *f.g.times == 0 {
		return n, err
	}
	*f.g.times--
	path := filepath.Join(f.g.dir, f.name)
	text, failed := os.ReadFile(path)
	if failed != nil {
		return n, failed
	}
	if !f.g.log {
		text[0]++
	}
	return n, firstOf(os.WriteFile(path, append(text, "line\n"...), 0o666), err)
}

func (f *growingFile) ReadDir(n int) ([]fs.DirEntry, error) { return f.File.ReadDir(n) }

func firstOf(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// TestAFileThatChangesWhileItIsReadIsReadAgain uses one file that is stable on the
// second read, one that never is, and a log, which is stored as it was when it was opened.
func TestAFileThatChangesWhileItIsReadIsReadAgain(t *testing.T) {
	for _, test := range []struct {
		times  int
		log    bool
		want   string
		failed int64
	}{{1, false, "mine\nline\n", 0}, {100, false, "nine\nline\nline\n", 1}, {100, true, "line\n", 0}} {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{"log": "line\n"})
		db := open(t)
		report, err := db.Tree().Import(t.Context(), growing{dir, &test.times, test.log}, 0, nil)
		if err != nil || report.Created != 1 || report.Failed != test.failed {
			t.Errorf("%+v, %v", report, err)
		}
		got, err := fs.ReadFile(db.Tree().FS(), "log")
		if err != nil || string(got) != test.want {
			t.Errorf("stored %q, %v; want %q", got, err, test.want)
		}
	}
}

// TestWhatCameBeforeACancellationStays cancels an import in the middle of its
// second file.
func TestWhatCameBeforeACancellationStays(t *testing.T) {
	db := open(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	from := fstest.MapFS{"a": {Data: []byte("first")}, "b": {Data: noise.Bytes(4, 20<<20)}}
	report, err := db.Tree().Import(ctx, from, 0, &stardust.ImportOptions{
		Workers:  1,
		Progress: func(p stardust.Progress) { cancelAfter(cancel, p.Bytes > 5<<20) },
	})
	if statusOf(err) != stardust.StatusCanceled || report.Created != 1 {
		t.Errorf("%+v, %v", report, err)
	}
	if got, err := fs.ReadFile(db.Tree().FS(), "a"); err != nil || string(got) != "first" {
		t.Errorf("the first file is %q, %v", got, err)
	}
}

func cancelAfter(cancel func(), enough bool) {
	if enough {
		cancel()
	}
}

// TestAListingBeginsAfterAName starts listing in the middle of a directory.
func TestAListingBeginsAfterAName(t *testing.T) {
	db := open(t)
	from := make(fstest.MapFS)
	for i := range 2500 {
		from[fmt.Sprintf("f%04d", i)] = &fstest.MapFile{}
	}
	if _, err := db.Tree().Import(t.Context(), from, 0, nil); err != nil {
		t.Fatal(err)
	}
	next := 1001
	for r, err := range db.Tree().ChildrenAfter(0, "f1000") {
		if want := fmt.Sprintf("f%04d", next); err != nil || r.Name != want {
			t.Fatalf("got %s, %v; want %s", r.Name, err, want)
		}
		next++
	}
	if next != 2500 {
		t.Errorf("the listing ended before %d", next)
	}
}

// TestPermissionsAndTimesComeBack imports a directory and exports it elsewhere.
func TestPermissionsAndTimesComeBack(t *testing.T) {
	need.NotOnWindows(t, need.NoModes)
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"secret": "key", "bin/run": "#!/bin/sh"})
	when := time.Date(2001, 2, 3, 4, 5, 6, 123456789, time.UTC)
	modes := map[string]fs.FileMode{"secret": 0o600, "bin/run": 0o755, "bin": 0o700}
	for name, mode := range modes {
		path := filepath.Join(dir, name)
		if err := firstOf(os.Chmod(path, mode), os.Chtimes(path, when, when)); err != nil {
			t.Fatal(err)
		}
	}
	db := open(t)
	if _, err := db.Tree().Import(t.Context(), os.DirFS(dir), 0, nil); err != nil {
		t.Fatal(err)
	}
	to := t.TempDir()
	if _, err := db.Tree().Export(t.Context(), 0, to, nil); err != nil {
		t.Fatal(err)
	}
	for name, mode := range modes {
		info, err := os.Stat(filepath.Join(to, name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != mode || !info.ModTime().Equal(when) {
			t.Errorf("%s: %v, %v", name, info.Mode(), info.ModTime())
		}
	}
	// A second run finds no changes and creates no revision.
	before, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	report, err := db.Tree().Import(t.Context(), os.DirFS(to), 0, nil)
	after, failed := db.Snapshot()
	if err != nil || failed != nil || report.Unchanged != 2 || after.Revision() != before.Revision() {
		t.Errorf("%+v, revision %d after %d, %v", report, after.Revision(), before.Revision(), err)
	}
	// Changed permissions count as a change.
	if err := os.Chmod(filepath.Join(dir, "secret"), 0o400); err != nil {
		t.Fatal(err)
	}
	report, err = db.Tree().Import(t.Context(), os.DirFS(dir), 0, nil)
	if err != nil || report.Updated != 1 || report.Unchanged != 1 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestADryRunOfSeveralCommitsPredictsTheImport(t *testing.T) {
	files := func(directory string) fstest.MapFS {
		all := fstest.MapFS{"stays": {}}
		for i := range 1100 {
			all[directory+"/"+strconv.Itoa(i)] = &fstest.MapFile{Data: []byte(strconv.Itoa(i))}
		}
		return all
	}
	tree := open(t).Tree()
	for _, from := range []fstest.MapFS{files("first"), files("renamed"), {"stays": {}}} {
		var counts [2][4]int64
		for i, dry := range []bool{true, false} {
			r, err := tree.Import(t.Context(), from, 0, &stardust.ImportOptions{Delete: true, DryRun: dry})
			if err != nil {
				t.Fatal(err)
			}
			counts[i] = [4]int64{r.Created, r.Moved, r.Removed, r.Failed}
		}
		if counts[0] != counts[1] {
			t.Errorf("created, moved, removed and failed: predicted %v, and then %v", counts[0], counts[1])
		}
	}
}

func TestAnExcludedDirectoryDoesNotHideTheFileThatItReplaced(t *testing.T) {
	dir, tree := t.TempDir(), open(t).Tree()
	build := filepath.Join(dir, "build")
	options := &stardust.ImportOptions{Delete: true, Exclude: []string{"build/"}, IndexDir: t.TempDir(), Source: dir}
	for _, change := range []func() error{
		func() error { return os.WriteFile(build, nil, 0o600) },
		func() error { return errors.Join(os.Remove(build), os.Mkdir(build, 0o700)) },
		func() error { return os.Remove(build) },
	} {
		err := change()
		if err == nil {
			_, err = tree.Import(t.Context(), os.DirFS(dir), 0, options)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := tree.Resolve("build"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the file is still there: %v", err)
	}
}

func TestFilesThatGetTheirFirstAttributesAreUnchanged(t *testing.T) {
	tree := open(t).Tree()
	for _, name := range []string{"same", "link"} {
		if _, err := tree.Put(name, strings.NewReader("text"), nil); err != nil {
			t.Fatal(err)
		}
	}
	from := fstest.MapFS{"same": {Data: []byte("text"), Mode: 0o600}, "link": {Data: []byte("text"), Mode: fs.ModeSymlink}}
	for _, c := range []struct {
		dry  bool
		mode fs.FileMode
		want string
	}{{true, 0o600, "link"}, {false, 0o600, "link"}, {false, 0o640, "same"}} {
		from["same"].Mode = c.mode
		var changed string
		report, err := tree.Import(t.Context(), from, 0, &stardust.ImportOptions{
			DryRun: c.dry, Change: func(c stardust.TransferChange) { changed += c.Path },
		})
		if err != nil || changed != c.want || report.Unchanged != 1 {
			t.Errorf("%+v: changed %q: %+v, %v", c, changed, report, err)
		}
	}
}

func TestADryRunForeseesThatExcludedFilesBlockAFile(t *testing.T) {
	tree := open(t).Tree()
	if _, err := tree.Import(t.Context(), fstest.MapFS{"build/deep/x.o": {}, "build/x.c": {}}, 0, nil); err != nil {
		t.Fatal(err)
	}
	for _, dry := range []bool{true, false} {
		report, err := tree.Import(t.Context(), fstest.MapFS{"build": {Data: []byte("script")}}, 0,
			&stardust.ImportOptions{Delete: true, Exclude: []string{"*.o"}, DryRun: dry})
		if err != nil || report.Created != 0 || report.Removed != 1 || report.Failed != 1 || !strings.Contains(report.Problems[0].Err.Error(), "excluded") {
			t.Errorf("dry run %v: %+v, %v", dry, report, err)
		}
	}
}

package apitest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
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
		if !(*core.DB)(db).Owns(info) {
			t.Errorf("%s is not known as the database's own", path+suffix)
		}
		if err := os.Link(path+suffix, filepath.Join(dir, "link"+suffix)); err != nil {
			t.Skipf("no hard links here: %v", err)
		}
	}
	report, err := db.Tree().Import(t.Context(), os.DirFS(dir), "/", nil)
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
	report, err := toItsEnd(db.Tree().Import(t.Context(), struct{ fs.FS }{os.DirFS(dir)}, "/", nil))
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
		report, err := toItsEnd(db.Tree().Import(t.Context(), growing{dir, &test.times, test.log}, "/", nil))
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
	report, err := db.Tree().Import(ctx, from, "/", &stardust.ImportOptions{
		Workers: 1, CommitInterval: time.Nanosecond,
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
	if _, err := db.Tree().Import(t.Context(), from, "/", nil); err != nil {
		t.Fatal(err)
	}
	next := 1001
	for r, err := range nodes.ChildrenAfter(db.Tree(), 0, "f1000") {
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
	if _, err := db.Tree().Import(t.Context(), os.DirFS(dir), "/", nil); err != nil {
		t.Fatal(err)
	}
	to := t.TempDir()
	if _, err := db.Tree().Export(t.Context(), "/", to, nil); err != nil {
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
	report, err := db.Tree().Import(t.Context(), os.DirFS(to), "/", &stardust.ImportOptions{Source: dir})
	after, failed := db.Snapshot()
	if err != nil || failed != nil || report.Unchanged != 2 || after.Revision() != before.Revision() {
		t.Errorf("%+v, revision %d after %d, %v", report, after.Revision(), before.Revision(), err)
	}
	// Changed permissions count as a change.
	if err := os.Chmod(filepath.Join(dir, "secret"), 0o400); err != nil {
		t.Fatal(err)
	}
	report, err = db.Tree().Import(t.Context(), os.DirFS(dir), "/", nil)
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
			r, err := tree.Import(t.Context(), from, "/", &stardust.ImportOptions{Delete: true, DryRun: dry})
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
	options := &stardust.ImportOptions{Delete: true, Exclude: []string{"build/"}, IndexDir: t.TempDir(), Source: dir, Guards: stardust.Guards{AllowEmpty: true}}
	for _, change := range []func() error{
		func() error { return os.WriteFile(build, nil, 0o600) },
		func() error { return errors.Join(os.Remove(build), os.Mkdir(build, 0o700)) },
		func() error { return os.Remove(build) },
	} {
		err := change()
		if err == nil {
			_, err = tree.Import(t.Context(), os.DirFS(dir), "/", options)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := nodes.Resolve(tree, "build"); !errors.Is(err, stardust.StatusNotFound) {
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
		report, err := tree.Import(t.Context(), from, "/", &stardust.ImportOptions{
			DryRun: c.dry, Change: func(c stardust.TransferChange) { changed += c.Path },
		})
		if err != nil || changed != c.want || report.Unchanged != 1 {
			t.Errorf("%+v: changed %q: %+v, %v", c, changed, report, err)
		}
	}
}

func TestADryRunForeseesThatExcludedFilesBlockAFile(t *testing.T) {
	tree := open(t).Tree()
	if _, err := tree.Import(t.Context(), fstest.MapFS{"build/deep/x.o": {}, "build/x.c": {}}, "/", nil); err != nil {
		t.Fatal(err)
	}
	for _, dry := range []bool{true, false} {
		report, err := toItsEnd(tree.Import(t.Context(), fstest.MapFS{"build": {Data: []byte("script")}}, "/", &stardust.ImportOptions{Delete: true, Exclude: []string{"*.o"}, DryRun: dry}))
		if err != nil || report.Created != 0 || report.Removed != 1 || report.Failed != 1 || !strings.Contains(report.Problems[0].Err.Error(), "excluded") {
			t.Errorf("dry run %v: %+v, %v", dry, report, err)
		}
	}
}

// guarded is a new database, and a local directory with the file "own".
type guarded struct {
	*testing.T
	db    *stardust.DB
	local string
}

func newGuarded(t *testing.T) guarded {
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	g := guarded{t, db, t.TempDir()}
	g.check(errors.Join(err, os.WriteFile(filepath.Join(g.local, "own"), []byte("x"), 0o600)))
	t.Cleanup(func() { _ = db.Close() })
	return g
}

func (g guarded) check(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g guarded) importAs(host, path string) {
	_, err := g.db.Tree().ImportSources(g.Context(), []stardust.ImportSource{{Local: g.local, Path: path}}, &stardust.ImportOptions{Host: host})
	g.check(err)
}

// mistake is a transfer that deletes. kept says whether the file at stake is still there.
type mistake func(guarded, stardust.Guards) (_ *stardust.TransferReport, kept bool, _ error)

func importOver(host, path string, from fstest.MapFS) mistake {
	return func(g guarded, guards stardust.Guards) (*stardust.TransferReport, bool, error) {
		g.importAs(host, path)
		report, err := g.db.Tree().Import(g.Context(), from, "/", &stardust.ImportOptions{Delete: true, Host: "this", Guards: guards})
		_, missing := nodes.Resolve(g.db.Tree(), path+"own")
		return report, missing == nil, err
	}
}

func exportOver(g guarded, guards stardust.Guards) (*stardust.TransferReport, bool, error) {
	report, err := g.db.Tree().Export(g.Context(), "/", g.local, &stardust.ExportOptions{Delete: true, Guards: guards})
	_, missing := os.Stat(filepath.Join(g.local, "own"))
	return report, missing == nil, err
}

func exportUnfinished(g guarded, guards stardust.Guards) (*stardust.TransferReport, bool, error) {
	_ = (*core.DB)(g.db).Run(g.Context(), &core.RunOptions{Destinations: []string{"/"}}, func(ctx context.Context) error {
		_, err := g.db.Tree().WithContext(ctx).Put("first", strings.NewReader("y"), nil)
		g.check(err)
		return errors.New("cut short")
	})
	return exportOver(g, guards)
}

func TestAGuardRefusesByDefault(t *testing.T) {
	other := fstest.MapFS{"other": {Data: []byte("y")}}
	for name, c := range map[string]struct {
		code string
		run  mistake
	}{
		"an unmounted disk":   {stardust.CodeEmptySource, importOver("this", "/", nil)},
		"an empty host name":  {stardust.CodeOtherHost, importOver("that", "/that/", other)},
		"a second host":       {stardust.CodeSharedDirectory, importOver("that", "/", other)},
		"a mistyped database": {stardust.CodeEmptySource, exportOver},
		"half of a backup":    {stardust.CodeUnfinishedRun, exportUnfinished},
	} {
		objects := func(err error) bool {
			e, ok := errors.AsType[*stardust.Error](err)
			return ok && e.Code == c.code
		}
		report, kept, err := c.run(newGuarded(t), stardust.Guards{})
		if c.code == stardust.CodeSharedDirectory {
			if err != nil || kept || len(report.Warnings) != 1 || !objects(report.Warnings[0]) {
				t.Errorf("%s: error %v, kept %v, warnings %v; want a removal with the warning %s", name, err, kept, report.Warnings, c.code)
			}
			_, kept, err = c.run(newGuarded(t), stardust.Guards{Strict: true})
		}
		if !objects(err) || !kept {
			t.Errorf("%s: error %v, kept %v; want the refusal %s", name, err, kept, c.code)
		}
	}
}

func TestAnExportRefusesChangesOfAnUnfinishedRunUnlessItsRevisionIsNamed(t *testing.T) {
	g := newGuarded(t)
	g.importFile("/data", stardust.ImportOptions{}, "reached/f")
	finished := g.importFile("/data", stardust.ImportOptions{}, "spared/f").Revision
	_ = (*core.DB)(g.db).Run(g.Context(), &core.RunOptions{Destinations: []string{"/data"}}, func(ctx context.Context) error {
		for _, name := range []string{"/data/reached/f", "/data/new"} {
			_, err := g.db.Tree().WithContext(ctx).Put(name, strings.NewReader("later"), nil)
			g.check(err)
		}
		return errors.New("cut short")
	})
	latest, err := g.db.Snapshot()
	g.check(err)
	named, err := g.db.AsOf(latest.Revision())
	g.check(err)
	for path, isRefused := range map[string]bool{"/": true, "/data": true, "/data/reached": true, "/data/reached/f": true, "/data/spared": false} {
		to := filepath.Join(t.TempDir(), "out")
		_, err := latest.Tree().Export(g.Context(), path, to, nil)
		_, missing := os.Stat(to)
		errTar := g.db.Tree().ExportTar(g.Context(), path, io.Discard, nil)
		if status.HasCode(err, stardust.CodeUnfinishedRun) != isRefused || (errTar != nil) != isRefused || (missing != nil) != isRefused {
			t.Errorf("%s: %v; as an archive: %v; the directory: %v", path, err, errTar, missing)
		}
		if isRefused && !strings.HasSuffix(err.Error(), fmt.Sprint("name revision ", finished)) {
			t.Errorf("%s: %v", path, err)
		}
		_, err = named.Tree().Export(g.Context(), path, to, nil)
		g.check(err)
		g.check(filepath.WalkDir(to, func(path string, _ fs.DirEntry, _ error) error { return os.Chmod(path, 0o700) })) // for the cleanup
	}
}

func TestAnExportRemovesNothingFromItsOwnBucket(t *testing.T) {
	g := newGuarded(t)
	g.check(bucketdb.RecordPush(g.db, fileurl.Of(g.local, "").String()))
	_, kept, err := exportOver(g, stardust.Guards{AllowEmpty: true})
	if !status.HasCode(err, stardust.CodeOwnDirectory) || !kept {
		t.Errorf("error %v, kept %v; want a refusal", err, kept)
	}
}

func TestAProgramImportsSeveralSourcesOfWhichOneIsMissing(t *testing.T) {
	g := newGuarded(t)
	sources, err := stardust.SourcesUnder("/host", g.local, g.local+"-missing")
	g.check(err)
	report, err := g.db.Tree().ImportSources(t.Context(), sources, nil)
	withoutDrive := filepath.ToSlash(g.local[len(filepath.VolumeName(g.local)):])
	if !status.HasCode(err, stardust.CodeIncomplete) || !errors.Is(err, fs.ErrNotExist) || report.Created != 1 || report.Failed != 1 || !slices.Equal(report.Destinations, []string{"/host" + withoutDrive}) {
		t.Errorf("%+v, %v; want one file beneath /host, and one failure", report, err)
	}
}

// importFile imports a file system with one file.
func (g guarded) importFile(into string, o stardust.ImportOptions, path string) *stardust.TransferReport {
	_, _, err := nodes.MakeDirectories(g.db.Tree(), into)
	g.check(err)
	report, err := g.db.Tree().Import(g.Context(), fstest.MapFS{path: {Data: []byte(path)}}, into, &o)
	g.check(err)
	return report
}

func TestASecondHostIsWarnedOnceWhereverTheFilesOfTheFirstAre(t *testing.T) {
	nothing := func(guarded) {}
	move := func(g guarded) {
		_, err := g.db.Tree().Transact(func(b *stardust.Batch) error { return b.Rename("/a", "/moved", nil) })
		g.check(err)
	}
	end := func(g guarded) {
		_, err := g.db.EndSeries(g.Context(), []string{"/a"}, nil)
		g.check(err)
	}
	add := func(g guarded) { g.importFile("/a", stardust.ImportOptions{Host: "B"}, "n") }
	for name, c := range map[string]struct {
		between    func(guarded)
		into, file string
		warnings   int
	}{
		"beneath":         {nothing, "/a/docs", "b", 1},
		"above":           {nothing, "/", "a/b", 1},
		"moved":           {move, "/moved", "b", 1},
		"above the moved": {move, "/", "b", 1},
		"ended":           {end, "/a", "b", 1},
		"above the ended": {end, "/", "b", 1},
		"after adding":    {add, "/a", "b", 1},
		"beside":          {nothing, "/a/new", "b", 0},
		"in its place":    {move, "/a", "b", 0},
	} {
		g := newGuarded(t)
		g.importFile("/a", stardust.ImportOptions{Host: "A", Delete: true}, "docs/a")
		c.between(g)
		for _, want := range []int{c.warnings, 0} {
			report := g.importFile(c.into, stardust.ImportOptions{Host: "B", Delete: true}, c.file)
			if len(report.Warnings) != want {
				t.Errorf("%s: warnings %v, want %d", name, report.Warnings, want)
			}
		}
	}
}

func (g guarded) isUnfinished() bool {
	now, err := g.db.Snapshot()
	g.check(err)
	runs, err := (*core.DB)(g.db).UnfinishedRuns(now.Revision())
	g.check(err)
	return len(runs) > 0
}

func TestOnlyARunWithItsFilesMakesUpForOneThatWasCutShort(t *testing.T) {
	for _, last := range []stardust.ImportOptions{{Source: "/home"}, {Source: "/snapshot", Delete: true}} {
		g := newGuarded(t)
		_ = (*core.DB)(g.db).Run(t.Context(), &core.RunOptions{Sources: []string{"/home"}, Destinations: []string{"/k"}}, func(ctx context.Context) error {
			_, err := g.db.Tree().WithContext(ctx).Put("k/first", strings.NewReader("y"), &stardust.PutOptions{Parents: true})
			g.check(err)
			return errors.New("cut short")
		})
		for _, note := range []string{"one", "two"} {
			g.importFile("/k", stardust.ImportOptions{Source: "/notes"}, note)
			_, err := g.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
			g.check(err)
			if !g.isUnfinished() {
				t.Errorf("the note %s made up for the run", note)
			}
		}
		g.importFile("/k", last, "one")
		if g.isUnfinished() {
			t.Errorf("%s did not make up for the run", last.Source)
		}
	}
}

func TestALargeImportIsUnfinishedBeforeItsFirstFileArrives(t *testing.T) {
	g := newGuarded(t)
	g.importAs("this", "/k")
	g.check(os.WriteFile(filepath.Join(g.local, "large"), noise.Bytes(1, 2<<20), 0o600))
	for range 2 { // the second reads it again, and commits nothing
		g.check(kit.ErrorOf(g.db.Tree().Import(t.Context(), os.DirFS(g.local), "/k", &stardust.ImportOptions{Host: "this", CommitInterval: time.Hour})))
	}
	now, err := g.db.Snapshot()
	g.check(err)
	killed, err := g.db.KeptBefore(now.Revision())
	g.check(err)
	_, missing := nodes.Resolve(killed.Tree(), "/k/large")
	runs, err := (*core.DB)(g.db).UnfinishedRuns(killed.Revision())
	if err != nil || missing == nil || len(runs) != 1 || g.isUnfinished() {
		t.Errorf("before the last commit: unfinished %v, %v; the file: %v", runs, err, missing)
	}
}

// archiveOf returns a tar archive of entries without content.
func archiveOf(t *testing.T, entries ...tar.Header) io.Reader {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i := range entries {
		if err := w.WriteHeader(&entries[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

// Archives give the same few names to files, directories and links in any order.
func TestNoArchiveDamagesTheTreeOrReadsOutsideItsDirectory(t *testing.T) {
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), withObjects())
	tree := db.Tree()
	secret, err := tree.Put("a", strings.NewReader("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 1))
	names := []string{"a", "a", "a/a", "a/a/a", "BZh"} // the last starts like bzip2
	kinds := []byte{tar.TypeDir, tar.TypeDir, tar.TypeReg, tar.TypeReg, tar.TypeLink, tar.TypeSymlink}
	for i := range 300 {
		entries := make([]tar.Header, 2+random.IntN(4))
		for j := range entries {
			entries[j] = tar.Header{Typeflag: kinds[random.IntN(len(kinds))], Name: names[random.IntN(len(names))], Linkname: names[random.IntN(len(names))]}
		}
		into, _, err := nodes.MakeDirectories(tree, strconv.Itoa(i/2)) // the second finds what the first left
		if err == nil {
			_, err = toItsEnd(tree.ImportTar(t.Context(), archiveOf(t, entries...), into.Name, &stardust.ImportOptions{Preserve: stardust.Preserve{HardLinks: true}}))
		}
		if err != nil {
			t.Fatalf("archive %d: %v", i, err)
		}
	}
	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
		t.Errorf("%+v, %v", report, err)
	}
	for entry, err := range tree.Walk("/") {
		if err != nil || entry.Record.Digest == secret.Digest && entry.Path != "a" {
			t.Fatalf("%s has the secret: %v", entry.Path, err)
		}
	}
}

func TestFilesWithNewContentLeaveTheirHardLinks(t *testing.T) {
	tree, links := openInRole(t, filepath.Join(t.TempDir(), "db"), withObjects()).Tree(), stardust.Preserve{HardLinks: true}
	var apart, out bytes.Buffer
	w := tar.NewWriter(&apart)
	err := errors.Join(w.AddFS(fstest.MapFS{"a": {Data: []byte("new")}, "b": {Data: []byte("new")}}), w.Close())
	for _, archive := range []io.Reader{archiveOf(t, tar.Header{Name: "a"}, tar.Header{Name: "b", Typeflag: tar.TypeLink, Linkname: "a"}), &apart} {
		if err == nil {
			_, err = tree.ImportTar(t.Context(), archive, "/", &stardust.ImportOptions{Preserve: links})
		}
	}
	if err := cmp.Or(err, tree.ExportTar(t.Context(), "/", &out, &links)); err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(out.Bytes(), []byte("new")); n != 2 {
		t.Errorf("the archive has the content %d times", n)
	}
}

func TestAnIncrementalArchiveKeepsItsDirectories(t *testing.T) {
	tree := open(t).Tree()
	report, err := tree.ImportTar(t.Context(), archiveOf(t, tar.Header{Name: "empty/", Typeflag: 'D', Mode: 0o700, Format: tar.FormatGNU}), "/", nil)
	if err != nil || report.Directories != 1 || report.Skipped != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestEveryKindOfEntryIsTakenAsGNUTarTakesIt(t *testing.T) {
	for name, test := range map[string]struct {
		entries         []tar.Header
		created, failed int64
	}{
		"a file that was named twice":  {[]tar.Header{{Name: "a"}, {Name: "./a", Typeflag: tar.TypeLink, Linkname: "a"}}, 1, 0},
		"a link to nothing but itself": {[]tar.Header{{Name: "a", Typeflag: tar.TypeLink, Linkname: "a"}}, 0, 1},
		"a contiguous file":            {[]tar.Header{{Name: "a", Typeflag: tar.TypeCont}}, 1, 0},
		"git's commit":                 {[]tar.Header{{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "897ca5b"}}}, 0, 0},
		"a label":                      {[]tar.Header{{Name: "Monday", Typeflag: 'V'}}, 0, 0},
		"the rest of a split file":     {[]tar.Header{{Name: "a", Typeflag: 'M'}}, 0, 1},
	} {
		report, err := toItsEnd(open(t).Tree().ImportTar(t.Context(), archiveOf(t, test.entries...), "/", nil))
		if err != nil || report.Created != test.created || report.Failed != test.failed || report.Skipped != 0 {
			t.Errorf("%s: %+v, %v", name, report, err)
		}
	}
}

func TestNamesOfExtendedAttributesAreEscapedAsGNUTarDoes(t *testing.T) {
	const record = "SCHILY.xattr.user.a%3Db%253D"
	tree := open(t).Tree()
	in := archiveOf(t, tar.Header{Name: "a", PAXRecords: map[string]string{record: "v"}})
	_, err := tree.ImportTar(t.Context(), in, "/", &stardust.ImportOptions{Preserve: stardust.Preserve{Xattrs: true}})
	file, missing := nodes.Resolve(tree, "a")
	kept, unread := nodes.FileAttributes(tree, file.Entity)
	var out bytes.Buffer
	if err := cmp.Or(err, missing, unread, tree.ExportTar(t.Context(), "/", &out, nil)); err != nil {
		t.Fatal(err)
	}
	if string(kept.Xattrs["user.a=b%3D"]) != "v" {
		t.Errorf("stored: %q", kept.Xattrs)
	}
	if h, err := tar.NewReader(&out).Next(); err != nil || h.PAXRecords[record] != "v" {
		t.Errorf("written: %+v, %v", h, err)
	}
}

func TestWhatFollowsAnArchiveIsStoredOrReported(t *testing.T) {
	bytesOf := func(entries ...tar.Header) string {
		data, _ := io.ReadAll(archiveOf(t, entries...)) // it is in memory
		return string(data)
	}
	first, second, zeros := bytesOf(tar.Header{Name: "a"}), bytesOf(tar.Header{Name: "b"}), strings.Repeat("\x00", 20*512)
	for name, c := range map[string]struct {
		input            string
		created, skipped int64
		refused          bool
	}{
		"another":             {first + second, 2, 0, false},
		"padded ones":         {bytesOf() + first + zeros + bytesOf() + second + zeros, 2, 0, false},
		"a cut one":           {first + second[:512], 2, 0, true},
		"a cut header":        {first + second[:100], 1, 0, true},
		"text":                {first + zeros + strings.Repeat("text", 9000), 1, 0, true},
		"an untidy padding":   {first + strings.Repeat("x", len(zeros)-len(first)), 1, 1, false},
		"a record unheard of": {bytesOf(tar.Header{Name: "a", PAXRecords: map[string]string{"SCHILY.fflags": "nodump"}}), 1, 1, false},
	} {
		report, err := open(t).Tree().ImportTar(t.Context(), strings.NewReader(c.input), "/", &stardust.ImportOptions{JoinedArchives: true, Preserve: stardust.PreserveAll()})
		if report.Created != c.created || report.Skipped != c.skipped || (err != nil) != c.refused {
			t.Errorf("%s: %+v, %v", name, report, err)
		}
	}
}

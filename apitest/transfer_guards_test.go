package apitest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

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
		report, err := g.db.Tree().Import(g.Context(), from, 0, &stardust.ImportOptions{Delete: true, Host: "this", Guards: guards})
		_, missing := g.db.Tree().Resolve(path + "own")
		return report, missing == nil, err
	}
}

func exportOver(g guarded, guards stardust.Guards) (*stardust.TransferReport, bool, error) {
	report, err := g.db.Tree().Export(g.Context(), 0, g.local, &stardust.ExportOptions{Delete: true, Guards: guards})
	_, missing := os.Stat(filepath.Join(g.local, "own"))
	return report, missing == nil, err
}

func exportUnfinished(g guarded, guards stardust.Guards) (*stardust.TransferReport, bool, error) {
	_ = g.db.Run(g.Context(), &stardust.RunOptions{Destinations: []string{"/"}}, func(ctx context.Context) error {
		_, err := g.db.Tree().WithContext(ctx).Put("first", strings.NewReader("y"), nil)
		g.check(err)
		return errors.New("cut short")
	})
	return exportOver(g, guards)
}

func TestAGuardWarnsUnlessItIsToldToRefuse(t *testing.T) {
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
		if err != nil || kept || len(report.Warnings) != 1 || !objects(report.Warnings[0]) {
			t.Errorf("%s: error %v, kept %v, warnings %v; want a removal with the warning %s", name, err, kept, report.Warnings, c.code)
		}
		_, kept, err = c.run(newGuarded(t), stardust.Guards{Refuse: stardust.AllGuards()})
		if !objects(err) || !kept {
			t.Errorf("%s: error %v, kept %v; want the refusal %s", name, err, kept, c.code)
		}
	}
}

func TestAnExportRemovesNothingFromItsOwnBucket(t *testing.T) {
	g := newGuarded(t)
	g.check(bucketdb.RecordPush(g.db, fileurl.Of(g.local, "").String()))
	report, kept, err := exportOver(g, stardust.Guards{AllowEmpty: true})
	if err != nil || !kept || len(report.Warnings) != 1 {
		t.Errorf("error %v, kept %v, warnings %v; want only a warning", err, kept, report.Warnings)
	}
}

func TestAProgramImportsSeveralSourcesOfWhichOneIsMissing(t *testing.T) {
	g := newGuarded(t)
	sources, err := stardust.SourcesUnder("/host", g.local, g.local+"-missing")
	g.check(err)
	report, err := g.db.Tree().ImportSources(t.Context(), sources, nil)
	withoutDrive := filepath.ToSlash(g.local[len(filepath.VolumeName(g.local)):])
	if err != nil || report.Created != 1 || report.Failed != 1 || !slices.Equal(report.Destinations, []string{"/host" + withoutDrive}) {
		t.Errorf("%+v, %v; want one file beneath /host, and one failure", report, err)
	}
}

// importFile imports a file system with one file.
func (g guarded) importFile(into string, o stardust.ImportOptions, path string) *stardust.TransferReport {
	directory, _, err := g.db.Tree().MakeDirectories(into)
	g.check(err)
	report, err := g.db.Tree().Import(g.Context(), fstest.MapFS{path: {Data: []byte(path)}}, directory.Entity, &o)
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
	runs, err := g.db.UnfinishedRuns(now.Revision())
	g.check(err)
	return len(runs) > 0
}

func TestOnlyARunWithItsFilesMakesUpForOneThatWasCutShort(t *testing.T) {
	for _, last := range []stardust.ImportOptions{{Source: "/home"}, {Source: "/snapshot", Delete: true}} {
		g := newGuarded(t)
		_ = g.db.Run(t.Context(), &stardust.RunOptions{Sources: []string{"/home"}, Destinations: []string{"/k"}}, func(ctx context.Context) error {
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
	g.importAs("this", "/k")
	g.importAs("this", "/k") // which reads it again, and commits nothing
	now, err := g.db.Snapshot()
	g.check(err)
	killed, err := g.db.KeptBefore(now.Revision())
	g.check(err)
	_, missing := killed.Tree().Resolve("/k/large")
	runs, err := g.db.UnfinishedRuns(killed.Revision())
	if err != nil || missing == nil || len(runs) != 1 || g.isUnfinished() {
		t.Errorf("before the last commit: unfinished %v, %v; the file: %v", runs, err, missing)
	}
}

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
	g.check(bucketdb.RecordPush(g.db, "file://"+g.local))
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
	if err != nil || report.Created != 1 || report.Failed != 1 || !slices.Equal(report.Destinations, []string{"/host" + g.local}) {
		t.Errorf("%+v, %v; want one file beneath /host, and one failure", report, err)
	}
}

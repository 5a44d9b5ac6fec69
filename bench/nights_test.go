package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

func quickNights(t *testing.T, p nightly, nights int) []row {
	t.Helper()
	need.Ask(t, need.Versitygw)
	t.Chdir("..")
	b := &bench{ctx: t.Context(), top: need.FastDir(t), nights: nights}
	if err := b.runCase(benchCase{"nights", func(b *bench) error { return b.runNights(p, 200) }}); err != nil {
		t.Fatal(err)
	}
	for _, r := range b.rows {
		if !(r.ratio > 0) {
			t.Errorf("nothing was counted: %q", r.cells())
		}
	}
	return b.rows
}

// The last night frees what the one before it forgot.
func TestTheNightsEndInATrueClone(t *testing.T) {
	if size := quickNights(t, ourNightly, nightsKept+2)[0]; size.ratio < 1 || size.ratio > nightsSizeBar {
		t.Errorf("%q", size.cells())
	}
}

func TestResticTakesPartInTheNights(t *testing.T) {
	need.Ask(t, need.Restic)
	if size := quickNights(t, resticNightly, 2)[0]; size.ratio < 1 || size.bar != 0 {
		t.Errorf("%q", size.cells())
	}
}

func TestBackdatingAgesObjectsForTheServer(t *testing.T) {
	b := &bench{ctx: t.Context(), dir: t.TempDir()}
	t.Setenv(need.VersitygwVariable, need.Program(t, need.Versitygw))
	server, err := b.startVersitygw()
	if err != nil {
		t.Fatal(err)
	}
	defer server.stop()
	store, err := server.store(b.ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Put(b.ctx, "log/1", objectstore.Bytes(nil), nil); err != nil {
		t.Fatal(err)
	}
	before, first := objectstore.Head(b.ctx, store, "log/1")
	moved := backdate(server.bucketDir, 24*time.Hour)
	after, second := objectstore.Head(b.ctx, store, "log/1")
	if err := errors.Join(first, moved, second); err != nil || before.LastModified.Sub(after.LastModified) != 24*time.Hour {
		t.Errorf("modified %v, then %v: %v", before.LastModified, after.LastModified, err)
	}
}

func TestNightsRowsShowTheWorstNightAndGrowth(t *testing.T) {
	nights := make([]night, 24)
	for i := range nights {
		nights[i] = night{upload: traffic{10, 1000}, whole: traffic{int64(i + 1), 5000}, held: 100, kept: 100}
	}
	nights[9].held = 140
	got := table(nightsRows(nights, 2, traffic{requests: 10}, traffic{requests: 21}))
	for _, want := range []string{
		"| 1.40 | ≤ 1.3 | MISSED | night 10;",
		"requests of the upload, mean of nights 23-24, of that of 3-4 | 1.00 | ≤ 1.1 | met |",
		"requests of the whole night, mean of nights 23-24, of that of 3-4 | 6.71 | ≤ 1.1 | MISSED |",
		"on night 24, of those on night 2 | 2.10 | ≤ 2 | MISSED |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestSameFilesSeesEachDifference(t *testing.T) {
	tree := func(files ...string) string {
		dir := t.TempDir()
		for _, file := range files {
			name, content, _ := strings.Cut(file, "=")
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	want := tree("a=1", "b=2")
	if err := sameFiles(tree("a=1", "b=2"), want); err != nil {
		t.Error(err)
	}
	for _, files := range [][]string{{"a=1"}, {"a=1", "b=3"}, {"a=1", "b=2", "c="}} {
		if sameFiles(tree(files...), want) == nil {
			t.Errorf("%q passes", files)
		}
	}
}

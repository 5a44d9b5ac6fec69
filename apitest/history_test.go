package apitest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// graceOfShared is how long a shared file keeps a revision after the next one, whatever a forget asks.
const graceOfShared = time.Second

// clocked opens a database whose clock the test moves.
func clocked(t *testing.T) (*stardust.DB, func(time.Duration) time.Time) {
	t.Helper()
	var seconds atomic.Int64
	seconds.Store(time.Date(2030, 1, 1, 22, 0, 0, 0, time.UTC).Unix())
	options := withObjects()
	options.Now = func() time.Time { return time.Unix(seconds.Load(), 0).UTC() }
	return openInRole(t, filepath.Join(need.FastDir(t), "db"), options), func(d time.Duration) time.Time {
		seconds.Add(int64(d.Seconds()))
		return options.Now()
	}
}

func latest(t *testing.T, db *stardust.DB) int64 {
	t.Helper()
	now, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return now.Revision()
}

func kept(t *testing.T, db *stardust.DB, options stardust.ForgetOptions) (revisions []int64) {
	t.Helper()
	report, err := db.Forget(t.Context(), &options)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Revisions {
		if r.Reasons != nil {
			revisions = append(revisions, r.ID)
		}
	}
	return revisions
}

// finishedRun is one of the model's.
type finishedRun struct {
	revision int64
	day      string
}

// keepOf is the model of KeepLast and KeepDaily for some runs, the oldest first.
func keepOf(runs []finishedRun, last, daily int, keep map[int64]bool) {
	days := make(map[string]bool)
	for i, r := range slices.Backward(runs) {
		if newDay := !days[r.day]; len(runs)-i <= last || newDay && len(days) < daily {
			keep[r.revision] = true
		}
		days[r.day] = true
	}
	if len(runs) > 0 && len(days) < daily {
		keep[runs[0].revision] = true
	}
}

// Runs into several destinations take hours, so some cross midnight, and some are cut short.
func TestRetentionCountsFinishedRuns(t *testing.T) {
	cut := errors.New("interrupted")
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 26))
		db, pass := clocked(t)
		runs := make(map[string][]finishedRun) // by destination; "" has all
		for n := range 5 + random.IntN(20) {
			into := []string{"home", "etc", "srv"}[random.IntN(1+int(seed%3))]
			err := db.Run(t.Context(), &stardust.RunOptions{Destinations: []string{into}}, func(ctx context.Context) error {
				for part := range 1 + random.IntN(3) {
					pass(time.Duration(random.IntN(9)) * time.Hour)
					if _, err := db.Tree().WithContext(ctx).Put(fmt.Sprint(into, "/", part), strings.NewReader(fmt.Sprint(n)), &stardust.PutOptions{Parents: true}); err != nil {
						t.Fatal(err)
					}
				}
				return []error{nil, nil, cut}[random.IntN(3)]
			})
			if err == nil {
				done := finishedRun{latest(t, db), pass(0).Format(time.DateOnly)}
				runs[into], runs[""] = append(runs[into], done), append(runs[""], done)
			}
		}
		options := stardust.ForgetOptions{KeepLast: 1 + random.IntN(3), KeepDaily: random.IntN(9)}
		want := map[int64]bool{latest(t, db): true}
		for _, own := range runs {
			keepOf(own, options.KeepLast, options.KeepDaily, want)
		}
		pass(graceOfShared)
		for _, round := range []string{"once", "again"} {
			if got := kept(t, db, options); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("seed %d, %s: %+v keeps %v, want %v", seed, round, options, got, slices.Sorted(maps.Keys(want)))
			}
		}
		if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
			t.Fatalf("seed %d: %+v, %v", seed, report, err)
		}
	}
}

func numbered(n int, content string) fstest.MapFS {
	files := make(fstest.MapFS)
	for i := range n {
		files[fmt.Sprint(i)] = &fstest.MapFile{Data: []byte(content)}
	}
	return files
}

func runsOf(t *testing.T, db *stardust.DB) (runs []*stardust.Run) {
	t.Helper()
	for transaction, err := range db.Transactions(0) {
		if err != nil {
			t.Fatal(err)
		}
		runs = append(runs, transaction.Run())
	}
	return runs
}

func TestAnImportIsOneRun(t *testing.T) {
	db, _ := clocked(t)
	for range 2 { // the second changes nothing, and so is none
		if _, err := db.Tree().Import(t.Context(), numbered(1500, "abc"), 0, &stardust.ImportOptions{Source: "/from"}); err != nil {
			t.Fatal(err)
		}
	}
	runs := runsOf(t, db)
	if len(runs) != 2 || runs[0].Finished || runs[0].ID != runs[1].ID {
		t.Fatalf("%d commits, the first of %+v", len(runs), runs[0])
	}
	if r := runs[1]; !r.Finished || r.Commits != 2 || r.Nodes != 1500 || r.Bytes != 3 || r.Sources[0] != "/from" || r.Destinations[0] != "/" {
		t.Errorf("its last commit says %+v", r)
	}
}

// A commit that shows an import half done must not push out the last whole one.
func TestACommitAfterAnUnfinishedRunDisplacesNoFinishedOne(t *testing.T) {
	db, pass := clocked(t)
	if _, err := db.Tree().Import(t.Context(), numbered(2, "whole"), 0, nil); err != nil {
		t.Fatal(err)
	}
	whole := latest(t, db)
	err := db.Run(t.Context(), &stardust.RunOptions{Destinations: []string{"/"}}, func(ctx context.Context) error {
		_, err := db.Tree().Import(ctx, numbered(1, "half"), 0, nil)
		return errors.Join(err, context.Canceled)
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	create(t, db, "[{name other}]")
	pass(graceOfShared)
	for range 2 {
		if got := kept(t, db, stardust.ForgetOptions{KeepLast: 1}); !slices.Equal(got, []int64{whole, latest(t, db)}) {
			t.Errorf("kept %v; the whole import is %d", got, whole)
		}
	}
	// Running it again finishes it, although nothing is left to do.
	if _, err := db.Tree().Import(t.Context(), numbered(1, "half"), 0, nil); err != nil {
		t.Fatal(err)
	}
	pass(graceOfShared)
	if got := kept(t, db, stardust.ForgetOptions{KeepLast: 1}); !slices.Equal(got, []int64{latest(t, db)}) {
		t.Errorf("after the import has finished, kept %v", got)
	}
}

func TestARunMayHaveAnEarlierTime(t *testing.T) {
	db, _ := clocked(t)
	then := time.Date(2011, 3, 4, 5, 6, 7, 0, time.UTC)
	err := db.Run(t.Context(), &stardust.RunOptions{Time: then}, func(ctx context.Context) error {
		_, err := db.Tree().Import(ctx, numbered(1, "old"), 0, &stardust.ImportOptions{EndsRun: true})
		return err
	})
	if at, failed := db.RevisionAt(then); err != nil || failed != nil || at != latest(t, db) || len(runsOf(t, db)) != 1 {
		t.Errorf("revision %d, %v, %v", at, err, failed)
	}
}

func TestGraceKeepsWhatWasJustTheLatest(t *testing.T) {
	db, pass := clocked(t)
	var revisions []int64
	for i, wait := range []time.Duration{time.Hour, time.Hour, time.Second} {
		create(t, db, fmt.Sprintf("[{name n%d}]", i))
		revisions = append(revisions, latest(t, db))
		pass(wait)
	}
	if got := kept(t, db, stardust.ForgetOptions{KeepLast: 1, Grace: time.Minute}); !slices.Equal(got, revisions[1:]) {
		t.Errorf("kept %v of %v", got, revisions)
	}
}

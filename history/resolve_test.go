package history_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
)

// commitAt returns a database with a commit at each time, and their revisions.
func commitAt(t *testing.T, times ...time.Time) (*stardust.DB, []int64) {
	t.Helper()
	var now atomic.Pointer[time.Time]
	now.Store(&times[0])
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
		Now:     func() time.Time { return *now.Load() },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	var revisions []int64
	for i := range times {
		now.Store(&times[i])
		made, err := db.Tree().Create(stardust.NewNode{Name: fmt.Sprint(i)})
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, made[0].Revision)
	}
	return db, revisions
}

func TestNumbersTagsAndTimesNameRevisions(t *testing.T) {
	night := time.Date(2026, 12, 24, 23, 30, 5, 870e6, time.UTC)
	db, revisions := commitAt(t, night, night.AddDate(0, 0, 1), night.AddDate(0, 0, 2))
	now := night.Add(33 * time.Hour)
	for _, tag := range []string{"v1", "today"} {
		if err := db.SetTag(t.Context(), tag, revisions[0]); err != nil {
			t.Fatal(err)
		}
	}
	latest, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int64{
		"0": 0, " 2026\r": 2026, "latest": latest.Revision(), "v1": revisions[0], "today": revisions[0],
		"yesterday": revisions[1], "2026-12-25 23:30:05": revisions[1], "2026-12-25 23:30:04": revisions[0], "1 day ago": revisions[0],
	} {
		if got, err := history.Resolve(db, name, now); got != want || err != nil {
			t.Errorf("%q is %d, %v; want %d", name, got, err, want)
		}
	}
	for name, want := range map[string]string{"": "2 days ago", "-1": "neither", "v2": "neither", "01/02/2026": "2026-02-01"} {
		if _, err := history.Resolve(db, name, now); !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want a word of %s", name, err, want)
		}
	}
	if _, err := history.Resolve(db, "2026-12-23", now); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("before the first commit: %v", err)
	}
}

func TestATimestampNamesItsRevision(t *testing.T) {
	times := []time.Time{time.Date(2026, 12, 26, 5, 59, 33, 870e6, time.UTC)}
	for _, step := range []time.Duration{1, time.Microsecond, 20 * time.Millisecond, 200 * time.Millisecond, time.Hour} {
		times = append(times, times[len(times)-1].Add(step))
	}
	db, revisions := commitAt(t, times...)
	for _, want := range revisions {
		committed, err := (*core.DB)(db).RevisionTime(want)
		if err != nil {
			t.Fatal(err)
		}
		text := history.Timestamp(db, want, committed.UTC())
		if got, err := history.Resolve(db, text, times[0]); got != want || err != nil {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
}

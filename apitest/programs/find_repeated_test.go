package programs

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const libraryFiles = 2000

func fillLibrary(t *testing.T, db *stardust.DB) {
	putAll(t, db.Tree(), manyFiles(libraryFiles, func(i int) string { return fmt.Sprintf(`owner u%d, labels [inbox kind%d], due "2020-01-01"`, i%7, i%3) })...)
}

// askPage asks for a total, facets and the newest files, and checks them. It returns the steps of SQLite that it took.
func askPage(t *testing.T, db *stardust.DB, files int64, newest string) int {
	t.Helper()
	view, options := stardust.Filter{"labels": stardust.Filter{"$ne": "archived"}}, &stardust.FindOptions{Where: []string{"due<today"}, OrderBy: "-$modified", Limit: 10}
	access.SQLiteSteps(db)
	count, errCount := db.Tree().Count("/", view, options)
	labels, errLabels := db.Tree().Facets("labels", "/", view, options)
	page, err := findAll(db.Tree(), "/", view, options)
	ok(t, errCount, errLabels, err)
	if count != files || labels[0] != (stardust.Facet{Value: "inbox", Count: files}) || len(page) != 10 || page[0].Path != newest {
		t.Fatalf("%d files with %v, of which %s is the newest; want %d and %s", count, labels, page[0].Path, files, newest)
	}
	return access.SQLiteSteps(db)
}

func TestARepeatedPageCostsWhatHasChanged(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		const attributes = `labels [inbox], due "2020-01-01"`
		fillLibrary(t, db)
		putAll(t, db.Tree(), "/erased", attributes)
		ok(t, errorOf(db.Erase(t.Context(), "/erased", &stardust.EraseOptions{NoCompact: true})))
		last := fmt.Sprintf("/files/%05d", libraryFiles-1)
		first := askPage(t, db, libraryFiles, last)
		wantCheap := func(after string, files int64, newest string) {
			t.Helper()
			if steps := askPage(t, db, files, newest); steps > first/5 {
				t.Errorf("after %s the page takes %d steps, and at first %d", after, steps, first)
			}
		}
		putAll(t, db.Tree(), "/new", attributes)
		putAll(t, db.Tree(), "/files/00001", "labels [archived]")
		wantCheap("two writes", libraryFiles, "/new")

		ok(t, db.Tree().Delete("/new", nil))
		putAll(t, db.Tree(), "/other", "")
		report, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		if err != nil || report.Versions == 0 {
			t.Fatalf("the forget: %+v, %v", report, err)
		}
		wantCheap("a forget of the answers' revision", libraryFiles-1, last)

		ok(t, errorOf(db.Erase(t.Context(), "/files/00002", &stardust.EraseOptions{NoCompact: true})))
		if steps := askPage(t, db, libraryFiles-2, last); steps < first/2 {
			t.Errorf("after an erase the page takes only %d steps, and at first %d", steps, first)
		}
	})
}

func TestAnswersSurviveThePolicyButNoErase(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	var hours atomic.Int64
	db, tree := openAt(t, newPath(t), &stardust.Options{Now: func() time.Time { return time.Unix(1_800_000_000+3600*hours.Load(), 0) }})
	fillLibrary(t, db)
	ok(t, db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Minute}))
	first := askPage(t, db, libraryFiles, fmt.Sprintf("/files/%05d", libraryFiles-1))
	for pass := range 3 {
		asked, err := db.Snapshot()
		hours.Add(1)
		putAll(t, tree, "/files/00001", fmt.Sprint("pass ", pass))
		hours.Add(1)
		ok(t, err, (*core.DB)(db).Expire(t.Context(), nil))
		wantCode(t, errorOf(db.AsOf(asked.Revision())), stardust.CodeForgotten)
		if steps := askPage(t, db, libraryFiles, "/files/00001"); steps > first/5 {
			t.Errorf("after a pass the page takes %d steps, and at first %d", steps, first)
		}
	}
	ok(t, errorOf(db.Erase(t.Context(), "/files/00002", &stardust.EraseOptions{NoCompact: true})))
	if !access.Engine(db).Catalog.Answers().IsEmpty() {
		t.Error("the process that has erased still has answers")
	}
}

func TestAnAnswerServesOnlyItsOwnConditions(t *testing.T) {
	var days atomic.Int64
	db, tree := openAt(t, newPath(t), &stardust.Options{Now: func() time.Time { return time.Date(2026, 5, 1+int(days.Load()), 12, 0, 0, 0, time.UTC) }})
	keepEveryAnswer(db)
	putAll(t, tree, "/a/early", `due "2026-05-01T03:00:00Z"`, "/b/late", `due "2026-05-02T12:00:00Z"`)
	write(t, tree, "/b/large", "some bytes")
	want := func(want int64, top string, o *stardust.FindOptions) {
		t.Helper()
		count, errCount := tree.Count(top, nil, o)
		matches, err := findAll(tree, top, nil, o)
		ok(t, errCount, err)
		if count != want || int64(len(matches)) != want {
			t.Errorf("on day %d, %s %+v counts %d and finds %d; want %d", days.Load(), top, o, count, len(matches), want)
		}
	}
	overdue := &stardust.FindOptions{Where: []string{"due<today"}}
	overdue.FrontEnd.Zone = time.UTC
	want(0, "/", overdue)
	overdue.FrontEnd.Zone = time.FixedZone("UTC", -8*3600)
	want(1, "/", overdue)
	overdue.FrontEnd.Zone = time.UTC
	days.Add(2)
	want(2, "/", overdue)
	want(1, "/a", overdue)

	bySize := &stardust.FindOptions{MinSize: new(int64(0))}
	want(3, "/", bySize)
	*bySize.MinSize = 10
	want(1, "/", bySize)
}

func TestAnswersCountAgainstTheBudgetAndMakeWay(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	const budget = 16 << 20
	db, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: budget})
	keepEveryAnswer(db)
	const values = 64
	putAll(t, tree, manyFiles(values, func(i int) string { return fmt.Sprintf(`text "%0*d"`, budget/16/values, i) })...)
	steps := func(view int) int { // each view's answer takes a sixteenth of the budget
		access.SQLiteSteps(db)
		ok(t, errorOf(tree.Facets("text", "/", stardust.Filter{"owner": stardust.Filter{"$ne": view}}, &stardust.FindOptions{Limit: 1})))
		return access.SQLiteSteps(db)
	}
	first := steps(0)
	for view := 1; view <= 4; view++ {
		steps(view)
	}
	if newest, oldest := steps(4), steps(0); newest > first/2 || oldest < first/2 {
		t.Errorf("facets take %d steps at first, %d for the newest answer, and %d for one beyond the answers' share", first, newest, oldest)
	}

	var err error
	for seed := uint64(0); err == nil; seed++ { // open uploads take all memory
		var upload *stardust.Upload
		upload, err = tree.Upload()
		if err == nil {
			defer upload.Close()
			_, err = upload.Write(noise.Bytes(seed, 1<<20))
		}
	}
	if !access.Engine(db).Catalog.Answers().IsEmpty() {
		t.Errorf("answers are kept, although an upload fails: %v", err)
	}
}

// Each commit moves a label from one file to another, so every revision has the same answers.
func TestCallersShareAnswersBesideAWriter(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	keepEveryAnswer(db)
	const files, labelled = 40, 10
	putAll(t, tree, manyFiles(files, func(i int) string { return fmt.Sprintf("labels [%d]", min(i/labelled, 1)) })...)
	var isDone atomic.Bool
	var callers sync.WaitGroup
	for range 3 {
		callers.Go(func() {
			for !isDone.Load() {
				count, errCount := tree.Count("/files", stardust.Filter{"labels": 0}, nil)
				facets, errFacets := tree.Facets("labels", "/files", nil, nil)
				matches, err := findAll(tree, "/files", stardust.Filter{"labels": 0}, nil)
				if got := fmt.Sprint(count, facets, len(matches), errCount, errFacets, err); got != "10 [{1 30} {0 10}] 10 <nil> <nil> <nil>" {
					t.Errorf("a caller got %s", got)
					return
				}
			}
		})
	}
	for i := range 60 {
		putAll(t, tree, fmt.Sprintf("/files/%05d", i%files), "labels [1]", fmt.Sprintf("/files/%05d", (i+labelled)%files), "labels [0]")
		if i%10 == 0 {
			ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
		}
	}
	isDone.Store(true)
	callers.Wait()
}

package programs

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// A page of an application has a total, facets and the newest files.
func TestAPageReadsFewRowsOfManyFiles(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		const files = 4000
		tree, view, options := db.Tree(), stardust.Filter{"labels": stardust.Filter{"$ne": "archived"}, "owner": stardust.Filter{"$exists": true}}, &stardust.FindOptions{OrderBy: "-$modified", Limit: 10}
		putAll(t, tree, manyFiles(files, func(i int) string { return fmt.Sprintf(`owner u%d, labels [inbox kind%d]`, i%7, i%3) })...)
		putAll(t, tree, "/files/00002", "owner u1, labels [inbox new]")
		putAll(t, tree, "/files/00001", "owner u1, labels [archived]")
		access.SQLiteSteps(db)
		count, errCount := tree.Count("/", view, options)
		labels, errLabels := tree.Facets("labels", "/", view, options)
		page, err := findAll(tree, "/", view, options)
		ok(t, errCount, errLabels, err)
		if count != files-1 || labels[0] != (stardust.Facet{Value: "inbox", Count: files - 1}) || len(page) != 10 || page[0].Path != "/files/00002" {
			t.Fatalf("%d files with %v, and the page %v", count, labels, page)
		}
		if steps := access.SQLiteSteps(db); steps > 2*files { // a scan takes over ten steps for each file
			t.Errorf("the page takes %d steps of SQLite", steps)
		}
	})
}

// Each commit moves a label from one file to another, so every revision has the same answers.
func TestQueriesBesideAWriterSeeOneRevision(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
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

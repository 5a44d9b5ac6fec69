package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// A small call must cost what it returns, however old the database is. The test makes the calls of growth_calls_test.go in
// a database that is small in every dimension, and in one for each dimension that is large in that one alone. It counts
// the pages that SQLite asks for, whether its cache has them or not, so a loop over a cached table counts too.

// dimension is a way in which a database grows.
type dimension struct {
	name         string
	small, large int
	grow         func(w *world, n int)
}

// long pads names and values, so that a few hundred rows fill many pages.
var long = strings.Repeat("x", 200)

// dimensions grow in this order, so that the forget thins out none of the others.
var dimensions = []dimension{
	{"forgotten", 5, 500, func(w *world, n int) { // ranges
		for i := range n {
			w.write(w.Context(), "/other/thinned", -i)
			w.write(w.Context(), "/other/thinned", i+1)
			then, err := w.db.Snapshot()
			w.must(err)
			unpin, err := then.Pin(w.Context())
			w.must(err)
			defer unpin()
		}
		w.pass(time.Hour)
		_, err := w.db.Forget(w.Context(), &stardust.ForgetOptions{KeepLast: 1})
		w.must(err)
	}},
	{"files", 200, 20_000, func(w *world, n int) { // unrelated, in a few large commits
		w.inBatches(n, func(b *stardust.Batch, i int) error {
			return b.WriteFile(fmt.Sprintf("/other/files/%d/%d", i/100, i), fmt.Append(nil, i), &stardust.PutOptions{Parents: true})
		})
	}},
	{"wide", 20, 1000, func(w *world, n int) { // files beside FILE
		w.inBatches(n, func(b *stardust.Batch, i int) error { return b.WriteFile(fmt.Sprint("/work/box/n", long, i), nil, nil) })
	}},
	{"removed", 20, 1000, func(w *world, n int) { // files that were beside FILE
		w.inBatches(n, func(b *stardust.Batch, i int) error { return b.WriteFile(fmt.Sprint("/work/box/r", long, i), nil, nil) })
		w.inBatches(n, func(b *stardust.Batch, i int) error { return b.Delete(fmt.Sprint("/work/box/r", long, i), nil) })
	}},
	{"revisions", 20, 1000, func(w *world, n int) { // of an unrelated file
		for i := range n {
			w.write(stardust.WithAuthor(w.Context(), strings.Repeat(long, 5)), "/other/"+long, i)
		}
	}},
	{"versions", 20, 1000, func(w *world, n int) { // of FILE
		for i := range n {
			w.write(w.Context(), "/work/box/f", i)
		}
	}},
	{"runs", 20, 500, func(w *world, n int) { w.makeRuns(n, func(int) string { return "/work/backup" }) }},
	{"dated", 5, 500, func(w *world, n int) { w.makeRuns(n, func(i int) string { return fmt.Sprint("/other/days/", i) }) }},
	{"mounted", 20, 1000, func(w *world, n int) {
		for i := range n {
			w.write(commit.WithBurst(w.Context(), tree.Burst{ID: fmt.Sprint(long, long, long, i/2)}), "/other/mounted", i)
		}
	}},
	{"tags", 5, 800, func(w *world, n int) {
		for i := range n {
			w.must(w.db.SetTag(w.Context(), fmt.Sprint(long, i), w.latest()))
		}
	}},
	{"branches", 5, 150, func(w *world, n int) { // of an unrelated directory
		w.write(w.Context(), "/other/source/x", 0)
		for i := range n {
			_, err := history.Branch(w.Context(), w.db, "/other/source", fmt.Sprint("/other/branches/", i), fmt.Sprint("b", long, i))
			w.must(err)
		}
	}},
}

func TestASmallCallReadsNoMorePagesInAnOldDatabase(t *testing.T) {
	need.NoRace(t)
	pages := countPages(t)
	usual := measureCalls(t, "", pages)
	for _, d := range dimensions {
		t.Run(d.name, func(t *testing.T) {
			for i, large := range measureCalls(t, d.name, pages) {
				c := smallCalls[i]
				most := 3 * max(usual[i], fewPages)
				if slices.Contains(strings.Fields(c.growsWith), d.name) {
					most *= int64(d.large / d.small)
				}
				if large >= most {
					t.Errorf("%s: %d pages, and %d in the small database", c.line, large, usual[i])
				}
			}
		})
	}
}

// fewPages is the least that a call in the small database counts as. A table that gets another level may triple fewer pages.
const fewPages = 15

func TestEveryCommandAndRouteIsMeasuredOrAJob(t *testing.T) {
	isListed := func(pattern string) bool {
		matches := regexp.MustCompile("^" + pattern + `($|[ ?])`).MatchString
		isMeasured := slices.ContainsFunc(smallCalls, func(c smallCall) bool { return matches(c.line) })
		return isMeasured || slices.ContainsFunc(slices.Concat(jobsOnTheWholeDatabase, callsWithoutTables), matches)
	}
	w := newWorld(t, "routes")
	for _, command := range newRootCommand(w.env()).Commands() {
		if !isListed(command.Name()) {
			t.Errorf("add the command %s to growth_calls_test.go", command.Name())
		}
	}
	var description struct{ Paths map[string]map[string]any }
	w.must(json.Unmarshal([]byte(w.web(w.accounts[0], http.MethodGet, "/v1/openapi.json", "").body), &description))
	if len(description.Paths) == 0 {
		t.Fatal("the server describes no route")
	}
	for route, methods := range description.Paths {
		for method := range methods {
			if !isListed(strings.ToUpper(method) + " " + regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route, `[^ ?]*`)) {
				t.Errorf("add the route %s %s to growth_calls_test.go", strings.ToUpper(method), route)
			}
		}
	}
}

// countPages returns the number of pages that the connections which are opened during the test have asked for.
func countPages(t *testing.T) *atomic.Int64 {
	pages := new(atomic.Int64)
	sqlite3.AutoExtension(func(c *sqlite3.Conn) error {
		if t.Context().Err() != nil {
			return nil
		}
		return c.Trace(sqlite3.TRACE_PROFILE, func(sqlite3.TraceEvent, any, any) error {
			hits, _, _ := c.Status(sqlite3.DBSTATUS_CACHE_HIT, true)
			misses, _, _ := c.Status(sqlite3.DBSTATUS_CACHE_MISS, true)
			pages.Add(hits + misses)
			return nil
		})
	})
	return pages
}

// measureCalls returns the pages of each of the smallCalls, in a database that is large in one dimension or in none.
func measureCalls(t *testing.T, large string, pages *atomic.Int64) (counts []int64) {
	w := newWorld(t, "growth")
	names := w.age(large)
	w.stop()
	w.start()
	w.write(w.Context(), "/other/first", "makes the server find the free space of a small file")
	w.write(w.Context(), "/work/docs/b", "newest")
	for _, c := range smallCalls {
		line := regexp.MustCompile(`\b[A-Z]{2,}\b`).ReplaceAllStringFunc(c.line, func(word string) string {
			if names[word] == nil {
				return word
			}
			return names[word]()
		})
		before := pages.Load()
		w.call(line)
		counts = append(counts, pages.Load()-before)
		w.pass(time.Second)
	}
	return counts
}

// age makes a few old commits, grows every dimension, and makes a few new commits. It returns what the words in capitals
// stand for in a call.
func (w *world) age(large string) map[string]func() string {
	fixed := func(value any) func() string { return func() string { return fmt.Sprint(value) } }
	source := w.local(map[string]string{"a": "a", "b": "b"})
	for name := range strings.FieldsSeq("docs/a docs/b docs/gone site/s box/a box/f box/gone") {
		w.write(w.Context(), "/work/"+name, name)
		w.succeeds("patch", w.file, "/work/"+name, `{"owner":"ada"}`)
	}
	w.succeeds("import", w.file, source, "/work/backup", "--delete")
	w.succeeds("branch", w.file, "/work/site", "/work/try")
	w.write(w.Context(), "/work/docs/a", "first")
	w.succeeds("tag", w.file, "older")
	w.write(w.Context(), "/work/docs/a", "old")
	old := w.latest()
	w.succeeds("tag", w.file, "old")
	w.succeeds("rm", w.file, "/work/docs/gone", "/work/box/gone")
	for _, d := range dimensions {
		if d.name == large {
			d.grow(w, d.large)
		} else {
			d.grow(w, d.small)
		}
	}
	w.pass(time.Hour)
	w.write(w.Context(), "/work/try/s", "edit")
	w.write(w.Context(), "/work/box/f", "before")
	recent, when := w.latest(), w.now().Format(time.RFC3339)
	w.pass(time.Hour)
	w.write(w.Context(), "/work/box/f", "content")
	record := func(path string) stardust.Record {
		r, err := nodes.Resolve(w.db.Tree(), path)
		w.must(err)
		return r
	}
	box, file := record("/work/box").Entity, record("/work/box/f").Entity
	return map[string]func() string{
		"DB": fixed(w.file), "SOURCE": fixed(source), "OLD": fixed(old), "NEW": fixed(recent), "TIME": fixed(when),
		"DIGEST": fixed(fmt.Sprintf("%x", sha256.Sum256([]byte("content")))), "BOX": fixed(box), "ENTITY": fixed(file),
		"LOCAL":  func() string { return filepath.Join(w.local(nil), "new") },
		"LATEST": func() string { return fmt.Sprint(w.latest()) },
		"MADE": func() string { // the node that the calls of /v1/objects make
			made := record("/work/box/object")
			return fmt.Sprintf(`"entity":%d,"expectedRevision":%d`, made.Entity, made.Revision)
		},
	}
}

func (w *world) write(ctx context.Context, path string, content any) {
	_, err := w.db.Tree().WithContext(ctx).WriteFile(path, fmt.Append(nil, content), &stardust.PutOptions{Parents: true})
	w.must(err)
}

func (w *world) inBatches(n int, edit func(b *stardust.Batch, i int) error) {
	const perBatch = 2000
	for first := 0; first < n; first += perBatch {
		_, err := w.db.Tree().Atomically(func(b *stardust.Batch) (err error) {
			for i := first; i < min(n, first+perBatch) && err == nil; i++ {
				err = edit(b, i)
			}
			return err
		})
		w.must(err)
	}
}

// makeRuns makes runs that each change a file in their destination.
func (w *world) makeRuns(n int, destination func(i int) string) {
	for i := range n {
		options := &core.RunOptions{Command: "import", Sources: []string{long + long}, Destinations: []string{destination(i)}}
		w.must((*core.DB)(w.db).Run(w.Context(), options, func(ctx context.Context) error {
			w.write(ctx, destination(i)+"/a", i)
			return nil
		}))
	}
}

// call makes one of the smallCalls, which must succeed.
func (w *world) call(line string) {
	words := strings.SplitN(line+"  ", " ", 3)
	var a answer
	switch method, path, body := words[0], words[1], strings.TrimSpace(words[2]); {
	case libraryCalls[line] != nil:
		w.must(libraryCalls[line](w))
		return
	case method == "S3":
		path, body, _ := strings.Cut(body, " ")
		a = w.s3(w.accounts[0], words[1], path, body)
	case method == "PROPFIND":
		a = w.web(w.accounts[0], method, path, "", "Depth", body)
	case strings.HasPrefix(body, "only="):
		a = w.web(w.accounts[0], method, path, body, "Content-Type", "application/x-www-form-urlencoded")
	case method == strings.ToUpper(method):
		a = w.web(w.accounts[0], method, path, body, "Content-Type", "application/json")
	default:
		w.succeeds(strings.Fields(line)...)
		return
	}
	if !a.ok() && (a.status != http.StatusNotFound || !strings.HasPrefix(line, "S3 HEAD")) {
		w.failf("%s: status %d, %s", line, a.status, a.body)
	}
}

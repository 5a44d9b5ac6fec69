// Command asker is Stardust's side of the benchmark of queries. It opens the database that its argument names, reads
// jobs as JSON, and answers each with its CPU time and its number of results.
//
// It must also compile with the last release.
package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"syscall"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/access"
)

// job is a list of queries, or of writes. The benchmark's queries.go describes the fields.
type job struct {
	Queries []query
	Writes  []struct {
		Path, Attributes string
		Size             int
	}
	InBatch, Patches, IsFirst bool
}

type query struct {
	Path          string
	Filter, After stardust.Filter
	Options       stardust.FindOptions
	At            int64
	Counts        bool
	Facets        string
}

func main() {
	db, _, err := stardust.OpenTree(os.Args[1], nil)
	check(err)
	if len(os.Args) > 2 {
		check(pprof.StartCPUProfile(must(os.Create(os.Args[2]))))
		defer pprof.StopCPUProfile()
	}
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var j job
		check(in.Decode(&j))
		for i := range j.Queries {
			j.Queries[i].findCursor(db.Tree())
		}
		if j.IsFirst {
			access.Engine(db).Catalog.DropCache()
		}
		runtime.GC()
		began, results := cpuTime(), int64(0)
		for i := range j.Queries {
			results += j.Queries[i].ask(db)
		}
		j.write(db.Tree())
		fmt.Println(cpuTime()-began, results, must(db.Snapshot()).Revision())
	}
	check(db.Close())
}

func (q *query) findCursor(tree stardust.Tree) {
	if q.After == nil {
		return
	}
	for match, err := range tree.Find(q.Path, q.After, &stardust.FindOptions{OrderBy: q.Options.OrderBy}) {
		q.Options.After = must(match, err).Cursor()
	}
}

func (q *query) ask(db *stardust.DB) (results int64) {
	tree := db.Tree()
	if q.At != 0 {
		tree = must(db.AsOf(q.At)).Tree()
	}
	switch {
	case q.Counts:
		return must(tree.Count(q.Path, q.Filter, &q.Options))
	case q.Facets != "":
		for _, facet := range must(tree.Facets(q.Facets, q.Path, q.Filter, &q.Options)) {
			results += facet.Count
		}
		return results
	}
	for _, err := range tree.Find(q.Path, q.Filter, &q.Options) {
		check(err)
		results++
	}
	return results
}

func (j *job) write(tree stardust.Tree) {
	var batch *stardust.Batch
	if j.InBatch {
		batch = tree.NewBatch(nil)
	}
	for _, w := range j.Writes {
		content, options := make([]byte, w.Size), &stardust.PutOptions{Parents: true}
		must(rand.Read(content))
		if w.Attributes != "" {
			options.Attributes = must(stardust.Parse([]byte(w.Attributes), stardust.JSON))
		}
		switch {
		case j.Patches:
			must(tree.Patch(w.Path, options.Attributes, nil))
		case j.InBatch:
			check(batch.WriteFile(w.Path, content, options))
		default:
			must(tree.WriteFile(w.Path, content, options))
		}
	}
	if j.InBatch {
		must(batch.Commit())
	}
}

// cpuTime returns the microseconds that this process has used.
func cpuTime() int64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

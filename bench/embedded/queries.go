package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

const (
	matchesPerOwner = 40
	filesPerFolder  = 200
	newestCount     = 50
	// queriesPerRound is how many different owners one round of an indexed query asks for.
	queriesPerRound = 50
)

// corpus is the same documents in Stardust and in SQLite, which has an index for each queried scalar.
type corpus struct {
	db     *stardust.DB
	past   stardust.Tree // before a tenth of the documents got another status
	sqlite *connection
	files  int
	asked  int // how many owners have been asked for
}

func (c *corpus) owners() int { return c.files / matchesPerOwner }

func (c *corpus) document(i int) (path string, attributes []byte) {
	const prime = 7919 // spreads the times over the files
	owner := i % c.owners()
	const format = `{"owner":"user%d","created":%d,"status":"new%d","labels":["paid","label%d"],"scan":{"id":%d}}`
	return fmt.Sprintf("/docs/%d/%d.pdf", i/filesPerFolder, i), fmt.Appendf(nil, format, owner, i*prime%c.files, owner, owner, owner)
}

func newCorpus(dir string, files int) *corpus {
	db, tree, err := stardust.OpenTree(filepath.Join(dir, "stardust"), nil)
	check(err)
	c := &corpus{db: db, sqlite: connect(dir), files: files}
	c.sqlite.exec(`CREATE TABLE file(path TEXT PRIMARY KEY, attributes TEXT, content BLOB)`)
	c.sqlite.exec(`CREATE INDEX owner ON file(attributes ->> 'owner')`)
	c.sqlite.exec(`CREATE INDEX created ON file(attributes ->> 'created')`)
	c.inBatches(1, func(b *stardust.Batch, path string, attributes []byte) {
		check(b.WriteFile(path, []byte(path), &stardust.PutOptions{Parents: true, Attributes: must(stardust.Parse(attributes, stardust.JSON))}))
		c.sqlite.exec(`INSERT INTO file VALUES(?, ?, ?)`, path, string(attributes), []byte(path))
	})
	c.past, _, err = tree.Pin()
	check(err)
	archived := must(stardust.Parse([]byte(`{"status": "archived"}`), stardust.JSON))
	c.inBatches(10, func(b *stardust.Batch, path string, _ []byte) { check(b.Patch(path, archived, 0)) })
	check(c.sqlite.close()) // so that both stores read their pages from the kernel's cache at first
	c.sqlite = connect(dir)
	return c
}

// inBatches calls edit for every step-th document, within transactions of both stores.
func (c *corpus) inBatches(step int, edit func(b *stardust.Batch, path string, attributes []byte)) {
	const perBatch = 2000
	for first := 0; first < c.files; first += perBatch {
		c.sqlite.exec(`BEGIN`)
		must(c.db.Tree().Transact(func(b *stardust.Batch) error {
			for i := first; i < min(first+perBatch, c.files); i += step {
				path, attributes := c.document(i)
				edit(b, path, attributes)
			}
			return nil
		}))
		c.sqlite.exec(`COMMIT`)
	}
}

// query is one row of the table. Both sides return the paths and the attributes of the matches, in the same order.
type query struct {
	name     string
	goal     float64 // of SQLite's time
	perRound int
	isRepeat bool // each round asks for the same owners, after two that do not count
	matches  int
	filter   func(owner int) stardust.Filter
	options  *stardust.FindOptions
	isPast   bool
	sql      string // its argument is the owner's number
}

func queries() []query {
	const from, byPath = `SELECT path, attributes FROM file WHERE `, ` ORDER BY path`
	equal := func(name, prefix string) func(int) stardust.Filter {
		return func(owner int) stardust.Filter { return stardust.Filter{name: fmt.Sprint(prefix, owner)} }
	}
	owner := query{goal: 3, perRound: queriesPerRound, matches: matchesPerOwner, filter: equal("owner", "user")}
	owner.sql = from + `attributes ->> 'owner' = 'user' || ?` + byPath
	first, again := owner, owner
	first.name, again.name, again.isRepeat = "40 matches, the first time", "40 matches again", true
	return []query{first, again, {
		name: "the newest 50", goal: 3, perRound: queriesPerRound, isRepeat: true, matches: newestCount,
		filter: func(int) stardust.Filter { return nil }, options: &stardust.FindOptions{OrderBy: "-created", Limit: newestCount},
		sql: from + `? >= 0 ORDER BY attributes ->> 'created' DESC LIMIT 50`,
	}, {
		name: "an array's element", goal: 1, perRound: 1, matches: matchesPerOwner, filter: equal("labels", "label"),
		sql: from + `EXISTS (SELECT 1 FROM json_each(attributes, '$.labels') WHERE value = 'label' || ?)` + byPath,
	}, {
		name: "a nested member", goal: 1, perRound: 1, matches: matchesPerOwner,
		filter: func(owner int) stardust.Filter { return stardust.Filter{"scan": stardust.Filter{"id": owner}} },
		sql:    from + `attributes ->> '$.scan.id' = ?` + byPath,
	}, {
		name: "the past, beside SQLite's scan", goal: 1, perRound: 1, matches: matchesPerOwner, filter: equal("status", "new"), isPast: true,
		sql: from + `attributes ->> 'status' = 'new' || ?` + byPath,
	}}
}

// measure returns the median times of one query, in microseconds.
func (c *corpus) measure(q *query, rounds int) (ours, theirs float64) {
	tree := c.db.Tree()
	if q.isPast {
		tree = c.past
	}
	sides := [2]func(owner int) int{
		func(owner int) (matches int) {
			for _, err := range tree.Find("/docs", q.filter(owner), q.options) {
				check(err)
				matches++
			}
			return matches
		},
		func(owner int) int { return c.sqlite.count(q.sql, int64(owner)) },
	}
	warmUps := 0
	if q.isRepeat {
		warmUps = 2
	}
	var times [2][]float64
	for range warmUps + rounds {
		for side, ask := range sides {
			runtime.GC()
			began := time.Now()
			for i := range q.perRound {
				const prime = 131 // neighbouring owners would have their files on the same pages
				matches := ask((c.asked + i) * prime % c.owners())
				if matches != q.matches {
					panic(fmt.Sprintf("%s: %d matches", q.name, matches))
				}
			}
			times[side] = append(times[side], float64(time.Since(began))/float64(time.Microsecond)/float64(q.perRound))
		}
		if !q.isRepeat {
			c.asked += q.perRound
		}
	}
	median := func(all []float64) float64 { return slices.Sorted(slices.Values(all[warmUps:]))[rounds/2] }
	return median(times[0]), median(times[1])
}

// compareQueries prints the queries whose names match, among so many files and among a tenth of them.
func compareQueries(dir string, files, rounds int, only string) {
	dir = must(os.MkdirTemp(dir, "stardust-queries-"))
	defer os.RemoveAll(dir)
	large, small := newCorpus(must(os.MkdirTemp(dir, "")), files), newCorpus(must(os.MkdirTemp(dir, "")), files/10)
	fmt.Printf("| µs among %s files | Stardust | SQLite | Stardust among a tenth |\n| --- | --- | --- | --- |\n", figure(float64(files)))
	var goals strings.Builder
	for _, q := range queries() {
		if !must(regexp.MatchString(only, q.name)) {
			continue
		}
		ours, theirs := large.measure(&q, rounds)
		fewer, _ := small.measure(&q, rounds)
		fmt.Printf("| %s | %s | %s | %s |\n", q.name, figure(ours), figure(theirs), figure(fewer))
		medians := map[string]float64{"Stardust": ours, "SQLite": theirs, "a tenth": fewer}
		goals.WriteString(verdict(q.name, medians, "Stardust", "SQLite", q.goal))
		if q.perRound > 1 {
			goals.WriteString(verdict(q.name, medians, "Stardust", "a tenth", 1.5))
		}
	}
	fmt.Printf("\n%s", &goals)
	for _, c := range []*corpus{large, small} {
		check(c.db.Close())
		check(c.sqlite.close())
	}
}

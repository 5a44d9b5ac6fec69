package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

const (
	rareMatches    = 40 // how many documents share an owner, a label, a tag or a part of their name
	filesPerFolder = 200
	filesPerBatch  = 1000
	largeSize      = 5000 // bytes; rareMatches documents are at least this large
)

// job is what the program in the directory asker does, and measures.
type job struct {
	Queries []query
	Writes  []document
	InBatch bool // one commit makes all writes
	Patches bool // the writes change only attributes
	IsFirst bool // the caches are emptied beforehand
	isOne   bool // the queries count as one
}

type query struct {
	Path    string
	Filter  stardust.Filter
	Options stardust.FindOptions
	After   stardust.Filter // finds the match after which the query continues
	At      int64
	Counts  bool
	Facets  string // the attribute whose values are counted
	sql     string // the same query for SQLite; see statement
}

// statement returns the query in SQL. That of a count or of facets gives one number: the sum of the counts.
func (q *query) statement() string {
	switch {
	case q.Counts:
		return `SELECT count(*) FROM ` + q.sql
	case q.Facets != "":
		return fmt.Sprintf(`SELECT sum(n) FROM (SELECT count(*) AS n FROM %s GROUP BY label ORDER BY n DESC, label LIMIT %d)`, q.sql, q.Options.Limit)
	}
	return `SELECT path, attributes FROM file ` + q.sql
}

type document struct {
	Path, Attributes string
	Size             int
}

// asker is a process with a database of one release.
type asker struct {
	name    string
	file    string
	process *exec.Cmd
	jobs    io.WriteCloser
	answers io.Reader
}

// startAsker builds the program with the source of a release, and starts it. profile may be empty.
func startAsker(name, source, dir, profile string) *asker {
	program := filepath.Join(dir, name)
	// The program imports an internal package, so an overlay shows it within the release's source.
	within, overlay := must(filepath.Abs(filepath.Join(source, "asker/main.go"))), program+".json"
	replacement := map[string]any{"Replace": map[string]string{within: must(filepath.Abs("asker/main.go"))}}
	check(os.WriteFile(overlay, must(json.Marshal(replacement)), 0o600))
	build := exec.Command("go", "build", "-C", source, "-overlay", overlay, "-o", program, within)
	build.Stderr = os.Stderr
	check(build.Run())
	a := &asker{name: name, file: program + ".stardust"}
	a.process = exec.Command(program, a.file)
	if profile != "" {
		a.process.Args = append(a.process.Args, profile)
	}
	a.jobs, a.answers, a.process.Stderr = must(a.process.StdinPipe()), must(a.process.StdoutPipe()), os.Stderr
	check(a.process.Start())
	return a
}

func (a *asker) run(j job) (microseconds float64, results, revision int64) {
	check(json.NewEncoder(a.jobs).Encode(j))
	must(fmt.Fscanln(a.answers, &microseconds, &results, &revision))
	return microseconds, results, revision
}

// corpus is the same documents in each release, and in SQLite. SQLite has a column with an index for each scalar, a
// table of labels, one of tags, and statistics.
type corpus struct {
	askers  []*asker
	sqlite  *connection
	files   int
	filled  int64 // the revision after which rareMatches documents were written again
	commits int64 // stands for the time of the last commit in SQLite
}

// document returns a file with seven attributes, which have five elements. A status and a region each have a tenth of
// the files, and four files have the same digit in both.
func (c *corpus) document(i int) document {
	rare, status, region := i*7919%c.files/rareMatches, i%10, (i+1+i/10%9)%10
	if i%(c.files/4) < 10 {
		region = status
	}
	d := document{Path: fmt.Sprintf("/docs/%03d/doc-%d-c%dx.pdf", i/filesPerFolder, i, rare), Size: 20 + i*31%97}
	if rare == 1 {
		d.Size += largeSize
	}
	d.Attributes = fmt.Sprintf(`{"owner":"user%d","team":%d,"status":%d,"region":%d,"created":%d,"labels":["inbox","kind%d","label%d"],`+
		`"stardust/tags":{"env":"prod","project":"p%[7]d"}}`, i%(c.files/rareMatches), i/7%20, status, region, i*104729%c.files, i%11, rare)
	return d
}

func (c *corpus) documents(from, count, step int) (all []document) {
	for i := range count {
		all = append(all, c.document(from+i*step))
	}
	return all
}

func (c *corpus) fill() {
	c.sqlite.exec(`CREATE TABLE file(id INTEGER PRIMARY KEY, path UNIQUE, size, revision, modified, attributes, owner, team, status, region, created)`)
	c.sqlite.exec(`CREATE TABLE label(label, id INTEGER, PRIMARY KEY(label, id)) WITHOUT ROWID`)
	c.sqlite.exec(`CREATE TABLE tag(tag, id INTEGER, PRIMARY KEY(tag, id)) WITHOUT ROWID`)
	c.sqlite.exec(`BEGIN`)
	for from := 0; from < c.files; from += filesPerBatch {
		batch := job{Writes: c.documents(from, filesPerBatch, 1), InBatch: true}
		for _, a := range c.askers {
			_, _, c.filled = a.run(batch)
		}
		c.commits++
		for _, d := range batch.Writes {
			c.sqlite.exec(`INSERT INTO file VALUES(NULL, ?1, ?2, 0, ?3, ?4, ?4 ->> 'owner', ?4 ->> 'team', ?4 ->> 'status', ?4 ->> 'region', ?4 ->> 'created')`,
				d.Path, int64(d.Size), c.commits, d.Attributes)
		}
	}
	c.rewrite(c.documents(3, rareMatches, c.files/rareMatches))
	c.sqlite.exec(`INSERT INTO label SELECT atom, file.id FROM file, json_each(attributes, '$.labels')`)
	c.sqlite.exec(`INSERT INTO tag SELECT atom, file.id FROM file, json_each(attributes, '$."stardust/tags"')`)
	for _, column := range []string{"size", "revision", "modified", "owner", "team", "status", "region", "created"} {
		c.sqlite.exec(fmt.Sprintf(`CREATE INDEX %s ON file(%[1]s)`, column))
	}
	c.sqlite.exec(`ANALYZE`)
	c.sqlite.exec(`COMMIT`)
}

// rewrite gives documents new content, each in a commit of its own.
func (c *corpus) rewrite(documents []document) {
	for _, d := range documents {
		for _, a := range c.askers {
			a.run(job{Writes: []document{d}})
		}
		c.commits++
		c.sqlite.exec(`UPDATE file SET revision = 1, modified = ? WHERE path = ?`, c.commits, d.Path)
	}
}

// queryRow is one row of the table. All sides return the paths and the attributes of the matches, in the same order.
type queryRow struct {
	name string
	goal float64 // of the earlier release's time
	job  func(round int) job
}

// noSlower is the goal of a row that need only keep its speed.
const noSlower = 1.05

// first makes a row's job begin with empty caches.
func first(jobOf func(int) job) func(int) job {
	return func(round int) job {
		j := jobOf(round)
		j.IsFirst = true
		return j
	}
}

func (c *corpus) queryRows() []queryRow {
	type f = stardust.Filter
	type o = stardust.FindOptions
	const byPath, newest = ` ORDER BY +path`, ` ORDER BY created DESC LIMIT 50`
	asked := 0
	// ask makes a job of some queries. Each gets a number k that no recent one had, so that no cache has its answer.
	ask := func(count int, of func(k int) query) func(int) job {
		return func(int) (j job) {
			for range count {
				asked++
				q := of(asked * 131 % (c.files / rareMatches))
				q.Path = cmp.Or(q.Path, "/docs")
				j.Queries = append(j.Queries, q)
			}
			return j
		}
	}
	same := func(count int, q query) func(int) job { return ask(count, func(int) query { return q }) }
	owner := func(k int) query {
		return query{Filter: f{"owner": fmt.Sprint("user", k)}, sql: fmt.Sprintf(`WHERE owner = 'user%d'`+byPath, k)}
	}
	label := func(k int) query {
		return query{Filter: f{"labels": fmt.Sprint("label", k)}, sql: fmt.Sprintf(`JOIN label USING(id) WHERE label = 'label%d'`+byPath, k)}
	}
	return []queryRow{
		{"files of one owner", noSlower, ask(10, owner)},
		{"the same owner again", noSlower, same(50, owner(7))},
		{"the 50 newest files", noSlower, same(50, query{Options: o{OrderBy: "-created", Limit: 50}, sql: newest})},
		{"the 50 newest files of one team", noSlower, first(ask(1, func(k int) query {
			return query{Filter: f{"team": k % 20}, Options: o{OrderBy: "-created", Limit: 50}, sql: fmt.Sprint(`WHERE +team = `, k%20, newest)}
		}))},
		{"files with a given status in one folder", noSlower, ask(10, func(k int) query {
			folder := fmt.Sprintf("/docs/%03d", k%(c.files/filesPerFolder))
			return query{Path: folder, Filter: f{"status": 3}, sql: fmt.Sprintf(`WHERE path > '%s/' AND path < '%[1]s0' AND +status = 3 ORDER BY path`, folder)}
		})},
		{"files with a rare label", noSlower, ask(2, label)},
		{"the same, at an old revision", noSlower, ask(2, func(k int) query { return query{Filter: label(k).Filter, At: c.filled, sql: label(k).sql} })},
		{"files with a given S3 tag", noSlower, ask(2, func(k int) query {
			return query{Filter: f{"stardust/tags": f{"project": fmt.Sprint("p", k)}}, sql: fmt.Sprintf(`JOIN tag USING(id) WHERE tag = 'p%d'`+byPath, k)}
		})},
		{"files that match two common values", noSlower, first(ask(1, func(k int) query {
			return query{Filter: f{"status": k % 10, "region": k % 10}, sql: fmt.Sprintf(`WHERE status = %d AND region = %[1]d`+byPath, k%10)}
		}))},
		{"files changed since a revision", noSlower, first(same(1, query{Options: o{Since: c.filled}, sql: `WHERE revision > 0` + byPath}))},
		{"files above a given size", noSlower, first(same(1, query{Options: o{MinSize: new(int64(largeSize))}, sql: fmt.Sprint(`WHERE size >= `, largeSize, byPath)}))},
		{"files whose name matches a pattern", noSlower, first(ask(1, func(k int) query {
			return query{Options: o{Name: fmt.Sprintf("*-c%dx.pdf", k)}, sql: fmt.Sprintf(`WHERE path GLOB '*-c%dx.pdf' ORDER BY path`, k)}
		}))},
		{"the 20 largest files", noSlower, first(same(1, query{Options: o{OrderBy: "-$size", Limit: 20}, sql: `ORDER BY size DESC LIMIT 20`}))},
		{"the last page of a sorted result", noSlower, same(1, query{
			Filter: f{"created": f{"$gte": 0}}, After: f{"created": 20}, Options: o{OrderBy: "-created", Limit: 50}, sql: `WHERE created < 20` + newest,
		})},
	}
}

// pageRows returns the counts and the facets of an application's page. Each is measured the first time, and again after
// two writes.
func (c *corpus) pageRows() (rows []queryRow) {
	type f = stardust.Filter
	type o = stardust.FindOptions
	// This is the view of examples/library.
	view := f{"$and": []f{{"owner": f{"$exists": true}}, {"labels": f{"$ne": "archived"}}}}
	const inView = ` WHERE owner IS NOT NULL AND id NOT IN (SELECT id FROM label WHERE label = 'archived')`
	for _, row := range []struct {
		name    string
		goal    float64
		queries []query
	}{
		{"count the 5 % of files in one team", 0.3, []query{{Path: "/docs", Filter: f{"team": 3}, Counts: true, sql: `file WHERE team = 3`}}},
		{"count the files with a common label", 0.2, []query{{Path: "/docs", Filter: f{"labels": "inbox"}, Counts: true, sql: `label WHERE label = 'inbox'`}}},
		{"count the files for each label", 0.2, []query{{Path: "/docs", Facets: "labels", Options: o{Limit: 10}, sql: `label`}}},
		{"a search page with facets", 0.5, []query{
			{Path: "/", Filter: view, Counts: true, sql: `file` + inView},
			{Path: "/", Filter: view, Facets: "labels", Options: o{Limit: 10}, sql: `label JOIN file USING(id)` + inView},
			{Path: "/", Filter: view, Options: o{OrderBy: "-$modified", Limit: 50}, sql: inView + ` ORDER BY modified DESC LIMIT 50`},
		}},
	} {
		ask := func(int) job { return job{Queries: row.queries, isOne: true} }
		askAfterWrites := func(round int) job {
			c.rewrite(c.documents(int(c.commits)*131%(c.files/2), 2, c.files/2))
			return ask(round)
		}
		rows = append(rows, queryRow{row.name + ", the first time", row.goal, first(ask)}, queryRow{row.name + ", after two writes", 0, askAfterWrites})
	}
	return rows
}

func (c *corpus) writeRows() []queryRow {
	written := c.files
	put := func(count int, withAttributes bool) func(int) job {
		return func(int) job {
			j := job{Writes: c.documents(written, count, 1), InBatch: count == filesPerBatch}
			written += count
			for i := range j.Writes {
				j.Writes[i].Size = 1000
				if !withAttributes {
					j.Writes[i].Attributes = ""
				}
			}
			return j
		}
	}
	relabel := func(round int) job {
		j := job{Writes: c.documents(round, 100, c.files/101), Patches: true}
		for i := range j.Writes {
			j.Writes[i].Attributes = strings.Replace(j.Writes[i].Attributes, "inbox", "done", 1)
		}
		return j
	}
	return []queryRow{
		{"write: a put without attributes", noSlower, put(300, false)},
		{"write: a put with five elements", noSlower, put(300, true)},
		{"write: one label changed", noSlower, relabel},
		{"write: a file of a batch", noSlower, put(filesPerBatch, false)},
		{"write: a file of a batch, with five elements", noSlower, put(filesPerBatch, true)},
	}
}

// askSQLite is [asker.run] for SQLite. It prepares the statements before it measures.
func (c *corpus) askSQLite(queries []query) (microseconds float64, results int64) {
	for _, q := range queries {
		text := q.statement()
		c.sqlite.statement(text)
		began := cpuTime()
		if q.Counts || q.Facets != "" {
			results += c.sqlite.value(text).(int64)
		} else {
			results += int64(c.sqlite.count(text))
		}
		microseconds += float64(cpuTime()-began) / float64(time.Microsecond)
	}
	return microseconds, results
}

// warmUp asks a row's queries without measuring them. The first rounds fill each side's page cache, and so are slower
// than in a running service. A query that takes long reads so much that few rounds are enough.
func (c *corpus) warmUp(row queryRow) {
	const mostRounds, longest = 30, 3 * time.Second
	began := time.Now()
	for round := 0; round < mostRounds && time.Since(began) < longest; round++ {
		c.measure(row, 1)
	}
}

// measure returns each side's median CPU time for one query or write, in microseconds. The sides take turns.
func (c *corpus) measure(row queryRow, rounds int) map[string]float64 {
	times := make(map[string][]float64)
	for round := range rounds {
		j := row.job(round)
		count := float64(len(j.Queries) + len(j.Writes))
		if j.isOne {
			count = 1
		}
		took, want := c.askSQLite(j.Queries)
		times["SQLite"] = append(times["SQLite"], took/count)
		for i := range c.askers {
			a := c.askers[(i+round)%len(c.askers)]
			took, results, _ := a.run(j)
			if results != want {
				panic(fmt.Sprintf("%s: %s has %d results, and SQLite %d", row.name, a.name, results, want))
			}
			times[a.name] = append(times[a.name], took/count)
		}
	}
	medians := make(map[string]float64)
	for side, all := range times {
		medians[side] = slices.Sorted(slices.Values(all))[rounds/2]
	}
	return medians
}

// compareQueries prints the rows whose names match, among so many files. earlier is a directory with the source of
// the last release, or empty.
func compareQueries(dir string, files, rounds int, only, earlier, profile string) {
	dir = must(filepath.Abs(must(os.MkdirTemp(dir, "stardust-queries-"))))
	defer os.RemoveAll(dir)
	c := &corpus{askers: []*asker{startAsker("Stardust", "../..", dir, profile)}, sqlite: connect(dir), files: max(files/filesPerBatch, 1) * filesPerBatch}
	if earlier != "" {
		c.askers = append(c.askers, startAsker("earlier", earlier, dir, ""))
	}
	c.fill()
	var notes strings.Builder
	for _, a := range c.askers {
		fmt.Fprintf(&notes, "%s: %d bytes for each file\n", a.name, must(os.Stat(a.file)).Size()/int64(c.files))
	}
	fmt.Printf("| µs of CPU among %s files | Stardust | earlier | SQLite |\n| --- | --- | --- | --- |\n", figure(float64(c.files)))
	queries := slices.Concat(c.queryRows(), c.pageRows())
	for n, row := range slices.Concat(queries, c.writeRows()) {
		if !must(regexp.MatchString(only, row.name)) {
			continue
		}
		if n < len(queries) {
			c.warmUp(row)
		}
		medians, cells := c.measure(row, rounds), []string{row.name, "", "", ""}
		for i, side := range []string{"Stardust", "earlier", "SQLite"} {
			if medians[side] > 0 {
				cells[1+i] = figure(medians[side])
			}
		}
		fmt.Printf("| %s |\n", strings.Join(cells, " | "))
		notes.WriteString(verdict(row.name, medians, "Stardust", "earlier", row.goal))
	}
	fmt.Printf("\n%s", &notes)
	for _, a := range c.askers {
		check(cmp.Or(a.jobs.Close(), a.process.Wait()))
	}
	check(c.sqlite.close())
}

package apitest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// This test knows no rule of retention. It plays a seeded history twice, the second time with acts of
// others in between, and each series must keep at least the same runs.
func TestOnlyItsOwnJobShortensASeries(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	for seed := range need.Seeds(t, 40, 2000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			quiet, disturbed := playJobs(t, seed, false), playJobs(t, seed, true)
			compared := 0
			for i, run := range quiet.runs {
				if !disturbed.runs[i].joined || !quiet.has(run) {
					continue
				}
				compared++
				if !disturbed.has(disturbed.runs[i]) {
					t.Fatalf("seed %d: under %s, others have cost %s\n%s", seed, quiet.rules.Rule(), run.content, strings.Join(disturbed.trace, "\n"))
				}
			}
			if compared == 0 {
				t.Error("no run was compared")
			}
		})
	}
}

func TestTheSeriesCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	for name, bug := range map[string]plant.Bug{
		"a series of puts lasts while its path exists": { // the rule of release a38e37b7
			File: "../internal/db/engine/retention.go", Right: "runs, history := runsOf(rows)",
			Wrong: `runs, history := runsOf(rows)
				for _, run := range runs {
					run.Files = slices.DeleteFunc(run.Files, func(p string) bool { _, there, _ := tree.FileAt(v, p); return !there })
				}`,
		},
		"a series ends at one run": {
			File: "../internal/db/engine/retention.go", Right: "info.RanBefore = ranBefore", Wrong: "",
		},
		"puts of different hosts make no series": {
			File: "../internal/db/retain/series.go", Right: "			if j.puts() {", Wrong: "			if false {",
		},
		"a purge takes every former name": {
			File: "../internal/db/tree/purge_annotations.go", Right: "purged && !p.shared[name]", Wrong: "purged",
		},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestOnlyItsOwnJobShortensASeries") })
	}
}

// jobs is a database in which several jobs take turns.
type jobs struct {
	*testing.T
	db    *stardust.DB
	clock atomic.Int64 // seconds since 1970
	rules stardust.ForgetOptions
	runs  []*jobRun
	trace []string
}

type jobRun struct {
	path, content string
	revision      int64
	joined        bool // it is part of a series, as a lone put is not
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func playJobs(t *testing.T, seed uint64, disturbed bool) *jobs {
	random, others := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	j := &jobs{T: t, rules: stardust.ForgetOptions{
		KeepLast: oneOf(random, 1, 1, 2, 3), KeepDaily: oneOf(random, 0, 0, 2, 4), KeepWeekly: oneOf(random, 0, 0, 0, 3),
		KeepWithin: oneOf(random, 0, 0, 0, 40*time.Hour+time.Minute),
	}}
	j.clock.Store(time.Date(2030, 1, 10, 12, 0, 0, 0, time.UTC).Unix())
	options := withObjects()
	options.Now = func() time.Time { return time.Unix(j.clock.Load(), 0) }
	j.db = openInRole(t, filepath.Join(need.FastDir(t), "db"), options)
	if disturbed { // what had the jobs' paths before them
		j.write(nil, "/home/f", "somebody else's")
		j.move("/home", "former")
		j.write(nil, oneOf(others, "/db/dump.sql", "/elsewhere"), "somebody else's")
	}
	for range 16 {
		j.clock.Add(3600 * oneOf[int64](random, 1, 1, 9, 30))
		j.runOne(random)
		for disturbed && others.IntN(2) == 0 {
			j.disturb(others)
		}
	}
	j.must(j.db.Forget(t.Context(), &j.rules))
	return j
}

func (j *jobs) must(_ any, err error) {
	j.Helper()
	if err != nil {
		j.Fatalf("%v\n%s", err, strings.Join(j.trace, "\n"))
	}
}

// try is must for an act whose file may be gone.
func (j *jobs) try(_ any, err error) {
	j.Helper()
	if !errors.Is(err, stardust.StatusNotFound) {
		j.must(nil, err)
	}
}

func (j *jobs) addTrace(words ...any) {
	j.trace = append(j.trace, fmt.Sprint(time.Unix(j.clock.Load(), 0).UTC(), " ", words))
}

// write makes a run, or a client's commit if the options are nil, and returns its last revision.
func (j *jobs) write(options *core.RunOptions, path, content string) int64 {
	j.addTrace("write", content, path, options)
	put := func(ctx context.Context) error {
		_, err := j.db.Tree().WithContext(ctx).Put(path, strings.NewReader(content), &stardust.PutOptions{Parents: true})
		return err
	}
	if options == nil {
		j.must(nil, put(j.Context()))
	} else {
		j.must(nil, (*core.DB)(j.db).Run(j.Context(), options, put))
	}
	latest, err := j.db.Snapshot()
	j.must(nil, err)
	return latest.Revision()
}

func (j *jobs) move(path, name string) {
	j.addTrace("move", path, name)
	node, err := nodes.Resolve(j.db.Tree(), path)
	if err == nil {
		_, err = j.db.Tree().Move(node.Entity, 0, name, 0, false)
	}
	j.try(nil, err)
}

func (j *jobs) runOne(random *rand.Rand) {
	type job struct {
		path    string
		options core.RunOptions
	}
	n := fmt.Sprint(len(j.runs))
	next := oneOf(random,
		job{"/home/f", core.RunOptions{Host: oneOf(random, "one", "two"), Destinations: []string{"/home"}}},
		job{"/db/dump.sql", core.RunOptions{Host: "one", Stepwise: true}},
		job{"/db/container.sql", core.RunOptions{Host: "container" + n, Stepwise: true}},
		job{"/dated/" + n + "/f", core.RunOptions{Series: "dated", Destinations: []string{"/dated/" + n}}},
	)
	run := &jobRun{path: next.path, content: "run " + n, joined: !next.options.Stepwise}
	run.revision = j.write(&next.options, run.path, run.content)
	first := slices.IndexFunc(j.runs, func(earlier *jobRun) bool { return earlier.path == run.path })
	if first >= 0 {
		run.joined = true
		j.runs[first].joined = j.runs[first].joined || j.has(j.runs[first])
	}
	j.runs = append(j.runs, run)
}

// disturb is one act of somebody else.
func (j *jobs) disturb(random *rand.Rand) {
	file, unique := oneOf(random, j.runs...).path, fmt.Sprint("other", len(j.trace))
	switch random.IntN(9) {
	case 0:
		j.write(nil, oneOf(random, file, "/home/secret"), unique)
	case 1:
		j.addTrace("remove", file)
		node, err := nodes.Resolve(j.db.Tree(), file)
		if err == nil {
			err = j.db.Tree().Remove(node.Entity, 0)
		}
		j.try(nil, err)
	case 2:
		j.move(oneOf(random, file, filepath.Dir(file)), unique)
	case 3:
		j.write(&core.RunOptions{Host: "three", Destinations: []string{filepath.Dir(file)}}, file, unique)
	case 4:
		j.write(&core.RunOptions{Host: "one", Stepwise: true}, oneOf(random, "/secret", "/"+unique), unique)
	case 5:
		j.write(&core.RunOptions{Series: "another", Host: "one", Stepwise: true}, file, unique)
	case 6:
		pattern := oneOf(random, "secret", "/former")
		j.addTrace("purge", pattern)
		j.try(kit.Purged(j.db.Purge(j.Context(), []string{pattern}, nil)))
	default:
		j.addTrace("forget")
		j.must(j.db.Forget(j.Context(), &j.rules))
	}
}

// has reports whether a run's revision is kept, and checks that it has what the run wrote.
func (j *jobs) has(run *jobRun) bool {
	then, err := j.db.AsOf(run.revision)
	if forgotten(err) {
		return false
	}
	j.must(nil, err)
	record, err := nodes.Resolve(then.Tree(), run.path)
	j.must(nil, err)
	content, err := download(j.db, record.Digest)
	j.must(nil, err)
	return string(content) == run.content
}

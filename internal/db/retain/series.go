package retain

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Series describes the runs of one job.
type Series struct {
	// ID is what Request.End takes. Name is empty unless the job gave itself one.
	ID, Name string
	// Host is empty if the runs have none in common. Of a named series, it and Paths are those of
	// the newest run.
	Host string
	// Paths are what the job imports into, or puts to. Only a named series has more or less than one.
	Paths []string
	// Source and FileSystem tell apart the imports of one host into one path. Each is empty where it is not needed for that.
	Source, FileSystem string
	// Put says that they are files.
	Put    bool
	Policy Policy
	// Runs counts its readable runs, and Kept has the revisions of those that stay.
	Runs int
	Kept []int64
	// Newest is the revision of the run with the latest time, and NewestTime that time.
	Newest     int64
	NewestTime time.Time
	// Alone says that the rules keep that revision only for a series.
	Alone bool
	// Idle says that besides, the job has only one run, or none for IdleTime.
	Idle bool
	// Piled says that the series is one of a [Pile].
	Piled bool
}

// Covers reports whether a path is one of the series' own, or beneath one.
func (s *Series) Covers(path string) bool {
	return slices.ContainsFunc(s.Paths, func(top string) bool { return isAtOrBeneath(path, top) })
}

// IdleTime is how long a job must have made no run before it counts as idle. A monthly job rests for less.
const IdleTime = 35 * 24 * time.Hour

// ListSeries returns the series of a history without deciding what stays, so their Kept, Alone and Idle are not set. The
// history may lack the commits outside runs.
func ListSeries(history History) []Series {
	d := newDecider(history, Request{})
	return d.describe(d.findSeries(d.findJobs()))
}

// runsByJob has the runs of jobs, in the order of their commits.
type runsByJob map[job][]entry

func (r runsByJob) sorted() []job { return slices.SortedFunc(maps.Keys(r), job.compare) }

// findJobs returns the runs of each job, also of one that is no series yet.
func (d *decider) findJobs() runsByJob {
	jobs := d.findOwnJobs()
	shareHostless(jobs)
	return jobs
}

// findOwnJobs returns the runs of each job, by what the runs themselves have recorded.
func (d *decider) findOwnJobs() runsByJob {
	jobs := make(runsByJob)
	for i, commit := range d.Commits {
		if commit.Run == nil || !d.endsRun[i] {
			continue
		}
		for _, j := range commit.Run.jobs() {
			if d.ending[j] {
				continue
			}
			jobs[j] = append(jobs[j], d.entry(i))
			if j.puts() {
				jobs[j.ofAllHosts()] = append(jobs[j.ofAllHosts()], d.entry(i))
			}
		}
	}
	return jobs
}

// shareHostless adds the runs that recorded no host to every host's job of their path and source. They stay a
// job of their own only if there is no other.
func shareHostless(jobs runsByJob) {
	var shared []job
	for j := range jobs {
		hostless := j
		hostless.host = ""
		for _, vague := range slices.Compact(append([]job{hostless}, hostless.unrecorded()...)) {
			if j != hostless && jobs[vague] != nil {
				jobs[j] = slices.SortedFunc(slices.Values(slices.Concat(jobs[j], jobs[vague])), byCommit)
				shared = append(shared, vague)
			}
		}
	}
	for _, j := range shared {
		delete(jobs, j)
	}
}

// findSeries returns the jobs that are series: all but the lone puts.
func (d *decider) findSeries(jobs runsByJob) runsByJob {
	series := make(runsByJob)
	for j, runs := range jobs {
		switch {
		case !j.puts():
			series[j] = runs
		case len(runs) > 1 || d.hasPutBefore(j):
			series[j] = d.withReplaced(j, runs)
		}
	}
	return series
}

// keepSeries applies to each series its policy.
func (d *decider) keepSeries(series runsByJob) {
	for _, j := range series.sorted() {
		scopes := d.divide(j, series[j])
		for _, scope := range sortedKeys(scopes) {
			runs, policy := scopes[scope], d.Rules.policyOf(scope)
			d.count(policy, runs)
			for _, own := range d.findOtherMachines(j, runs) {
				d.count(policy, own)
				d.keepRecent(own, policy.Within)
			}
			if j.puts() && d.Replaced[j.path].Revision != 0 {
				d.count(policy, runs[1:]) // that version may be somebody else's, and must take no run's place
			}
			d.keepCurrent(runs, policy.Window(d.Unattended))
			if !j.puts() {
				d.keepRecent(runs, policy.Within)
			}
			if policy.Empty() {
				d.keepAll(runs)
			}
		}
	}
}

// findOtherMachines returns the runs of each machine that has a named series only because it runs the same script as
// another. Such a machine has run repeatedly, and no later run of the series has its host or its destination. Its
// backups must stay while it is offline.
func (d *decider) findOtherMachines(j job, runs []entry) (machines [][]entry) {
	if j.kind != namedRuns {
		return nil
	}
	type machine struct{ host, paths string }
	byMachine := make(map[machine][]entry)
	lastOnHost, lastInPaths := make(map[string]machine), make(map[string]machine)
	for _, e := range runs {
		run := d.Commits[e.index].Run
		m := machine{run.Host, strings.Join(run.paths(), "\x00")}
		byMachine[m], lastOnHost[m.host], lastInPaths[m.paths] = append(byMachine[m], e), m, m
	}
	for _, host := range sortedKeys(lastOnHost) {
		m := lastOnHost[host]
		if own := byMachine[m]; lastInPaths[m.paths] == m && 1 < len(own) && len(own) < len(runs) {
			machines = append(machines, own)
		}
	}
	return machines
}

// divide returns the runs of a series by scope. Only those of a named one can be in several.
func (d *decider) divide(j job, runs []entry) map[string][]entry {
	if j.kind != namedRuns {
		return map[string][]entry{d.Rules.scopeOf(j.path): runs}
	}
	scopes := make(map[string][]entry)
	for _, run := range runs {
		for _, scope := range d.Rules.scopesOf(d.Commits[run.index].Run.paths()) {
			scopes[scope] = append(scopes[scope], run)
		}
	}
	return scopes
}

// describe returns the series with what stays of them, in the order of names, paths and hosts. The
// puts of all hosts are left out where they are just those of one.
func (d *decider) describe(series runsByJob) (list []Series) {
	repeats := make(map[job]bool)
	alike := make(map[job]int) // how many series have the same host and path, and the same source too
	for j, runs := range series {
		if j.kind == putsOfHost && len(runs) == len(series[j.ofAllHosts()]) {
			repeats[j.ofAllHosts()] = true
		}
		for _, vague := range j.unrecorded() {
			alike[vague]++
		}
	}
	for _, j := range series.sorted() {
		if repeats[j] {
			continue
		}
		s := d.describeOne(j, byTime(series[j]))
		if alike[j.withoutOrigin()] > 1 {
			s.Source = d.sourceOf(j, series[j])
			s.ID += " from " + s.Source
		}
		if alike[j.unrecorded()[0]] > 1 && j.source != "" {
			s.FileSystem = j.fileSystem
			s.ID += " on " + s.FileSystem
		}
		list = append(list, s)
	}
	slices.SortStableFunc(list, func(a, b Series) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Destination(), b.Destination()), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Source, b.Source))
	})
	return list
}

// sourceOf returns the local path that a job imports. If a purge has removed that path, its key stands for it.
func (d *decider) sourceOf(j job, runs []entry) string {
	if j.source == "" {
		return "no folder"
	}
	for _, source := range d.Commits[runs[len(runs)-1].index].Run.Sources {
		for ; source != ""; source = parentOfLocal(source) {
			if PathKey(source) == j.source {
				return source
			}
		}
	}
	return string(j.source)
}

// parentOfLocal returns a path of any system without its last name.
func parentOfLocal(path string) string { return path[:max(strings.LastIndexAny(path, `/\`), 0)] }

func (d *decider) describeOne(j job, runs []entry) Series {
	newest := runs[len(runs)-1]
	commit := d.Commits[newest.index]
	s := Series{
		ID: j.id(), Name: j.name, Host: j.host, Paths: []string{j.path}, Put: j.puts(),
		Runs: len(runs), Newest: commit.ID, NewestTime: newest.time,
		Alone: d.stays(newest.index) && !d.keptAnyway[newest.index], Piled: d.isPiled[j],
	}
	if j.kind == namedRuns {
		s.Host = commit.Run.Host
		s.Paths = commit.Run.paths()
		s.Put = len(commit.Run.Files) > 0
	}
	s.Policy = d.Rules.policyOf(d.Rules.scopesOf(s.Paths)[0])
	s.Idle = s.Alone && (d.hasRunOnce(j, runs) || d.Now.Sub(s.NewestTime) > IdleTime)
	for _, run := range runs {
		if d.stays(run.index) {
			s.Kept = append(s.Kept, d.Commits[run.index].ID)
		}
	}
	return s
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// IdlePile is how many revisions the idle series must keep before their owner is told.
const IdlePile = 5

// Destination returns the first of the series' paths, or "/" if the series has no path.
func (s *Series) Destination() string {
	if len(s.Paths) == 0 {
		return "/"
	}
	return s.Paths[0]
}

package retain

import (
	"maps"
	"slices"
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
	// Source is empty unless the job is one of several sources that take turns in a path.
	Source string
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
	shareHostless(jobs)
	d.dropAddingSources(jobs)
	return jobs
}

// shareHostless adds the runs that recorded no host to every host's job of their path. They stay a
// job of their own only if there is no other.
func shareHostless(jobs runsByJob) {
	var shared []job
	for j, runs := range jobs {
		hostless := j
		hostless.host = ""
		if j == hostless || jobs[hostless] == nil {
			continue
		}
		runs = slices.Concat(runs, jobs[hostless])
		slices.SortFunc(runs, byCommit)
		jobs[j] = runs
		shared = append(shared, hostless)
	}
	for _, j := range shared {
		delete(jobs, j)
	}
}

// findSeries returns the jobs that are series: all but the lone puts, and the sources that have never returned.
func (d *decider) findSeries(jobs runsByJob) runsByJob {
	series := make(runsByJob)
	for j, runs := range jobs {
		switch {
		case j.kind == importsOfSource && !d.hasReturned(j, jobs):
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
// puts of all hosts are left out where they are just those of one, and so is a path's only source.
func (d *decider) describe(series runsByJob) (list []Series) {
	repeats := make(map[job]bool)
	for j, runs := range series {
		if j.kind == putsOfHost && len(runs) == len(series[j.ofAllHosts()]) {
			repeats[j.ofAllHosts()] = true
		}
		if j.kind == importsOfSource && len(runs) == len(series[j.ofAllSources()]) {
			repeats[j] = true
		}
	}
	for _, j := range series.sorted() {
		if !repeats[j] {
			list = append(list, d.describeOne(j, byTime(series[j])))
		}
	}
	return list
}

func (d *decider) describeOne(j job, runs []entry) Series {
	newest := runs[len(runs)-1]
	commit := d.Commits[newest.index]
	s := Series{
		ID: j.id(), Name: j.name, Host: j.host, Paths: []string{j.path}, Source: j.source, Put: j.puts(),
		Runs: len(runs), Newest: commit.ID, NewestTime: newest.time,
		Alone: d.stays(newest.index) && !d.keptAnyway[newest.index],
	}
	if j.kind == namedRuns {
		s.Host = commit.Run.Host
		s.Paths = commit.Run.paths()
		s.Put = len(commit.Run.Files) > 0
	}
	s.Policy = d.Rules.policyOf(d.Rules.scopesOf(s.Paths)[0])
	ranOnce := s.Runs == 1 && j.kind != importsOfSource // a source is a series only after it has returned
	s.Idle = s.Alone && (ranOnce || d.Now.Sub(s.NewestTime) > IdleTime)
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

package retain

import (
	"cmp"
	"slices"
	"time"
)

// Two puts to one path make a series, also if the first is forgotten by then. So each decision hands
// the next one the keys of the jobs that have run before. Those also tell an import's only run from the only one that is left.

// maxDormant bounds the keys of jobs without a readable run. Each dated name leaves two, and the
// oldest go first.
const maxDormant = 1024

// Replaced is a version from a forgotten revision, which the first readable put to its path replaced.
type Replaced struct {
	// Revision is a readable one that shows it, and Time is when it was made.
	Revision int64
	Time     time.Time
}

// hasPutBefore reports whether a job with one readable put has made another. If no decision has
// noted a put to that path, a replaced version may be of any job.
func (d *decider) hasPutBefore(j job) bool {
	_, replaced := d.Replaced[j.path]
	return d.ranBefore[j.key()] || replaced && !d.ranBefore[j.ofAllHosts().key()]
}

// withReplaced puts the replaced version before a job's runs. A first put makes no series, so its
// run may be forgotten by the time of the second. Its content must count all the same.
func (d *decider) withReplaced(j job, runs []entry) []entry {
	replaced, found := d.Replaced[j.path]
	if !found {
		return runs
	}
	return slices.Concat([]entry{{d.find(replaced.Revision), replaced.Time}}, runs)
}

// nextRanBefore returns the next History.RanBefore: the dormant jobs, the oldest first, and then the series of puts
// that stay, and those of several imports.
func (d *decider) nextRanBefore(jobs, series runsByJob) []Key {
	known := make(map[Key]bool)
	for j := range d.ending {
		known[j.key()] = true
	}
	var leaving []job
	var staying []Key
	for _, j := range jobs.sorted() {
		if j.kind == namedRuns || j.kind == imports && d.hasRunOnce(j, jobs[j]) {
			continue
		}
		known[j.key()] = true
		switch {
		case !slices.ContainsFunc(jobs[j], func(run entry) bool { return d.stays(run.index) }):
			leaving = append(leaving, j)
		case series[j] != nil:
			staying = append(staying, j.key())
		}
	}
	dormant := slices.DeleteFunc(slices.Clone(d.RanBefore), func(key Key) bool { return known[key] })
	slices.SortStableFunc(leaving, func(a, b job) int { return cmp.Compare(jobs[a][0].index, jobs[b][0].index) })
	for _, j := range leaving {
		dormant = append(dormant, j.key())
	}
	return append(dormant[max(0, len(dormant)-maxDormant):], staying...)
}

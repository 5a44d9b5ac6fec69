package retain

import (
	"cmp"
	"slices"
)

// Two folders that are imported in turn into one directory replace each other. In one series, the later
// import of each day would push the other folder out. So a source that returns, after another source
// has had its destination, is a job of its own. A snapshot with a new path each night never returns.
// The files play no part in this: two web sites can look as alike as two snapshots of one folder do.
//
// As with puts, each decision hands the next one the keys of the sources whose runs it has forgotten.

// ofAllSources returns the job of all imports from the same host into the same path.
func (j job) ofAllSources() job { return job{kind: importsOfHost, path: j.path, host: j.host} }

// dropAddingSources removes the jobs of sources whose destination no import deletes from. Such sources
// leave each other's files alone.
func (d *decider) dropAddingSources(jobs runsByJob) {
	deletes := make(map[job]bool)
	for j, runs := range jobs {
		if j.kind == importsOfHost {
			deletes[j] = slices.ContainsFunc(runs, func(run entry) bool { return !d.Commits[run.index].Run.Adds })
		}
	}
	for j := range jobs {
		if j.kind == importsOfSource && !deletes[j.ofAllSources()] {
			delete(jobs, j)
		}
	}
}

// hasReturned reports whether another source was imported between two runs of a source's job.
func (d *decider) hasReturned(j job, jobs runsByJob) bool {
	own, all := jobs[j], jobs[j.ofAllSources()]
	first, _ := slices.BinarySearchFunc(all, own[0], byCommit)
	last, _ := slices.BinarySearchFunc(all, own[len(own)-1], byCommit)
	return d.putBefore[j.key()] || last-first >= len(own)
}

func byCommit(a, b entry) int { return cmp.Compare(a.index, b.index) }

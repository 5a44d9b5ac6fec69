package retain

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// Imports from different folders or disks never share a series by themselves, since the newer backups of one would
// expire the only backup of another. Runs change their series in two cases, and the decision says what to store of that:
//
//   - A run that has not recorded its file system joins the first series that has, with the same host, source and destination.
//   - A job with a new path or host each night begins a series each night. Once those are a pile, the next job that gets a
//     name in that destination adopts them.

// Origin says where the files in one destination of a run came from. Its JSON form is stored.
type Origin struct {
	// Source is the [PathKey] of the local path, or empty if there was none.
	Source Key `json:"source,omitempty"`
	// FileSystem is a UUID or [NoUUID]. If it is empty, the run has recorded no origin, and an empty Source is an unknown one.
	FileSystem string `json:"fileSystem,omitempty"`
	// IsFirst says that no earlier run with the same name went into the destination.
	IsFirst bool `json:"first,omitempty"`
	// AdoptedBy, if not empty, is the name of the series that has adopted the run.
	AdoptedBy string `json:"adoptedBy,omitempty"`
}

// NoUUID stands for a file system without a UUID, and for files that came from no file system.
const NoUUID = "none"

// PathKey returns the key that stands for a path, and that can stay when the path is purged. That of no path is empty.
func PathKey(path string) Key {
	if path == "" {
		return ""
	}
	return Key(fmt.Sprintf("%.8x", sha256.Sum256([]byte(path))))
}

// MaxSingleRuns is how many series of one run a destination may have before they are a [Pile]. It lets a job
// have a path for each day of the week.
const MaxSingleRuns = 7

// Pile is a destination with too many series of one run. None of those runs can expire.
type Pile struct {
	Destination string
	Series      int
}

// joinUnrecorded gives each run without a recorded origin that of the first series which may be its job.
func (d *decider) joinUnrecorded() {
	jobs := d.findOwnJobs()
	first := make(map[job]job) // by the job of the runs that it takes
	for j, runs := range jobs {
		if j.kind != imports || j.fileSystem == "" {
			continue
		}
		for _, vague := range j.unrecorded() {
			if other, found := first[vague]; !found || runs[0].index < jobs[other][0].index {
				first[vague] = j
			}
		}
	}
	for vague, j := range first {
		for _, run := range jobs[vague] {
			d.setOrigin(run.index, j.path, Origin{Source: j.source, FileSystem: j.fileSystem})
		}
	}
}

// adoptPiles gives the runs of each pile to the first named series that has begun in that destination after them.
func (d *decider) adoptPiles() {
	singles := d.findSingleRuns(d.findJobs())
	for i, commit := range d.Commits {
		if commit.Run == nil || commit.Run.Series == "" || !d.endsRun[i] {
			continue
		}
		for _, path := range commit.Run.Destinations {
			earlier, _ := slices.BinarySearch(singles[path], i)
			if !commit.Run.Origins[PathKey(path)].IsFirst || earlier <= MaxSingleRuns {
				continue
			}
			adopted := d.findRelated(singles[path][:earlier], commit.Run.Host, commit.Run.Origins[PathKey(path)].Source, path)
			for _, index := range adopted {
				origin := d.Commits[index].Run.Origins[PathKey(path)]
				origin.AdoptedBy = commit.Run.Series
				d.setOrigin(index, path, origin)
			}
			singles[path] = slices.DeleteFunc(singles[path], func(index int) bool {
				_, isAdopted := slices.BinarySearch(adopted, index)
				return isAdopted
			})
		}
	}
}

// findRelated returns those runs of a pile that have a job's host or its source, since the others may be the only backups
// of other machines. If there are none, the job may change both each time, and the runs whose host has no other are returned.
func (d *decider) findRelated(pile []int, host string, source Key, destination string) []int {
	related := slices.DeleteFunc(slices.Clone(pile), func(index int) bool {
		run := d.Commits[index].Run
		return run.Host != host && run.Origins[PathKey(destination)].Source != source
	})
	if len(related) > 0 {
		return related
	}
	runsOfHost := make(map[string]int)
	for _, index := range pile {
		runsOfHost[d.Commits[index].Run.Host]++
	}
	return slices.DeleteFunc(slices.Clone(pile), func(index int) bool { return runsOfHost[d.Commits[index].Run.Host] > 1 })
}

// setOrigin changes a copy of a commit's run.
func (d *decider) setOrigin(index int, destination string, origin Origin) {
	run := *d.Commits[index].Run
	run.Origins = map[Key]Origin{}
	maps.Copy(run.Origins, d.Commits[index].Run.Origins)
	run.Origins[PathKey(destination)] = origin
	d.Commits[index].Run, d.decision.Origins[run.ID] = &run, run.Origins
}

// findSingleRuns returns, by destination, the sorted indexes of the imports that are the only run which their job has made.
func (d *decider) findSingleRuns(jobs runsByJob) map[string][]int {
	singles := make(map[string][]int)
	for j, runs := range jobs {
		if j.kind == imports && d.hasRunOnce(j, runs) {
			singles[j.path] = append(singles[j.path], runs[0].index)
		}
	}
	for _, indexes := range singles {
		slices.Sort(indexes)
	}
	return singles
}

func (d *decider) hasRunOnce(j job, runs []entry) bool {
	return len(runs) == 1 && !(j.kind == imports && d.ranBefore[j.key()])
}

// findPiles returns the piles that a policy applies to, by destination. A run with a tag is meant to stay, and does not count.
// Runs that have all only added files, as from camera cards, are no pile: the latest tree has those files anyway.
func (d *decider) findPiles(series runsByJob) (piles []Pile) {
	isTagged := make(map[int]bool)
	for _, pin := range d.Pins {
		if pin.Firm {
			d.eachPinned(pin, func(index int) { isTagged[index] = true })
		}
	}
	singles := d.findSingleRuns(series)
	for _, path := range sortedKeys(singles) {
		staying := slices.DeleteFunc(singles[path], func(index int) bool { return !d.stays(index) || isTagged[index] })
		keepsOldFiles := slices.ContainsFunc(staying, func(index int) bool { return !d.Commits[index].Run.OnlyAdds })
		if len(staying) > MaxSingleRuns && keepsOldFiles && !d.Rules.For(path).Empty() {
			piles = append(piles, Pile{path, len(staying)})
		}
	}
	return piles
}

func byCommit(a, b entry) int { return cmp.Compare(a.index, b.index) }

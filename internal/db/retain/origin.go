package retain

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
)

// Imports from different folders or disks never share a series by themselves, since the newer backups of one would
// expire the only backup of another. A run changes its series in one case, and the decision says what to store of that: a
// run that has not recorded its file system joins the first series that has, with the same host, source and destination.

// Origin says where the files in one destination of a run came from. Its JSON form is stored.
type Origin struct {
	// Source is the [PathKey] of the local path, or empty if there was none.
	Source Key `json:"source,omitempty"`
	// FileSystem is a UUID or [NoUUID]. If it is empty, the run has recorded no origin, and an empty Source is an unknown one.
	FileSystem string `json:"fileSystem,omitempty"`
	// IsSuperseded says that a later series has begun in the destination after the run; see [Pile].
	IsSuperseded bool `json:"superseded,omitempty"`
	// AdoptedBy, if not empty, is the name of the series into which release 0.13 has moved the run.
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

// setOrigin changes a copy of a commit's run.
func (d *decider) setOrigin(index int, destination string, origin Origin) {
	run := *d.Commits[index].Run
	run.Origins = map[Key]Origin{}
	maps.Copy(run.Origins, d.Commits[index].Run.Origins)
	run.Origins[PathKey(destination)] = origin
	d.Commits[index].Run, d.decision.Origins[run.ID] = &run, run.Origins
}

func (d *decider) hasRunOnce(j job, runs []entry) bool {
	return len(runs) == 1 && !(j.kind == imports && d.ranBefore[j.key()])
}

func byCommit(a, b entry) int { return cmp.Compare(a.index, b.index) }

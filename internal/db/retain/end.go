package retain

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// UnknownSeriesError says that an id of Request.End is that of no series.
type UnknownSeriesError struct {
	ID    string
	Known []string
}

// Error implements error.
func (e *UnknownSeriesError) Error() string {
	if len(e.Known) == 0 {
		return fmt.Sprintf("there is no series %q, nor any other", e.ID)
	}
	var quoted []string
	for _, id := range e.Known {
		quoted = append(quoted, strconv.Quote(id))
	}
	return fmt.Sprintf("there is no series %q; the series are %s", e.ID, strings.Join(quoted, ", "))
}

// endSeries finds the jobs that Request.End names, and the runs that leave them.
func (d *decider) endSeries() error {
	if len(d.End) == 0 {
		return nil
	}
	series := d.findSeries(d.findJobs())
	d.ending = make(map[job]bool)
	for _, id := range d.End {
		found := false
		for j, runs := range series {
			withSource := j.id() + " from " + d.sourceOf(j, runs)
			if j.answersTo(id) || j.kind == imports && (id == withSource || id == withSource+" on "+j.fileSystem) {
				d.ending[j] = true
				found = true
			}
		}
		if !found {
			return d.unknown(id, series)
		}
	}
	d.decision.Ended = make(map[string][]Key)
	for i, commit := range d.Commits {
		if commit.Run == nil || !d.endsRun[i] {
			continue
		}
		for _, j := range commit.Run.jobs() {
			if d.ending[j] || slices.ContainsFunc(d.End, j.answersTo) {
				d.ending[j] = true
				d.decision.Ended[commit.Run.ID] = append(d.decision.Ended[commit.Run.ID], j.endKey())
			}
		}
	}
	return nil
}

func (d *decider) unknown(id string, series runsByJob) error {
	err := &UnknownSeriesError{ID: id}
	for _, s := range d.describe(series) {
		err.Known = append(err.Known, s.ID)
	}
	return err
}

// endRemovedSeries takes a run out of its series if the directory that it alone has written was removed, as happens to a
// checkpoint. The run then expires like any commit. A series with several runs is a backup, and must outlast such a mistake.
func (d *decider) endRemovedSeries() {
	jobs := d.findJobs()
	writers := make(map[string]int) // the jobs, by path
	for j := range jobs {
		writers[j.path]++
	}
	for j, runs := range jobs {
		commit := &d.Commits[runs[0].index]
		if j.kind == imports && slices.Contains(commit.Run.Removed, j.path) && writers[j.path] == 1 && d.hasRunOnce(j, runs) {
			run := *commit.Run
			run.Ended = append(slices.Clip(run.Ended), j.endKey())
			commit.Run = &run
		}
	}
}

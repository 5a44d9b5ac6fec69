package retain

import (
	"slices"
	"time"
)

// clockJump is the least gap between two times that is blamed on a wrong clock.
const clockJump = 300 * 24 * time.Hour

const reasonWithin = "within"

// windowStart returns when a window with this length and end begins. Jumps of the clock do not
// count towards its length. The entries are in the order of their times.
func windowStart(entries []entry, end time.Time, length time.Duration) time.Time {
	start := end.Add(-length)
	later := end
	for _, e := range slices.Backward(entries) {
		if later.Before(start) {
			break
		}
		if e.time.After(end) {
			continue
		}
		if gap := later.Sub(e.time); gap > clockJump {
			start = start.Add(-gap)
		}
		later = e.time
	}
	return start
}

// neverBackward returns entries, which are in the order of their commits, with the times that a clock would have given
// them if it had never gone back. Times in the future are wrong, and so do not carry over. A time that the user gave stays.
func (d *decider) neverBackward(entries []entry) []entry {
	entries = slices.Clone(entries)
	var latest time.Time
	for i, e := range entries {
		run := d.Commits[e.index].Run
		isGiven := run != nil && run.Date.Equal(d.Commits[e.index].Time)
		if e.time.Before(latest) && !isGiven {
			entries[i].time = latest
		} else if e.time.After(latest) && !e.time.After(d.Now) {
			latest = e.time
		}
	}
	return entries
}

// keepCurrent keeps each of a sequence of states that was current at some moment of the window
// that ends now. The entries are in the order of their commits.
//
// A state ends with its successor. If commits are not in the order of their times, it has two:
// the next commit, and the commit with the next time, which is what a read by time finds. The
// later of them counts. A replayed run has ended a state at its replay, whatever its own date.
func (d *decider) keepCurrent(states []entry, length time.Duration) {
	if length <= 0 {
		return
	}
	states = slices.Clone(states)
	for i, state := range states {
		if commit := &d.Commits[state.index]; state.time.Equal(commit.Date()) {
			states[i].time = commit.Time
		}
	}
	sorted := byTime(states)
	start := windowStart(sorted, d.Now, length)
	for _, order := range [][]entry{d.neverBackward(states), sorted} {
		for i, state := range order {
			if i == len(order)-1 {
				d.keep(state.index, reasonWithin)
				break
			}
			if left := order[i+1].time.Sub(start); left > 0 {
				d.keep(state.index, reasonWithin)
				d.changesIn(left)
			}
		}
	}
}

// keepRecent keeps the runs that were made within a window that ends with the newest of them.
// So a job that has stopped loses no more of its backups. The runs are in the order of their commits.
func (d *decider) keepRecent(runs []entry, length time.Duration) {
	if length <= 0 || len(runs) == 0 {
		return
	}
	sorted := byTime(runs)
	end := sorted[len(sorted)-1].time
	if d.Now.Before(end) {
		end = d.Now
	}
	start := windowStart(sorted, end, length)
	for _, run := range d.neverBackward(runs) {
		if !run.time.Before(start) {
			d.keep(run.index, reasonWithin)
		}
	}
}

// changesIn notes that the same history may give another decision after a while.
func (d *decider) changesIn(wait time.Duration) {
	if d.decision.Lasts == 0 || wait < d.decision.Lasts {
		d.decision.Lasts = wait
	}
}

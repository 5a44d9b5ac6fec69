package retain

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// entry is a commit as a rule sees it.
type entry struct {
	index int // in History.Commits
	time  time.Time
}

// byTime returns entries in the order of their times. Equal times keep the order of the commits.
func byTime(entries []entry) []entry {
	return slices.SortedFunc(slices.Values(entries), func(a, b entry) int {
		return cmp.Or(a.time.Compare(b.time), cmp.Compare(a.index, b.index))
	})
}

// countRule keeps the newest run of each period.
type countRule struct {
	name  string
	limit int // of periods; negative means none
	// period names the period of a time. Without it, each run is a period by itself.
	period func(time.Time) string
}

func (p Policy) counts() []countRule {
	layout := func(layout string) func(time.Time) string {
		return func(t time.Time) string { return t.Format(layout) }
	}
	week := func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }
	return []countRule{
		{"last", p.Last, nil},
		{"hourly", p.Hourly, layout("2006-01-02 15 -0700")},
		{"daily", p.Daily, layout(time.DateOnly)},
		{"weekly", p.Weekly, week},
		{"monthly", p.Monthly, layout("2006-01")},
		{"yearly", p.Yearly, layout("2006")},
	}
}

// count applies the rules with a number to some runs, which are in the order of their commits. A clock may have
// gone back, so it counts both in that order and in the order of their times.
func (d *decider) count(policy Policy, runs []entry) {
	d.countSorted(policy, runs)
	runs = byTime(runs)
	d.countSorted(policy, runs)
	// Runs that a wrong clock has dated ahead must not use up the room of today's.
	future := slices.IndexFunc(runs, func(run entry) bool { return run.time.After(d.Now) })
	if future > 0 {
		d.countSorted(policy, runs[:future])
	}
}

func (d *decider) countSorted(policy Policy, runs []entry) {
	isBelowLimit, keepsOldest := false, false
	for _, rule := range policy.counts() {
		kept := rule.newest(runs, cmp.Or(d.Zone, time.UTC))
		for _, run := range kept {
			d.keep(run.index, rule.name)
		}
		isBelowLimit = isBelowLimit || len(kept) != rule.limit
		keepsOldest = keepsOldest || len(kept) > 0 && kept[len(kept)-1] == runs[0]
	}
	// Or a young policy would drop the first backup as soon as its month has a second.
	if len(runs) > 0 && isBelowLimit && !keepsOldest {
		d.keep(runs[0].index, "oldest")
	}
}

// newest returns the runs that the rule keeps, the newest first. They are given with the oldest first.
func (r countRule) newest(runs []entry, zone *time.Location) (kept []entry) {
	last := ""
	for _, run := range slices.Backward(runs) {
		if len(kept) == r.limit {
			break
		}
		if r.period != nil {
			period := r.period(run.time.In(zone))
			if period == last {
				continue
			}
			last = period
		}
		kept = append(kept, run)
	}
	return kept
}

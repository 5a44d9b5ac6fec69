// Package retain decides which revisions a retention policy keeps.
package retain

import (
	"fmt"
	"slices"
	"time"
)

// Policy says which revisions to keep. A rule with a number keeps that many,
// and all when it is negative. A revision that any rule wants stays.
type Policy struct {
	Last int // the newest ones
	// These keep the newest revision in each of the most recent hours, days, weeks,
	// months and years that have one.
	Hourly, Daily, Weekly, Monthly, Yearly int
	// Within keeps revisions at most this much older than the newest, or than Now when
	// that is earlier: a revision stamped by a clock that was ahead must not expire all
	// others.
	Within time.Duration
	Now    time.Time
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
}

// Empty reports whether no rule wants anything.
func (p *Policy) Empty() bool {
	return p.Last == 0 && p.Hourly == 0 && p.Daily == 0 && p.Weekly == 0 && p.Monthly == 0 && p.Yearly == 0 && p.Within == 0
}

// rule keeps the newest revision of each period.
type rule struct {
	name   string
	left   int // negative: no limit
	period func(i int, t time.Time) string
	last   string
	begun  bool
}

// Reasons returns why each revision is kept, given their times, the newest revision
// first; nil for those that are not. The oldest stays while a rule has room. Clocks can go backward: what counts is the order,
// and a period that recurs after another counts again.
func (p *Policy) Reasons(times []time.Time) [][]string {
	rules := []*rule{
		{name: "last", left: p.Last, period: func(i int, _ time.Time) string { return fmt.Sprint(i) }},
		{name: "hourly", left: p.Hourly, period: func(_ int, t time.Time) string { return t.Format("2006-01-02 15 -0700") }},
		{name: "daily", left: p.Daily, period: func(_ int, t time.Time) string { return t.Format(time.DateOnly) }},
		{name: "weekly", left: p.Weekly, period: func(_ int, t time.Time) string {
			year, week := t.ISOWeek()
			return fmt.Sprint(year, " ", week)
		}},
		{name: "monthly", left: p.Monthly, period: func(_ int, t time.Time) string { return t.Format("2006-01") }},
		{name: "yearly", left: p.Yearly, period: func(_ int, t time.Time) string { return t.Format("2006") }},
	}
	zone := p.Zone
	if zone == nil {
		zone = time.UTC
	}
	var newest time.Time
	if len(times) > 0 {
		newest = times[0]
	}
	if !p.Now.IsZero() && p.Now.Before(newest) {
		newest = p.Now
	}
	reasons := make([][]string, len(times))
	for i, at := range times {
		at = at.In(zone)
		for _, r := range rules {
			if r.wants(i, at) {
				reasons[i] = append(reasons[i], r.name)
			}
		}
		if p.Within > 0 && newest.Sub(at) <= p.Within {
			reasons[i] = append(reasons[i], "within")
		}
	}
	// Or a young policy would drop the first backup as soon as its month has a second.
	if last := len(times) - 1; last >= 0 && reasons[last] == nil && slices.ContainsFunc(rules, func(r *rule) bool { return r.left != 0 }) {
		reasons[last] = []string{"oldest"}
	}
	return reasons
}

func (r *rule) wants(i int, at time.Time) bool {
	if r.left == 0 {
		return false
	}
	period := r.period(i, at)
	if r.begun && period == r.last {
		return false
	}
	r.begun, r.last = true, period
	if r.left > 0 {
		r.left--
	}
	return true
}

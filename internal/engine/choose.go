package engine

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// Grace is how long a revision stays after the next one while the engine has clients: a call
// may take several looks at the revision that was the latest when it began.
const Grace = time.Second

// clockJump is the least gap between two commits that is blamed on a wrong clock.
const clockJump = 300 * 24 * time.Hour

// The reasons that end by themselves.
const (
	reasonRecent = "recent"
	reasonRead   = "being read"
)

// choice decides which of the readable revisions stay.
type choice struct {
	all     []catalog.Revision // the last one first
	rows    []tree.RunRow
	marks   map[int64]*tree.RunRow // by revision
	reasons [][]string             // why each stays; nil for one that goes
}

// choose returns the readable revisions, oldest first, with the reasons to keep them.
func choose(v *catalog.View, o *ForgetOptions, now time.Time) (list []RetainedRevision, err error) {
	var c choice
	if c.all, err = v.Revisions(); err != nil || len(c.all) == 0 {
		return nil, err
	}
	if c.rows, err = tree.RunRows(v); err != nil {
		return nil, err
	}
	c.marks, c.reasons = make(map[int64]*tree.RunRow, len(c.rows)), make([][]string, len(c.all))
	for i := range c.rows {
		c.marks[c.rows[i].Revision] = &c.rows[i]
	}
	policy := o.Policy
	if o.unattended {
		policy.Within = c.acrossJumps(policy.Within)
	}
	c.applyPolicy(policy, now)
	for i := range c.all {
		// A revision that was the latest a moment ago may still be in use.
		if i > 0 && c.reasons[i] == nil && now.Sub(c.all[i-1].Time).Abs() < o.Grace {
			c.reasons[i] = []string{reasonRecent}
		}
	}
	if o.pinned != nil {
		for _, revision := range o.pinned() {
			if i := c.find(revision); i < len(c.all) && c.reasons[i] == nil {
				c.reasons[i] = []string{reasonRead}
			}
		}
	}
	tagged := make(map[int]string)
	err = tree.Tags(v, func(t tree.Tag) bool {
		if i := c.find(t.Revision); i < len(c.all) {
			c.reasons[i], tagged[i] = append(c.reasons[i], "tag "+t.Name), t.Name
		}
		return true
	})
	for _, revision := range o.Revisions {
		err = cmp.Or(err, v.Readable(revision), c.drop(revision, tagged))
	}
	for i, r := range slices.Backward(c.all) {
		// It costs no content, and without it a kept state could not be found by any time
		// between this revision and the next.
		if r.Same && c.reasons[i] == nil && c.reasons[i+1] != nil && !slices.Contains(o.Revisions, r.ID) {
			c.reasons[i] = []string{"unchanged"}
		}
		list = append(list, RetainedRevision{r.ID, r.Time, c.reasons[i]})
	}
	return list, err
}

// acrossJumps lengthens a duration, counted back from the latest revision, by the jumps of the
// clock that it reaches.
func (c *choice) acrossJumps(within time.Duration) time.Duration {
	longer := within
	for i := 1; within > 0 && i < len(c.all) && c.all[0].Time.Sub(c.all[i-1].Time) <= longer; i++ {
		if gap := c.all[i-1].Time.Sub(c.all[i].Time); gap > clockJump {
			longer += min(gap, math.MaxInt64-longer)
		}
	}
	return longer
}

// find returns the position of the last revision up to an id.
func (c *choice) find(id int64) int {
	i, _ := slices.BinarySearchFunc(c.all, id, func(r catalog.Revision, id int64) int { return cmp.Compare(id, r.ID) })
	return i
}

// applyPolicy counts all runs together, and those of each destination on their own, so that
// one source's backups do not push out another's.
func (c *choice) applyPolicy(policy retain.Policy, now time.Time) {
	if policy.Empty() {
		c.reasons = slices.Repeat([][]string{{"all"}}, len(c.all))
		return
	}
	policy.Now = now
	c.count(policy, c.ends)
	for rows := c.rows; len(rows) > 0; {
		n := 1
		for n < len(rows) && rows[n].Destination == rows[0].Destination {
			n++
		}
		if own := rows[:n]; own[0].Destination != "" {
			c.count(policy, func(r *catalog.Revision) bool { return c.endsFor(own, r) })
		}
		rows = rows[n:]
	}
	// A duration counts nothing, so it also keeps the revisions that only set a tag.
	c.count(retain.Policy{Within: policy.Within, Now: now}, func(r *catalog.Revision) bool { return c.marks[r.ID] == nil || c.ends(r) })
	if c.reasons[0] == nil {
		c.reasons[0] = []string{"latest"}
	}
}

// ends reports whether a revision completes a run. A commit without a mark is one, unless it
// leaves the tree as it was: setting a tag must not push a state out.
func (c *choice) ends(r *catalog.Revision) bool {
	if mark := c.marks[r.ID]; mark != nil {
		return mark.Finished
	}
	return !r.Same
}

// endsFor is ends for the destination whose marks are given. Runs without a destination may
// have changed it too, and count unless they show it half done.
func (c *choice) endsFor(rows []tree.RunRow, r *catalog.Revision) bool {
	i, own := slices.BinarySearchFunc(rows, r.ID, func(row tree.RunRow, id int64) int { return cmp.Compare(row.Revision, id) })
	if own {
		return rows[i].Finished
	}
	mark := c.marks[r.ID]
	return i > 0 && rows[i-1].Finished && c.ends(r) && (mark == nil || mark.Destination == "")
}

// count adds the reasons that a policy gives to the revisions that count.
func (c *choice) count(policy retain.Policy, counts func(*catalog.Revision) bool) {
	var positions []int
	var times []time.Time
	for i := range c.all {
		if counts(&c.all[i]) {
			positions, times = append(positions, i), append(times, c.all[i].Time)
		}
	}
	for j, reasons := range policy.Reasons(times) {
		for _, reason := range reasons {
			if own := &c.reasons[positions[j]]; !slices.Contains(*own, reason) {
				*own = append(*own, reason)
			}
		}
	}
}

// drop lets a revision go whatever the rules say, with the others of its run and the later
// ones that show the same tree.
func (c *choice) drop(revision int64, tagged map[int]string) error {
	at := c.find(revision)
	if at == len(c.all) || c.all[at].ID != revision {
		return tree.Refuse(tree.Missing, "there is no revision %d", revision)
	}
	run, going := c.marks[revision], false
	for i, r := range slices.Backward(c.all) {
		mark := c.marks[r.ID]
		if going = i == at || run != nil && mark != nil && mark.ID == run.ID || going && r.Same; !going {
			continue
		}
		if name, ok := tagged[i]; ok {
			return tree.Refuse(tree.Invalid, "revision %d cannot be forgotten while the tag %s keeps it", revision, tree.Quote(name))
		}
		if i == 0 {
			return tree.Refuse(tree.Invalid, "revision %d is the latest state, which cannot be forgotten", revision)
		}
		c.reasons[i] = nil
	}
	return nil
}

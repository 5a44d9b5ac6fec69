package retain

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// History is what a database can still show.
type History struct {
	// Commits are the readable revisions, in the order in which they were committed.
	Commits []Commit
	// Replaced has, by path, what the first readable puts replaced.
	Replaced map[string]Replaced
	// RanBefore is that of the last Decision that was carried out.
	RanBefore []Key
	// Skimmed says that Commits lacks some of the window, which have no run.
	Skimmed bool
}

// Commit is a readable revision.
type Commit struct {
	ID   int64
	Time time.Time
	// Same says that the tree is as in the commit before, as when only a tag was set.
	Same bool
	// Emptied says that nothing is left of what the commit did, as after a purge.
	Emptied bool
	// Bookkeeping says that the commit is no work of a user's, as when a mount stores the times of directories.
	Bookkeeping bool
	// Changed has the scopes of paths in which it changed something; see [Rules.AddChange].
	Changed []string
	// Run is nil for a commit that stands alone.
	Run *Run
}

// Date returns the time by which the rules count a commit.
func (c *Commit) Date() time.Time {
	if c.Run != nil && !c.Run.Date.IsZero() {
		return c.Run.Date
	}
	return c.Time
}

// Run is what a commit says about the run that it is part of.
type Run struct {
	ID string
	// Finished says that the run was complete with this commit. If several of its commits say
	// so, the last of them counts.
	Finished bool
	// Series, if not empty, names its job in place of its host and paths.
	Series string
	// Ended has the series that it has left, since the owner ended them.
	Ended []Key
	Host  string
	// Destinations are the directories that it imports into, and Files the paths that it puts to.
	Destinations, Files []string
	// Removed has the destinations that were removed after it.
	Removed []string
	// Sources are the local paths that it imports, for display. Origins tell its series apart, by the [PathKey] of the destination.
	Sources []string
	Origins map[Key]Origin
	// OnlyAdds says that an import has neither replaced a file, nor been told to delete any.
	OnlyAdds bool
	// Date, if not zero, is the time that the user has given the run, or its time before a replay committed it again.
	Date time.Time
}

// Pin keeps the revisions from First to Last, whatever the rules say. An id that is no commit's
// stands for the last commit before it.
type Pin struct {
	First, Last int64
	// Reason is reported as the reason to keep them.
	Reason string
	// Firm says that not even Request.Drop takes them.
	Firm bool
	// Brief says that the pin may end without a commit, so that the decision must be made again.
	Brief bool
}

// Request is all that a decision depends on, besides the history.
type Request struct {
	Rules Rules
	Now   time.Time
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Unattended says that a running process applies the rules, and nobody watches.
	Unattended bool
	// Grace keeps each revision until another has followed it for this long.
	Grace time.Duration
	Pins  []Pin
	// NeededForUndo has, by commit, the further revisions that an undo of that commit needs. Those revisions stay as long
	// as the commit and the one before it do.
	NeededForUndo map[int64][]int64
	// Drop has revisions that go whatever the rules say, with the other commits of their runs.
	Drop []int64
	// End has the ids of series that end. A path alone stands for those of all hosts.
	End []string
}

// Decision says what stays, and why.
type Decision struct {
	// Reasons has the reasons to keep each of the history's commits, or nil for one that goes.
	Reasons [][]string
	Series  []Series
	// Lasts is how long the decision holds if nothing is committed. Zero means for ever.
	Lasts time.Duration
	// Held counts the revisions that stay only for a brief pin.
	Held int
	// Overridden has the reasons of the pins that Request.Drop has overridden, each once.
	Overridden []string
	// Ended has what to add to Run.Ended, and Origins the new values of Run.Origins, each by the id of the run.
	// They and RanBefore must be stored when the decision is carried out.
	Ended   map[string][]Key
	Origins map[string]map[Key]Origin
	// RanBefore has the jobs that have made more runs than may be readable.
	RanBefore []Key
	Piles     []Pile
}

// RefusedError says that a revision of Request.Drop cannot go.
type RefusedError struct {
	Revision int64
	// Missing says that the history has no such commit. Otherwise Reason says why it stays:
	// "latest", or that of a firm pin.
	Missing bool
	Reason  string
}

// Error implements error.
func (e *RefusedError) Error() string {
	switch {
	case e.Missing:
		return fmt.Sprintf("there is no revision %d", e.Revision)
	case e.Reason == reasonLatest:
		return fmt.Sprintf("revision %d is the latest state, which cannot be forgotten", e.Revision)
	}
	return fmt.Sprintf("revision %d cannot be forgotten while the %s keeps it", e.Revision, e.Reason)
}

const reasonLatest = "latest"

// Decide returns which commits of a history stay. Its errors are [*RefusedError] and
// [*UnknownSeriesError]. It changes neither argument, and takes time in proportion to the commits.
func Decide(history History, request Request) (Decision, error) {
	d := newDecider(history, request)
	err := d.endSeries()
	if err != nil || len(history.Commits) == 0 {
		return Decision{}, err
	}
	d.keepScopes()
	d.findKeptAnyway()
	jobs := d.findJobs()
	series := d.findSeries(jobs)
	d.keepSeries(series)
	d.keepUnlessKept(len(d.Commits)-1, reasonLatest)
	d.keepPinned()
	for _, revision := range d.Drop {
		if err := d.drop(revision); err != nil {
			return Decision{}, err
		}
	}
	d.keepMakers()
	d.keepUnchanged()
	d.keepForUndo()
	d.decision.Piles, d.isPiled = d.findPiles(series)
	d.decision.Series = d.describe(series)
	d.decision.RanBefore = d.nextRanBefore(jobs, series)
	return d.decision, nil
}

// decider is one decision under way.
type decider struct {
	History
	Request
	endsRun    []bool // by commit
	keptAnyway []bool // by commit: it would stay without any series
	dropped    []bool // by commit: Request.Drop has taken it
	ranBefore  map[Key]bool
	ending     map[job]bool
	isPiled    map[job]bool
	decision   Decision
}

func newDecider(history History, request Request) *decider {
	d := &decider{History: history, Request: request, endsRun: findRunEnds(history.Commits), ranBefore: make(map[Key]bool)}
	d.keptAnyway = make([]bool, len(history.Commits))
	d.dropped = make([]bool, len(history.Commits))
	d.decision.Reasons = make([][]string, len(history.Commits))
	for _, key := range history.RanBefore {
		d.ranBefore[key] = true
	}
	d.Commits, d.decision.Origins = slices.Clone(d.Commits), make(map[string]map[Key]Origin)
	d.joinUnrecorded()
	d.endRemovedSeries()
	return d
}

// findKeptAnyway fills keptAnyway with the commits that are retained whatever the series' policies say. It is
// called before the series keep anything.
func (d *decider) findKeptAnyway() {
	for i := range d.Commits {
		d.keptAnyway[i] = d.stays(i) || i == len(d.Commits)-1
	}
}

func (d *decider) entry(index int) entry { return entry{index, d.Commits[index].Date()} }

func (d *decider) stays(index int) bool { return d.decision.Reasons[index] != nil }

func (d *decider) keep(index int, reason string) {
	reasons := &d.decision.Reasons[index]
	if !slices.Contains(*reasons, reason) {
		*reasons = append(*reasons, reason)
	}
}

func (d *decider) keepUnlessKept(index int, reason string) {
	if !d.stays(index) {
		d.keep(index, reason)
	}
}

func (d *decider) keepAll(entries []entry) {
	for _, e := range entries {
		d.keep(e.index, "all")
	}
}

// find returns the index of the last commit up to an id, or -1.
func (d *decider) find(id int64) int {
	index, found := slices.BinarySearchFunc(d.Commits, id, func(c Commit, id int64) int { return cmp.Compare(c.ID, id) })
	if !found {
		index--
	}
	return index
}

// findRunEnds reports for each commit whether it completes a run. One that stands alone does,
// unless it leaves the tree as it was: setting a tag must not push a state out.
func findRunEnds(commits []Commit) []bool {
	ends := make([]bool, len(commits))
	ended := make(map[string]bool)
	for i, commit := range slices.Backward(commits) {
		switch run := commit.Run; {
		case run == nil:
			ends[i] = !commit.Same
		case run.Finished && !ended[run.ID]:
			ends[i] = true
			ended[run.ID] = true
		}
	}
	return ends
}

// keepPinned keeps what is pinned, and what was the latest state a moment ago and so may still
// be in use.
func (d *decider) keepPinned() {
	for i := 1; i < len(d.Commits); i++ {
		age := d.Now.Sub(d.Commits[i].Time).Abs()
		if age < d.Grace && !d.stays(i-1) {
			d.keep(i-1, "recent")
			d.changesIn(d.Grace - age)
		}
	}
	for _, pin := range d.Pins {
		if !pin.Brief {
			d.eachPinned(pin, func(index int) { d.keep(index, pin.Reason) })
		}
	}
	for _, pin := range d.Pins {
		if pin.Brief {
			d.eachPinned(pin, func(index int) { d.hold(index, pin.Reason) })
		}
	}
}

func (d *decider) hold(index int, reason string) {
	if !d.stays(index) {
		d.keep(index, reason)
		d.decision.Held++
	}
}

func (d *decider) eachPinned(pin Pin, fn func(index int)) {
	last := d.find(pin.Last)
	for index := max(d.find(pin.First), 0); index <= last; index++ {
		fn(index)
	}
}

// drop lets a revision go, with the others of its run and the later ones that show the same tree.
func (d *decider) drop(revision int64) error {
	named := d.find(revision)
	if named < 0 || d.Commits[named].ID != revision {
		return &RefusedError{Revision: revision, Missing: true}
	}
	pinned := map[int][]Pin{len(d.Commits) - 1: {{Reason: reasonLatest, Firm: true}}}
	for _, pin := range d.Pins {
		d.eachPinned(pin, func(index int) { pinned[index] = append(pinned[index], pin) })
	}
	run := d.Commits[named].Run
	going := false
	for i, commit := range d.Commits {
		sameRun := run != nil && commit.Run != nil && commit.Run.ID == run.ID
		going = i == named || sameRun || going && commit.Same
		if !going {
			continue
		}
		for _, pin := range slices.Backward(pinned[i]) {
			if pin.Firm {
				return &RefusedError{Revision: revision, Reason: pin.Reason}
			}
			if !slices.Contains(d.decision.Overridden, pin.Reason) {
				d.decision.Overridden = append(d.decision.Overridden, pin.Reason)
			}
		}
		d.decision.Reasons[i] = nil
		d.dropped[i] = true
	}
	return nil
}

// keepForUndo keeps the revisions of Request.NeededForUndo, for each commit that can still be undone.
func (d *decider) keepForUndo() {
	var needed []int
	for commit, revisions := range d.NeededForUndo {
		at := d.find(commit)
		if at < 1 || !d.stays(at) || !d.stays(at-1) {
			continue
		}
		for _, revision := range revisions {
			needed = append(needed, d.find(revision))
		}
	}
	for _, index := range needed {
		if index >= 0 && !d.dropped[index] {
			d.keepUnlessKept(index, "base of a merge")
		}
	}
	d.keepMakers()
}

// keepMakers keeps the commit that made a state, if a later one that only set a tag stays. It costs
// no content. Without it the tag would seem to have made the state, and would count as a run.
func (d *decider) keepMakers() {
	for i, commit := range slices.Backward(d.Commits) {
		if i > 0 && commit.Same && commit.Run == nil && d.stays(i) {
			d.keepUnlessKept(i-1, "unchanged")
		}
	}
}

// keepUnchanged keeps the commits that show the same tree as a kept one before them. They cost no
// content, and without them that state could not be found by a later time.
//
// One that only announces a run goes with that run. Otherwise hosts with policies of their own would
// keep each other's announcements, and with them an expired state.
func (d *decider) keepUnchanged() {
	keptRuns := make(map[string]bool)
	for i, commit := range d.Commits {
		if commit.Run != nil && d.stays(i) {
			keptRuns[commit.Run.ID] = true
		}
	}
	for i := 1; i < len(d.Commits); i++ {
		run := d.Commits[i].Run
		if run != nil && !run.Finished && !d.Commits[i].Emptied && !keptRuns[run.ID] {
			continue
		}
		if d.Commits[i].Same && d.stays(i-1) && !slices.Contains(d.Drop, d.Commits[i].ID) {
			d.keepUnlessKept(i, "unchanged")
		}
	}
}

package retain

import (
	"slices"
)

// A job whose source or host keeps changing leaves a series behind at each change, and a series keeps its last runs for
// ever. Such a series is superseded: it has no name, and has not run since a later one began in its destination.
//
// A forget may delete the run with which the later series began. Its next run would then pass for a beginning, and jobs
// that merely take turns would supersede each other. So a beginning counts only while it is certain, and the decision that
// sees it for the last time marks the runs before it.

// MaxSuperseded is how many superseded series a destination may have before they are a [Pile]. It lets a job
// have a path for each day of the week.
const MaxSuperseded = 7

// Pile is a destination with too many superseded series. Their last runs cannot expire.
type Pile struct {
	Destination string
	Series      int
}

// findPiles returns the piles that a policy applies to, by destination, and the jobs in them.
func (d *decider) findPiles(series runsByJob) (piles []Pile, isPiled map[job]bool) {
	isTagged := make(map[int]bool)
	for _, pin := range d.Pins {
		if pin.Firm {
			d.eachPinned(pin, func(index int) { isTagged[index] = true })
		}
	}
	counts := func(run entry) bool { return d.stays(run.index) && !isTagged[run.index] } // a tagged run is meant to stay
	// Runs that have all only added files, as from camera cards, are no pile: the latest tree has those files anyway.
	dropsFiles := func(run entry) bool { return counts(run) && !d.Commits[run.index].Run.OnlyAdds }

	byDestination := make(map[string][]job)
	for j := range series {
		if j.kind == imports {
			byDestination[j.path] = append(byDestination[j.path], j)
		}
	}
	isPiled = make(map[job]bool)
	for _, path := range sortedKeys(byDestination) {
		isSuperseded := d.findSuperseded(byDestination[path], series)
		var piled []job
		keepsOldFiles := false
		for _, j := range byDestination[path] {
			if isSuperseded[j] && slices.ContainsFunc(series[j], counts) {
				piled = append(piled, j)
			}
			if isSuperseded[j] || d.hasRunOnce(j, series[j]) {
				keepsOldFiles = keepsOldFiles || slices.ContainsFunc(series[j], dropsFiles)
			}
		}
		if len(piled) <= MaxSuperseded || !keepsOldFiles || d.Rules.For(path).Empty() {
			continue
		}
		piles = append(piles, Pile{path, len(piled)})
		for _, j := range piled {
			isPiled[j] = true
		}
	}
	return piles, isPiled
}

// findSuperseded returns the superseded ones among the jobs of one destination, and marks their last runs where needed.
func (d *decider) findSuperseded(jobs []job, series runsByJob) map[job]bool {
	lastBeginning, lastFadingBeginning := -1, -1 // indexes of commits; the next decision is not certain of a fading one
	for _, j := range jobs {
		if d.ranBefore[j.key()] {
			continue
		}
		lastBeginning = max(lastBeginning, series[j][0].index)
		if len(series[j]) > 1 {
			lastFadingBeginning = max(lastFadingBeginning, series[j][0].index)
		}
	}
	isSuperseded := make(map[job]bool)
	for _, j := range jobs {
		last := series[j][len(series[j])-1].index
		origin := d.Commits[last].Run.Origins[PathKey(j.path)]
		isSuperseded[j] = origin.IsSuperseded || last < lastBeginning
		if !origin.IsSuperseded && last < lastFadingBeginning && d.stays(last) {
			origin.IsSuperseded = true
			d.setOrigin(last, j.path, origin)
		}
	}
	return isSuperseded
}

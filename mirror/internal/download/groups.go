package download

import (
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// groupedFlights holds the flights of one priority that wait for a download slot. The groups take turns, and each
// group's flights leave in the order of their arrival. The zero value is empty. It is guarded by Queue.mu.
type groupedFlights struct {
	byGroup map[string][]*Flight
	turns   []string // the keys of byGroup, the next to be served first
	count   int
}

func (g *groupedFlights) push(group string, f *Flight) {
	if g.byGroup == nil {
		g.byGroup = map[string][]*Flight{}
	}
	if len(g.byGroup[group]) == 0 {
		g.turns = append(g.turns, group)
	}
	g.byGroup[group] = append(g.byGroup[group], f)
	g.count++
}

// pop removes and returns the first flight of the next group that mayStart accepts, or nil if there is none.
func (g *groupedFlights) pop(mayStart func(group string) bool) *Flight {
	turn := slices.IndexFunc(g.turns, mayStart)
	if turn < 0 {
		return nil
	}
	group := g.turns[turn]
	g.turns = slices.Delete(g.turns, turn, turn+1)
	flights := g.byGroup[group]
	f := flights[0]
	flights[0] = nil
	g.count--
	if len(flights) == 1 {
		delete(g.byGroup, group)
		return f
	}
	g.byGroup[group] = flights[1:]
	g.turns = append(g.turns, group)
	return f
}

// takeAll removes and returns all flights.
func (g *groupedFlights) takeAll() (flights []*Flight) {
	for _, group := range g.turns {
		flights = append(flights, g.byGroup[group]...)
	}
	*g = groupedFlights{}
	return flights
}

// groupOf returns the group of the download of path. Without Config.GroupOf, all downloads form one group.
func (d *Queue) groupOf(path objectstore.Path) string {
	if d.GroupOf == nil {
		return ""
	}
	return d.GroupOf(path)
}

// isResting reports whether a group has no running flight. d.mu is held.
func (d *Queue) isResting(group string) bool { return d.runningByGroup[group] == 0 }

// hasStarvingGroup reports whether a group may take an extra slot: it has an urgent flight, and none that runs. d.mu
// is held.
func (d *Queue) hasStarvingGroup() bool {
	return d.GroupOf != nil && d.ExtraSlots > 0 && slices.ContainsFunc(d.urgentFlights.turns, d.isResting)
}

// takeFlight returns the flight that a worker runs next in its slot, or nil if no flight may start. With groups,
// the last of several slots is only for a group that has no running flight, so that one group's long downloads never
// hold all slots. A flight that is passed over is taken later, by a worker whose flight has ended. d.mu is held.
func (d *Queue) takeFlight() *Flight {
	isLastSlot := d.GroupOf != nil && d.MaxConcurrentGets > 1 && d.usedSlots >= d.MaxConcurrentGets
	isReserved := isLastSlot || d.hasStarvingGroup()
	mayStart := func(group string) bool { return !isReserved || d.isResting(group) }
	f := d.urgentFlights.pop(mayStart)
	if f == nil {
		f = d.backgroundFlights.pop(mayStart)
	}
	if f != nil {
		d.runningByGroup[d.groupOf(f.path)]++
	}
	return f
}

// leaveGroup records that a flight from takeFlight has ended.
func (d *Queue) leaveGroup(f *Flight) {
	group := d.groupOf(f.path)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runningByGroup[group]--
	if d.runningByGroup[group] == 0 {
		delete(d.runningByGroup, group)
	}
}

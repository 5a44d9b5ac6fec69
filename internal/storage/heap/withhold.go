package heap

import (
	"cmp"
	"slices"
)

// Withhold is called before SetLive or SetLiveLater, with records that an earlier writer retired
// and that somebody still reads. They count as retired again, instead of being free.
func (h *Heap) Withhold(records []Location) {
	tail := h.file.Tail()
	h.withheld = slices.DeleteFunc(slices.Clone(records), func(loc Location) bool {
		return !loc.valid() || loc.Offset != h.aligned(loc.Offset) || h.End(loc) > tail
	})
	slices.SortFunc(h.withheld, func(a, b Location) int { return cmp.Compare(a.Offset, b.Offset) })
}

// withWithheld adds the withheld records to the ranges in use, which are in order. It gives up
// those that overlap anything: a writer of an older release may have reused their space.
func (h *Heap) withWithheld(used []span) []span {
	if len(h.withheld) == 0 {
		return used
	}
	var all []span
	var intact []Location
	for _, loc := range h.withheld {
		s := span{loc.Offset, loc.Offset + h.span(loc)}
		for len(used) > 0 && used[0].begin < s.end {
			all = append(all, used[0])
			used = used[1:]
		}
		if len(all) == 0 || all[len(all)-1].end <= s.begin {
			all = append(all, s)
			intact = append(intact, loc)
		}
	}
	h.withheld = intact
	return append(all, used...)
}

// retireWithheld is called with h.mu held, once the free space is known.
func (h *Heap) retireWithheld() {
	h.retired = append(h.retired, h.withheld...)
	h.withheld = nil
}

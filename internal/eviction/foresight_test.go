package eviction_test

import (
	"cmp"
	"maps"
	"slices"
)

// The least possible number of requests is too hard to compute for objects of unequal sizes. withForesight stands in
// for it: the best of several caches that know the whole trace. Their writes leave copies for free.
func withForesight(t *trace) int64 {
	steps := slices.DeleteFunc(slices.Clone(t.steps), func(s step) bool { return s.verb == commit })
	least := evictingTheFarthest(t, steps)
	for period := len(steps); period >= 50; period /= 2 {
		least = min(least, planningEachPeriod(t, steps, period))
	}
	return least
}

// downloadRequests returns how many GETs the mirror takes to download an object.
func downloadRequests(o object) int64 { return (o.size + 8*mib - 1) / (8 * mib) }

// evictingTheFarthest is Belady's algorithm: at each miss, keep the objects that are read again soonest.
func evictingTheFarthest(t *trace, steps []step) (requests int64) {
	following, next := make([]int, len(steps)), map[int]int{}
	for i, s := range slices.Backward(steps) {
		following[i], next[s.object] = cmp.Or(next[s.object], len(steps)), i
	}
	kept := map[int]bool{}
	for i, s := range steps {
		next[s.object] = following[i]
		if kept[s.object] {
			continue
		}
		kept[s.object] = true
		kept = firstThatFit(t, kept, func(number int) float64 { return float64(next[number]) })
		switch {
		case s.verb == write:
		case kept[s.object]:
			requests += downloadRequests(t.objects[s.object])
		default:
			requests++
		}
	}
	return requests
}

// planningEachPeriod keeps, for each period of steps, the objects that save the most requests for their size.
func planningEachPeriod(t *trace, steps []step, period int) (requests int64) {
	kept := map[int]bool{}
	for part := range slices.Chunk(steps, period) {
		saved := map[int]int64{}
		for _, s := range part {
			if s.verb == write {
				kept[s.object] = true
				continue
			}
			saved[s.object]++
			requests++
		}
		for number := range saved {
			if !kept[number] {
				saved[number] = max(0, saved[number]-downloadRequests(t.objects[number]))
			}
			kept[number] = saved[number] > 0
		}
		maps.DeleteFunc(kept, func(_ int, isWorthIt bool) bool { return !isWorthIt })
		kept = firstThatFit(t, kept, func(number int) float64 { return -float64(saved[number]) / float64(t.objects[number].size) })
		for number := range kept {
			requests -= saved[number]
		}
	}
	return requests
}

// firstThatFit returns as many of the objects as the limit holds, those of the lowest rank first.
func firstThatFit(t *trace, objects map[int]bool, rank func(int) float64) map[int]bool {
	fitting, room := map[int]bool{}, t.limit
	byRank := func(a, b int) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), a-b) }
	for _, number := range slices.SortedFunc(maps.Keys(objects), byRank) {
		if t.objects[number].size <= room {
			room -= t.objects[number].size
			fitting[number] = true
		}
	}
	return fitting
}

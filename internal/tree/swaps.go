package tree

import "github.com/stardustdb/stardust/internal/digest"

// swaps finds the files that a swap of names has made anew (docs/decisions/0097-batches.md). One commit
// removes such a file and gives its name away. It also makes a file with the same content, under a
// name that another node leaves.
type swaps struct {
	removed, made map[handover]int64 // entities, or ambiguous
	first         map[int64]int64    // the first revision of each file
}

type handover struct {
	revision int64
	content  digest.Digest
}

// ambiguous stands for several files with one handover.
const ambiguous = -1

func newSwaps() *swaps {
	return &swaps{removed: make(map[handover]int64), made: make(map[handover]int64), first: make(map[int64]int64)}
}

// note looks for the commits in which a path went from one node to another.
func (s *swaps) note(history PathHistory) {
	for i, next := range history {
		first, known := s.first[next.Entity]
		if !known || next.Revision < first {
			s.first[next.Entity] = next.Revision
		}
		if i == 0 {
			continue
		}
		last := history[i-1]
		switch {
		case last.Entity == next.Entity || last.Until != next.Revision:
		case last.Removed && last.File:
			noteHandover(s.removed, handover{last.Until, last.Digest}, last.Entity)
		case !last.Removed && next.File:
			noteHandover(s.made, handover{last.Until, next.Digest}, next.Entity)
		}
	}
}

func noteHandover(entities map[handover]int64, h handover, entity int64) {
	if entities[h] != 0 {
		entity = ambiguous
	}
	entities[h] = entity
}

// sameFiles returns, for each entity, those that its file had just before and after it.
func (s *swaps) sameFiles() map[int64][]int64 {
	same := make(map[int64][]int64)
	for h, made := range s.made {
		removed := s.removed[h]
		if removed > 0 && s.first[made] == h.revision {
			same[made] = append(same[made], removed)
			same[removed] = append(same[removed], made)
		}
	}
	return same
}

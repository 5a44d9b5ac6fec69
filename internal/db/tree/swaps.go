package tree

import (
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const remadePrefix = "stardust/remade/"

// RemadeAnnotation returns the name of the annotation for a file that a swap of names has made anew
// (docs/design/decisions/transactions.md). The annotation's value is the entity that the file had first.
func RemadeAnnotation(entity int64) string { return remadePrefix + strconv.FormatInt(entity, 10) }

// addRemade links the entities that the [RemadeAnnotation] annotations of all kept revisions name.
func addRemade(v *catalog.View, same map[int64][]int64) error {
	return v.AttributeRows(catalog.Root, remadePrefix, func(annotation *catalog.AttributeRow) bool {
		made, errMade := strconv.ParseInt(strings.TrimPrefix(annotation.Name, remadePrefix), 10, 64)
		first, errFirst := strconv.ParseInt(string(annotation.Value), 10, 64)
		if errMade == nil && errFirst == nil {
			same[made], same[first] = append(same[made], first), append(same[first], made)
		}
		return true
	})
}

// swaps finds the files that releases up to 0.6 have made anew, without an annotation. In one commit, a new file
// takes the name of a node, which takes the name of another, and so on. The last of the nodes is removed, and has
// the content of the new file.
type swaps struct {
	taken map[arrival]handover
	first map[int64]int64   // the first revision of each node
	met   map[int64][]int64 // those that a node has taken a path from, or left one to
}

// arrival is a node that gets a path in a revision.
type arrival struct{ entity, revision int64 }

// handover says which node had that path until then.
type handover struct {
	from    int64
	removed bool
	// The contents of the node that goes and of the one that comes. That of a directory is zero.
	left, brought digest.Digest
}

func newSwaps() *swaps {
	return &swaps{taken: make(map[arrival]handover), first: make(map[int64]int64), met: make(map[int64][]int64)}
}

// recordHandovers looks for the commits in which a path went from one node to another.
func (s *swaps) recordHandovers(history PathHistory) {
	for i, next := range history {
		first, known := s.first[next.Entity]
		if !known || next.Revision < first {
			s.first[next.Entity] = next.Revision
		}
		if i == 0 {
			continue
		}
		last := history[i-1]
		if last.Entity != next.Entity && last.Until == next.Revision {
			s.taken[arrival{next.Entity, next.Revision}] = handover{last.Entity, last.Removed, last.Digest, next.Digest}
			s.met[last.Entity], s.met[next.Entity] = append(s.met[last.Entity], next.Entity), append(s.met[next.Entity], last.Entity)
		}
	}
}

// sameFiles adds to some links, for each entity, those that its file had just before and after it.
func (s *swaps) sameFiles(same map[int64][]int64) map[int64][]int64 {
	for made, h := range s.taken {
		if h.removed || h.brought == (digest.Digest{}) || s.first[made.entity] != made.revision {
			continue
		}
		last := s.endOfChain(h, made.revision)
		if last.removed && last.left == h.brought {
			same[made.entity] = append(same[made.entity], last.from)
			same[last.from] = append(same[last.from], made.entity)
		}
	}
	return same
}

// endOfChain follows the nodes that take each other's paths in a revision. It returns the handover
// of the one that is removed, or the zero value.
func (s *swaps) endOfChain(h handover, revision int64) handover {
	for range len(s.taken) { // the bound matters only where the history has gaps
		if h.removed || h.from == 0 {
			return h
		}
		h = s.taken[arrival{h.from, revision}]
	}
	return handover{}
}

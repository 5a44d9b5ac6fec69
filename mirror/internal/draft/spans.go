package draft

import (
	"slices"
	"sort"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// Span is the half-open byte range [From, To) of an object.
type Span struct{ From, To int64 }

// alignToPieces extends s to the boundaries of the 4 KiB checksum pieces that it touches. size is the object's
// size.
func (s Span) alignToPieces(size int64) Span {
	const last = local.PieceSize - 1
	return Span{s.From &^ last, min((s.To+last)&^last, size)}
}

// spanSet is a set of byte offsets, stored as sorted spans that neither overlap nor touch.
type spanSet []Span

// size returns how many bytes are in the set.
func (s spanSet) size() (total int64) {
	for _, x := range s {
		total += x.To - x.From
	}
	return total
}

// indexAfter returns the index of the first span that ends after the offset at.
func (s spanSet) indexAfter(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].To > at })
}

// firstMissing returns the lowest offset that is not below at and is not in the set.
func (s spanSet) firstMissing(at int64) int64 {
	i := s.indexAfter(at)
	if i < len(s) && s[i].From <= at {
		return s[i].To
	}
	return at
}

// firstGap returns the first range within [from, to) that is not in the set. If there is no such range, it returns
// the empty span [to, to).
func (s spanSet) firstGap(from, to int64) Span {
	from = min(s.firstMissing(from), to)
	i := s.indexAfter(from)
	if i < len(s) {
		to = max(from, min(to, s[i].From))
	}
	return Span{from, to}
}

// intersect returns the parts of the set that lie within bounds.
func (s spanSet) intersect(bounds Span) (found spanSet) {
	for _, x := range s[s.indexAfter(bounds.From):] {
		if x.From >= bounds.To {
			break
		}
		found = append(found, Span{max(x.From, bounds.From), min(x.To, bounds.To)})
	}
	return found
}

func (s *spanSet) add(added Span) {
	if added.From == added.To {
		return
	}
	first := s.indexAfter(added.From - 1)
	last := first
	for ; last < len(*s) && (*s)[last].From <= added.To; last++ {
		added = Span{min(added.From, (*s)[last].From), max(added.To, (*s)[last].To)}
	}
	*s = slices.Replace(*s, first, last, added)
}

func (s *spanSet) remove(removed Span) {
	var rest spanSet
	for _, x := range *s {
		rest.add(Span{min(x.From, removed.From), min(x.To, removed.From)})
		rest.add(Span{max(x.From, removed.To), max(x.To, removed.To)})
	}
	*s = rest
}

package draft

import (
	"slices"
	"sort"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// Span is the bytes [From, To) of an object.
type Span struct{ From, To int64 }

// wholePieces returns the pieces that a span of an object of size bytes touches.
func (s Span) wholePieces(size int64) Span {
	const last = local.PieceSize - 1
	return Span{s.From &^ last, min((s.To+last)&^last, size)}
}

// spans are a set of bytes, in order. No two of them touch.
type spans []Span

// size returns how many bytes are in the set.
func (s spans) size() (total int64) {
	for _, x := range s {
		total += x.To - x.From
	}
	return total
}

// after returns the index of the first span that ends after at.
func (s spans) after(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].To > at })
}

// skip returns the first offset from at on that is not in the set.
func (s spans) skip(at int64) int64 {
	i := s.after(at)
	if i < len(s) && s[i].From <= at {
		return s[i].To
	}
	return at
}

// gap returns the first bytes of [from, to) that are not in the set. It is empty, at to, if
// there are none.
func (s spans) gap(from, to int64) Span {
	from = min(s.skip(from), to)
	i := s.after(from)
	if i < len(s) {
		to = max(from, min(to, s[i].From))
	}
	return Span{from, to}
}

// within returns the bytes of a span that are in the set.
func (s spans) within(bounds Span) (found spans) {
	for _, x := range s[s.after(bounds.From):] {
		if x.From >= bounds.To {
			break
		}
		found = append(found, Span{max(x.From, bounds.From), min(x.To, bounds.To)})
	}
	return found
}

func (s *spans) add(added Span) {
	if added.From == added.To {
		return
	}
	first := s.after(added.From - 1)
	last := first
	for ; last < len(*s) && (*s)[last].From <= added.To; last++ {
		added = Span{min(added.From, (*s)[last].From), max(added.To, (*s)[last].To)}
	}
	*s = slices.Replace(*s, first, last, added)
}

func (s *spans) remove(removed Span) {
	var rest spans
	for _, x := range *s {
		rest.add(Span{min(x.From, removed.From), min(x.To, removed.From)})
		rest.add(Span{max(x.From, removed.To), max(x.To, removed.To)})
	}
	*s = rest
}

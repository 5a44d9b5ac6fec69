package mirror

import (
	"slices"
	"sort"
)

// span is the bytes [from, to) of an object.
type span struct{ from, to int64 }

// spans are a set of bytes, in order. No two of them touch.
type spans []span

// after returns the index of the first span that ends after at.
func (s spans) after(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].to > at })
}

// skip returns the first offset from at on that is not in the set.
func (s spans) skip(at int64) int64 {
	if i := s.after(at); i < len(s) && s[i].from <= at {
		return s[i].to
	}
	return at
}

// gap returns the first bytes of [from, to) that are not in the set. It is empty, at to, if
// there are none.
func (s spans) gap(from, to int64) span {
	from = min(s.skip(from), to)
	if i := s.after(from); i < len(s) {
		to = max(from, min(to, s[i].from))
	}
	return span{from, to}
}

func (s *spans) add(added span) {
	if added.from == added.to {
		return
	}
	first := s.after(added.from - 1)
	last := first
	for ; last < len(*s) && (*s)[last].from <= added.to; last++ {
		added = span{min(added.from, (*s)[last].from), max(added.to, (*s)[last].to)}
	}
	*s = slices.Replace(*s, first, last, added)
}

func (s *spans) remove(removed span) {
	var rest spans
	for _, x := range *s {
		rest.add(span{min(x.from, removed.from), min(x.to, removed.from)})
		rest.add(span{max(x.from, removed.to), max(x.to, removed.to)})
	}
	*s = rest
}

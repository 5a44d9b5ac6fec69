package valuekey

import (
	"slices"
	"sort"
	"strings"
)

// Range holds the keys from From up to, but not including, To.
type Range struct{ From, To string }

// Only returns the range that holds one key.
func Only(key string) Range { return Range{key, Next(key)} }

// Next returns the first string that sorts after a key.
func Next(key string) string { return key + "\x00" }

// All returns the range of all keys.
func All() Range { return Range{classNegative, classEnd} }

// Numbers returns the range of the keys of numbers.
func Numbers() Range { return Range{classNegative, classText} }

// Texts returns the range of the keys of text.
func Texts() Range { return Range{classText, classFalse} }

// Sortable returns the range of the keys by which results can be ordered: numbers, text, false and true.
func Sortable() Range { return Range{classNegative, classNull} }

// Scalars returns the range of the keys of all values but arrays and objects.
func Scalars() Range { return Range{classNegative, classArray} }

// Arrays returns the range of the one key that all arrays share.
func Arrays() Range { return Only(classArray) }

// Objects returns the range of the one key that all objects share.
func Objects() Range { return Only(classObject) }

// Contains reports whether a key lies in the range.
func (r Range) Contains(key string) bool { return r.From <= key && key < r.To }

// IsSingle reports whether From is the only key in the range.
func (r Range) IsSingle() bool { return r.To == Next(r.From) }

// Set is a set of keys, as ranges that ascend and do not overlap.
type Set []Range

// Union returns the set of the keys that lie in any of the ranges.
func Union(ranges ...Range) Set {
	var set Set
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return strings.Compare(a.From, b.From) }) {
		if r.From >= r.To {
			continue
		}
		last := len(set) - 1
		if last >= 0 && r.From <= set[last].To {
			set[last].To = max(set[last].To, r.To)
		} else {
			set = append(set, r)
		}
	}
	return set
}

// Contains reports whether a key is in the set.
func (s Set) Contains(key string) bool {
	i := sort.Search(len(s), func(i int) bool { return key < s[i].To })
	return i < len(s) && s[i].From <= key
}

// Intersect returns the set of the keys that are in both s and other.
func (s Set) Intersect(other ...Range) Set {
	var both Set
	for len(s) > 0 && len(other) > 0 {
		common := Range{max(s[0].From, other[0].From), min(s[0].To, other[0].To)}
		if common.From < common.To {
			both = append(both, common)
		}
		if s[0].To < other[0].To {
			s = s[1:]
		} else {
			other = other[1:]
		}
	}
	return both
}

// Complement returns the set of the keys that are not in s.
func (s Set) Complement() Set {
	gaps, from := make([]Range, 0, len(s)+1), All().From
	for _, r := range s {
		gaps = append(gaps, Range{from, r.From})
		from = r.To
	}
	return Union(append(gaps, Range{from, All().To})...)
}

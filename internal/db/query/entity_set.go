package query

import (
	"math/bits"
	"slices"
)

// entitySet collects entities in any order. After seal it is a set.
type entitySet struct {
	entities []int64
	isFull   bool // entities beyond maxListed were dropped
}

// add reports whether the set takes more entities.
func (e *entitySet) add(entity int64) bool {
	e.isFull = e.isFull || len(e.entities) == maxListed
	if !e.isFull {
		e.entities = append(e.entities, entity)
	}
	return !e.isFull
}

func (e *entitySet) addAll(entities []int64) {
	e.isFull = e.isFull || len(e.entities)+len(entities) > maxListed
	if !e.isFull {
		e.entities = append(e.entities, entities...)
	}
}

// bitmap has a bit for each entity from first on.
type bitmap struct {
	first int64
	words []uint64
}

// bitmapOf returns the bitmap of some entities, or nil if that would be larger than their list.
func bitmapOf(entities []int64) *bitmap {
	if len(entities) == 0 {
		return nil
	}
	first := slices.Min(entities)
	words := (slices.Max(entities)-first)/64 + 1
	if words > int64(len(entities)) {
		return nil
	}
	b := &bitmap{first, make([]uint64, words)}
	for _, entity := range entities {
		b.words[(entity-first)>>6] |= 1 << ((entity - first) & 63)
	}
	return b
}

func (b *bitmap) has(entity int64) bool {
	offset := uint64(entity - b.first)
	return offset>>6 < uint64(len(b.words)) && b.words[offset>>6]&(1<<(offset&63)) != 0
}

// membership returns [entitySet.has] for a set that will not change. It is faster for one with many entities.
func (e *entitySet) membership() func(entity int64) bool {
	if b := bitmapOf(e.entities); b != nil {
		return b.has
	}
	return e.has
}

func (e *entitySet) seal() {
	var b *bitmap
	if !slices.IsSorted(e.entities) {
		if b = bitmapOf(e.entities); b == nil {
			slices.Sort(e.entities)
		}
	}
	if b == nil {
		e.entities = slices.Compact(e.entities)
		return
	}
	e.entities = e.entities[:0]
	for i, word := range b.words {
		for ; word != 0; word &= word - 1 {
			e.entities = append(e.entities, b.first+int64(i<<6+bits.TrailingZeros64(word)))
		}
	}
}

// remove takes the entities of another set out of e.
func (e *entitySet) remove(other *entitySet) {
	if other.size() > maxOutside {
		e.entities = slices.DeleteFunc(e.entities, other.membership())
		return
	}
	for _, entity := range other.entities {
		if i, found := slices.BinarySearch(e.entities, entity); found {
			e.entities = slices.Delete(e.entities, i, i+1)
		}
	}
}

// intersect leaves in e only the entities of another set.
func (e *entitySet) intersect(other *entitySet) {
	has := other.membership()
	e.entities = slices.DeleteFunc(e.entities, func(entity int64) bool { return !has(entity) })
}

func (e *entitySet) has(entity int64) bool {
	_, found := slices.BinarySearch(e.entities, entity)
	return found
}

func (e *entitySet) size() int64 { return int64(len(e.entities)) }

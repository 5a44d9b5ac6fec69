package bucket

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

// maxRequestSize is the size in bytes at which a range is split, so that several connections can read it in
// parallel.
const maxRequestSize = 16 << 20

// Gaps that the reader may need later get one part in disorderedShare of the allowance.
const disorderedShare = 16

// PlanSparseReads is like [PlanReads], for a reader that may need only a little of each pack. It saves requests by
// reading across the narrowest gaps, until the gaps add up to the total size of the chunks. chunks must be in the order in
// which the reader needs them.
//
// The reader may ask for further chunks later, and should not get a byte twice. If it needs the chunks around a gap
// in their stored order, the gap holds what it has passed over, such as replaced versions. Any other gap may hold what it asks
// for next, so such gaps get only a small part of the allowance.
func PlanSparseReads(chunks []bucketformat.Chunk, sizes map[bucketformat.PackName]int64) (all PackReads) {
	neededBefore := make(map[int64]int64, len(chunks)) // the previous chunk of the same pack, by row
	lastOfPack := make(map[bucketformat.PackName]int64)
	for _, c := range chunks {
		neededBefore[c.Row], lastOfPack[c.Pack] = lastOfPack[c.Pack], c.Row
	}
	sortByLocation(chunks)
	isInOrder := func(i int) bool { return 0 < i && i < len(chunks) && neededBefore[chunks[i].Row] == chunks[i-1].Row }
	gaps := make([]int64, len(chunks)) // gaps[i] is the distance in bytes from the previous chunk to chunks[i]
	var narrow []int
	var allowance int64
	for i := range chunks {
		allowance += chunks[i].StoredSize
		if i == 0 || chunks[i].Pack != chunks[i-1].Pack {
			continue
		}
		end := chunks[i-1].Offset + chunks[i-1].StoredSize
		gaps[i] = chunks[i].Offset - end
		if end <= chunks[i].Offset && gaps[i] <= MaxReadGap {
			narrow = append(narrow, i)
		}
	}
	slices.SortStableFunc(narrow, func(i, j int) int { return cmp.Compare(gaps[i], gaps[j]) })
	joined, forDisordered := make([]bool, len(chunks)), allowance/disorderedShare
	for _, i := range narrow {
		if !isInOrder(i) || !isInOrder(i-1) && !isInOrder(i+1) { // two chunks alone may be in order by chance
			forDisordered -= gaps[i]
			if forDisordered < 0 {
				continue
			}
		}
		allowance -= gaps[i]
		joined[i] = allowance >= 0
	}
	begin := 0
	for i := 1; i <= len(chunks); i++ {
		if i == len(chunks) || !joined[i] || chunks[i].Offset-chunks[begin].Offset >= maxRequestSize {
			pack := chunks[begin].Pack
			all = append(all, PackRead{Pack: bucketformat.PackRef{Name: pack, Size: sizes[pack]}, Chunks: chunks[begin:i]})
			begin = i
		}
	}
	return all
}

// Bytes returns how many bytes of its pack the read still covers.
func (r *PackRead) Bytes() int64 {
	last := &r.Chunks[len(r.Chunks)-1]
	return last.Offset + last.StoredSize - r.Chunks[0].Offset
}

// IsPartial reports whether the read covers less than two thirds of its pack.
func (r *PackRead) IsPartial() bool { return 3*r.Bytes() < 2*r.Pack.Size }

func sortByLocation(chunks []bucketformat.Chunk) {
	slices.SortFunc(chunks, func(a, b bucketformat.Chunk) int {
		return cmp.Or(a.Pack.Compare(b.Pack), cmp.Compare(a.Offset, b.Offset))
	})
}

package bucket

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

// maxRequestSize is the size in bytes at which a range is split, so that several connections can read it in
// parallel.
const maxRequestSize = 16 << 20

// PlanSparseReads is like [PlanReads], for a reader that may need only a little of each pack. It saves requests by
// reading across the narrowest gaps, until the gaps add up to the total size of the chunks.
func PlanSparseReads(chunks []bucketformat.Chunk, sizes map[bucketformat.PackName]int64) (all PackReads) {
	sortByLocation(chunks)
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
	joined := make([]bool, len(chunks))
	for _, i := range narrow {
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

// IsPartial reports whether the read covers less than two thirds of its pack.
func (r *PackRead) IsPartial() bool {
	last := &r.Chunks[len(r.Chunks)-1]
	return 3*(last.Offset+last.StoredSize-r.Chunks[0].Offset) < 2*r.Pack.Size
}

func sortByLocation(chunks []bucketformat.Chunk) {
	slices.SortFunc(chunks, func(a, b bucketformat.Chunk) int {
		return cmp.Or(a.Pack.Compare(b.Pack), cmp.Compare(a.Offset, b.Offset))
	})
}

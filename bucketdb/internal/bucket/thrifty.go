package bucket

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

// longestRequest is the size in bytes from which a range is divided, so that several connections share it.
const longestRequest = 16 << 20

// ThriftyRequests is [RequestsFor] for a reader that may need only a little of each pack. It saves
// requests by reading across the narrowest gaps, until those add up to as much as the chunks.
func ThriftyRequests(chunks []bucketformat.Chunk, sizes map[bucketformat.Name]int64) (all Requests) {
	sortByPlace(chunks)
	gaps := make([]int64, len(chunks)) // before each chunk
	var narrow []int
	var allowance int64
	for i := range chunks {
		allowance += chunks[i].Stored
		if i == 0 || chunks[i].Pack != chunks[i-1].Pack {
			continue
		}
		end := chunks[i-1].Offset + chunks[i-1].Stored
		gaps[i] = chunks[i].Offset - end
		if end <= chunks[i].Offset && gaps[i] <= Nearby {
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
		if i == len(chunks) || !joined[i] || chunks[i].Offset-chunks[begin].Offset >= longestRequest {
			pack := chunks[begin].Pack
			all = append(all, Request{Pack: bucketformat.PackRef{Name: pack, Size: sizes[pack]}, Chunks: chunks[begin:i]})
			begin = i
		}
	}
	return all
}

// IsPartial reports whether a request reads less than two thirds of its pack.
func (r *Request) IsPartial() bool {
	last := &r.Chunks[len(r.Chunks)-1]
	return 3*(last.Offset+last.Stored-r.Chunks[0].Offset) < 2*r.Pack.Size
}

func sortByPlace(chunks []bucketformat.Chunk) {
	slices.SortFunc(chunks, func(a, b bucketformat.Chunk) int {
		return cmp.Or(a.Pack.Compare(b.Pack), cmp.Compare(a.Offset, b.Offset))
	})
}

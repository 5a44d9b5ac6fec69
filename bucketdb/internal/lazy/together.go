package lazy

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// maxRequestSize is the most bytes of a pack that one request reads.
const maxRequestSize = 32 << 20

// locatedChunk is a chunk together with its offset and size in its pack.
type locatedChunk struct {
	replica.Whereabouts
	entry   replica.PackEntry
	isFirst bool
}

// chunksForOneRead selects the chunks that one request reads: the first candidate, and those close to it in the
// same pack. It returns nil if the first candidate's location is unknown.
func chunksForOneRead(candidates []replica.Whereabouts) (near []locatedChunk) {
	if len(candidates) == 0 || candidates[0].Locations == nil {
		return nil
	}
	for i, w := range candidates {
		if w.Locations == nil || w.Locations.Pack != candidates[0].Locations.Pack {
			continue
		}
		at, _ := w.Locations.Find(w.Chunk.ID)
		near = append(near, locatedChunk{w, at, i == 0})
	}
	// A pack stores an upload's chunks only approximately in their order, so sort by offset.
	slices.SortStableFunc(near, func(a, b locatedChunk) int { return cmp.Compare(a.entry.Offset, b.entry.Offset) })
	// A file may repeat a chunk, such as a chunk of zeros, but a request reads each byte only once.
	near = slices.CompactFunc(near, func(a, b locatedChunk) bool { return a.Chunk.ID == b.Chunk.ID })
	begin := slices.IndexFunc(near, func(l locatedChunk) bool { return l.isFirst })
	end := begin + 1
	fits := func(from, to int) bool {
		return near[to].entry.Offset+near[to].entry.StoredSize-near[from].entry.Offset <= maxRequestSize
	}
	for end < len(near) && near[end].entry.Offset-near[end-1].end() <= bucket.MaxReadGap && fits(begin, end) {
		end++
	}
	for begin > 0 && near[begin].entry.Offset-near[begin-1].end() <= bucket.MaxReadGap && fits(begin-1, end-1) {
		begin--
	}
	return near[begin:end]
}

func (l *locatedChunk) end() int64 { return l.entry.Offset + l.entry.StoredSize }

// packReadOf returns the ranged GET for the chunks that chunksForOneRead selected.
func packReadOf(near []locatedChunk) bucket.PackRead {
	r := bucket.PackRead{Pack: bucketformat.PackRef{Name: near[0].Locations.Pack, Size: near[0].Locations.Size}}
	for i := range near {
		r.Chunks = append(r.Chunks, toLocatedChunk(&near[i].Whereabouts))
	}
	return r
}

// withRestOfPack returns the first candidate followed by all other chunks of its pack, if the file is set to
// KeepPacks. Otherwise, or if the lookup fails, it returns candidates unchanged.
func (f *Fetcher) withRestOfPack(ctx context.Context, candidates []replica.Whereabouts) []replica.Whereabouts {
	if f.keep != KeepPacks || candidates[0].Locations == nil {
		return candidates
	}
	return f.wholePackOf(ctx, candidates)
}

// wholePackOf is like withRestOfPack, whatever the file's setting. The first candidate must have a location.
func (f *Fetcher) wholePackOf(ctx context.Context, candidates []replica.Whereabouts) []replica.Whereabouts {
	first := candidates[0]
	var others []replica.ChunkRef
	// The file stores a pack's locations in runs of consecutive chunks, so walk the neighboring runs in both
	// directions.
	for _, direction := range []int64{-1, 1} {
		for run := first.Locations; run != nil && run.Pack == first.Locations.Pack; {
			for _, at := range run.Chunks {
				if (at.Chunk-first.Chunk.ID)*direction > 0 {
					others = append(others, replica.ChunkRef{Chunk: at.Chunk})
				}
			}
			edge := run.Chunks[0]
			if direction > 0 {
				edge = run.Chunks[len(run.Chunks)-1]
			}
			next, err := f.file.Whereabouts(ctx, []replica.ChunkRef{{Chunk: edge.Chunk + direction}})
			if err != nil {
				return candidates
			}
			run = next[0].Locations
		}
	}
	all, err := f.lookUpLocations(ctx, others)
	if err != nil {
		return candidates
	}
	forgotten := func(w replica.Whereabouts) bool { return w.Chunk.Size == 0 }
	return slices.Concat(candidates[:1], slices.DeleteFunc(all, forgotten))
}

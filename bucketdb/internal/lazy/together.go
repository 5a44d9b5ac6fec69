package lazy

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// maxRequest is how many bytes of a pack are read at once.
const maxRequest = 32 << 20

// located is a chunk and where it is.
type located struct {
	replica.Whereabouts
	at    replica.PackEntry
	first bool
}

// together returns the chunks that one request reads: the first, and those close to it in the same
// pack. It returns none if the place of the first is unknown.
func together(there []replica.Whereabouts) (near []located) {
	if len(there) == 0 || there[0].Locations == nil {
		return nil
	}
	for i, w := range there {
		if w.Locations == nil || w.Locations.Pack != there[0].Locations.Pack {
			continue
		}
		at, _ := w.Locations.Find(w.Chunk.ID)
		near = append(near, located{w, at, i == 0})
	}
	// An upload's chunks are stored in about their order, not exactly.
	slices.SortStableFunc(near, func(a, b located) int { return cmp.Compare(a.at.Offset, b.at.Offset) })
	// A file may repeat a chunk, as one of zeros, and a request passes each byte once.
	near = slices.CompactFunc(near, func(a, b located) bool { return a.Chunk.ID == b.Chunk.ID })
	begin := slices.IndexFunc(near, func(l located) bool { return l.first })
	end := begin + 1
	fits := func(from, to int) bool {
		return near[to].at.Offset+near[to].at.Stored-near[from].at.Offset <= maxRequest
	}
	for end < len(near) && near[end].at.Offset-near[end-1].end() <= bucket.Nearby && fits(begin, end) {
		end++
	}
	for begin > 0 && near[begin].at.Offset-near[begin-1].end() <= bucket.Nearby && fits(begin-1, end-1) {
		begin--
	}
	return near[begin:end]
}

func (l *located) end() int64 { return l.at.Offset + l.at.Stored }

// request returns the GET for what together returned.
func request(near []located) bucket.Request {
	r := bucket.Request{Pack: bucketformat.PackRef{Name: near[0].Locations.Pack, Size: near[0].Locations.Size}}
	for i := range near {
		r.Chunks = append(r.Chunks, chunkAt(&near[i].Whereabouts))
	}
	return r
}

// withPack returns, if the file keeps whole packs, the first chunk and then all others of its
// pack. Otherwise, or if they cannot be looked up, it returns the chunks as they are.
func (f *Fetcher) withPack(ctx context.Context, there []replica.Whereabouts) []replica.Whereabouts {
	first := there[0]
	if f.keep != Packs || first.Locations == nil {
		return there
	}
	var others []replica.ChunkRef
	// The file has a pack's places in runs of consecutive chunks.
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
				return there
			}
			run = next[0].Locations
		}
	}
	all, err := f.whereabouts(ctx, others)
	if err != nil {
		return there
	}
	forgotten := func(w replica.Whereabouts) bool { return w.Chunk.Size == 0 }
	return slices.Concat(there[:1], slices.DeleteFunc(all, forgotten))
}

package payload

import (
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// chunkRead is a chunk to be read in the background.
type chunkRead struct {
	at   span
	data []byte
	done func(row catalog.Chunk, err error) // gets what readChunk returns
}

// readAll reads chunks on goroutines of work: two on each where two hashes cost little more
// than one, and otherwise one.
func (s *Store) readAll(ctx context.Context, work *sync.WaitGroup, reads []chunkRead) {
	together := 1
	if digest.Interleaves() {
		together = 2
	}
	for group := range slices.Chunk(reads, together) {
		work.Go(func() {
			if len(group) == 2 && !group[0].at.byChecksum && s.readPair(ctx, [2]chunkRead(group)) {
				return
			}
			for _, r := range group {
				r.done(s.readChunk(ctx, r.at, r.data))
			}
		})
	}
}

// readPair completes two reads if both chunks are in the file and intact. It leaves all
// other cases to readChunk, and reports false then.
func (s *Store) readPair(ctx context.Context, pair [2]chunkRead) bool {
	var rows [2]catalog.Chunk
	for i, r := range pair {
		var err error
		rows[i], err = s.withChunk(ctx, r.at, func(h *heap.Heap, c *catalog.Chunk) error { return h.ReadUnhashed(Place(c), c.Digest, r.data) })
		if err != nil {
			return false
		}
	}
	if a, b := digest.OfBoth(pair[0].data, pair[1].data); a != rows[0].Digest || b != rows[1].Digest {
		return false
	}
	for i, r := range pair {
		r.done(rows[i], nil)
	}
	return true
}

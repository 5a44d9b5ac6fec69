package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// A read by checksum trusts a record whose header names the chunk's digest, and compares only the blocks that it
// needs with their checksums in that header.
//
// Invariant: no other read gets such bytes. They are cached as blocks, under keys that no chunk has.

// SetByChecksum says whether later reads of a waiting reader go by checksum. It may be called at any time.
func (r *Reader) SetByChecksum(on bool) { r.byChecksum.Store(on) }

// blockKey returns the key in the cache of the block that begins at an offset of a chunk.
func blockKey(row, begin int64) int64 { return -(row*(chunk.Max/blockSize) + begin/blockSize) }

// readByChecksum fills p from an offset of a chunk, and reports whether it could. If not, the ordinary
// read finds the chunk elsewhere, or says what is wrong.
func (r *Reader) readByChecksum(ctx context.Context, p []byte, at span, offset int64) bool {
	err := at.check()
	for len(p) > 0 && err == nil {
		begin := offset / blockSize * blockSize
		size := min(blockSize, at.size-begin)
		part := p[:min(int64(len(p)), begin+size-offset)]
		if !r.store.readCached(blockKey(at.row, begin), size, part, offset-begin) {
			var row catalog.Chunk
			row, err = r.store.withChunk(ctx, at, func(h *heap.Heap, c *catalog.Chunk) error { return r.loadBlock(h, c, part, offset) })
			at.hint = &row
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err == nil
}

// loadBlock fills p from one block of a chunk, and caches the block if there is room.
func (r *Reader) loadBlock(h *heap.Heap, c *catalog.Chunk, p []byte, offset int64) error {
	s, begin := r.store, offset/blockSize*blockSize
	size := min(blockSize, c.Size-begin)
	r.makeWay(size)
	b := s.memory.getSpare(size)
	if b == nil {
		return h.ReadAt(Place(c), c.Digest, p, offset)
	}
	defer s.drop(b)
	if err := h.ReadAt(Place(c), c.Digest, b.use(size), begin); err != nil {
		return err
	}
	copy(p, b.data[offset-begin:])
	s.keepChunk(blockKey(c.ID, begin), b)
	return nil
}

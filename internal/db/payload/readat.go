package payload

import (
	"context"
	"io"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ReadAt serves random reads: from the cache of verified chunks, from a chunk that it
// reads and verifies whole the first time, or, later, from the blocks of the file that
// hold the bytes and are unchanged.
func (r *Reader) ReadAt(ctx context.Context, p []byte, offset int64) (total int, err error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	if offset < 0 {
		return 0, fail(ErrArgument, "offset: %d is negative", offset)
	}
	if r.draft != nil {
		return r.draft.readAt(ctx, p, offset)
	}
	for total < len(p) {
		at := offset + int64(total)
		if at >= r.payload.Size {
			return total, io.EOF
		}
		s, err := r.locate(ctx, at)
		if err != nil {
			return total, err
		}
		part := p[total:min(int64(len(p)), int64(total)+s.end()-at)]
		if err := r.readSpan(ctx, part, s, at-s.start); err != nil {
			return total, r.store.gone(ctx, &r.payload, err)
		}
		total += len(part)
	}
	return total, nil
}

// readSpan fills p from an offset within one chunk.
func (r *Reader) readSpan(ctx context.Context, p []byte, at span, offset int64) error {
	if offset == 0 {
		r.reach(ctx, at)
	}
	s := r.store
	for ctx.Err() == nil {
		if done, err := s.readKnown(p, at, offset); done || err != nil {
			return err
		}
		if r.byChecksum.Load() && r.readByChecksum(ctx, p, at, offset) {
			return nil
		}
		other := s.loads.begin(at.row)
		if other == nil {
			return r.readFirst(ctx, p, at, offset)
		}
		select {
		case <-other:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// readKnown fills p from a chunk that was verified before, and reports whether it could.
func (s *Store) readKnown(p []byte, at span, offset int64) (bool, error) {
	if b, err := s.cachedChunk(at); b != nil || err != nil {
		if b != nil {
			copy(p, b.data[offset:])
			s.drop(b)
		}
		return b != nil, err
	}
	v, ok := s.vouched.get(at.row)
	if !ok || v.location.Size != at.size {
		return false, nil
	}
	s.used(at.row)
	// A block that does not match is not final: the chunk may have been healed, at
	// another place.
	return s.readBlocks(p, v, offset)
}

// readFirst fills p from a chunk whose load the caller began, and ends the load.
func (r *Reader) readFirst(ctx context.Context, p []byte, at span, offset int64) error {
	s := r.store
	defer s.loads.end(at.row)
	if err := at.check(); err != nil {
		return err
	}
	if err := s.loads.bytes.Acquire(ctx, at.size); err != nil {
		return err
	}
	defer s.loads.bytes.Release(at.size)
	r.makeWay(at.size)
	if r.waits {
		ctx = withWaiting(ctx)
	}
	b, err := s.memory.get(ctx, at.size, "a chunk")
	if err != nil {
		return err
	}
	defer s.drop(b)
	if err := s.load(ctx, at, b); err != nil {
		return err
	}
	copy(p, b.data[offset:])
	return nil
}

// reach notes that ReadAt is at the first byte of a chunk. If it came from the chunk before,
// it reads in sequence, as the programs on a mount do. The next chunks are then loaded in
// the background, and the last one leaves the cache, so that a scan reuses a few buffers
// and evicts nothing else. Between calls the reader holds no memory.
func (r *Reader) reach(ctx context.Context, at span) {
	s := r.store
	r.mu.Lock()
	last := r.reached
	r.reached = at
	r.mu.Unlock()
	if at.start == 0 || last.end() != at.start {
		return
	}
	if last.row != at.row && s.vouched.has(last.row) {
		if b, ok := s.cache.take(last.row); ok {
			s.uncached(b)
		}
	}
	s.expect(ctx, at)
	if r.byChecksum.Load() {
		return
	}
	// This end moves by two chunks at every other call, so that they are read as a pair.
	r.prefetch(ctx, at.next[:min(len(at.next), readAheadChunks+len(at.next)%2)])
}

// prefetch loads the chunks that are not known in the background, as far as memory allows.
func (r *Reader) prefetch(ctx context.Context, chunks []catalog.ChunkRef) {
	s := r.store
	r.mu.Lock()
	defer r.mu.Unlock()
	var reads []chunkRead
	for _, c := range chunks {
		at := span{row: c.Chunk, size: c.Size}
		if r.closed.Load() || at.check() != nil || s.cache.has(at.row) || s.vouched.has(at.row) || s.loads.begin(at.row) != nil {
			continue
		}
		r.makeWay(at.size)
		b := s.memory.getAhead(at.size)
		if b == nil {
			s.loads.end(at.row)
			break
		}
		reads = append(reads, chunkRead{at, b.use(at.size), func(row catalog.Chunk, err error) {
			defer s.loads.end(at.row)
			defer s.memory.settle(b.size())
			defer s.drop(b)
			if err == nil { // or else the read itself will come across it
				s.loaded(&row, b)
			}
		}})
	}
	s.readAll(ctx, &r.prefetches, reads)
}

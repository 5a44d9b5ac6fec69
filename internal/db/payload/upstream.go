package payload

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Upstream provides content that is missing from the file or damaged. Its methods may be
// called concurrently.
type Upstream interface {
	// Read fills data with the bytes of a chunk, verified against its digest. The error
	// wraps ErrNotLocal when the upstream does not have them either.
	Read(ctx context.Context, c *catalog.Chunk, data []byte) error
	// Expect says that chunks will be read soon, in this order. It does not wait for them.
	Expect(ctx context.Context, chunks []catalog.ChunkRef)
	// Used says that a chunk that is in the file was read.
	Used(chunk int64)
}

// attached is an Upstream.
type attached struct{ Upstream }

// SetUpstream directs reads of missing content to an Upstream; nil turns that off.
func (s *Store) SetUpstream(r Upstream) {
	if r == nil {
		s.upstream.Store(nil)
		return
	}
	s.upstream.Store(&attached{r})
}

func notLocal(c *catalog.Chunk) error {
	return fail(ErrNotLocal, "the file has only a part of its content, and chunk %v is only in the bucket; open the file with the bucket", c.Digest)
}

// readUpstream fills data with a chunk that could not be read here. Its error is
// that of the failed read unless the chunk is elsewhere.
func (s *Store) readUpstream(ctx context.Context, c *catalog.Chunk, data []byte, failed error) error {
	r := s.upstream.Load()
	damaged := IsDamage(failed)
	if r == nil || !damaged && !errors.Is(failed, ErrNotLocal) {
		return failed
	}
	err := r.Read(ctx, c, data)
	if damaged && err != nil && ctx.Err() == nil {
		return failed
	}
	return err
}

func (s *Store) used(chunk int64) {
	if r := s.upstream.Load(); r != nil {
		r.Used(chunk)
	}
}

// How far ahead of a reader chunks are announced: as much as it has read, within these
// bounds.
const (
	leastExpected = 4 << 20
	mostExpected  = 16 << 20
)

// expect says that a chunk is about to be read, and then the chunks that follow it.
func (s *Store) expect(ctx context.Context, at span) {
	r := s.upstream.Load()
	if r == nil || s.cache.has(at.row) {
		return
	}
	room := min(max(at.start, leastExpected), mostExpected)
	chunks := []catalog.ChunkRef{{Chunk: at.row, Size: at.size}}
	for _, e := range at.next {
		if room -= e.Size; room < 0 {
			break
		}
		chunks = append(chunks, e)
	}
	r.Expect(ctx, chunks)
}

// Expect passes another process's announcement on to the upstream.
func (s *Store) Expect(ctx context.Context, chunks []catalog.ChunkRef) {
	if r := s.upstream.Load(); r != nil {
		r.Expect(ctx, chunks)
	}
}

// Offer puts the verified bytes of a chunk into the cache, if there is unused room.
func (s *Store) Offer(chunk int64, data []byte) {
	b := s.memory.getAhead(int64(len(data)))
	if b == nil {
		return
	}
	size := b.size()
	b.refs.Store(1)
	b.data = append(b.data[:0], data...)
	s.keepChunk(chunk, b)
	s.drop(b)
	s.memory.settle(size)
}

package payload

import (
	"context"
	"math/bits"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// A payload of one chunk enters the cache of verified chunks when it is read whole for the second time.
// So a single pass over many files copies nothing more, and evicts nothing. Streams pass such entries by.
//
// The cache is asked only for a chunk that a lookup has just found, so it never shows what was forgotten.

const (
	// seenRows is how many chunk rows the store tells apart. A row that is taken for another is only cached early.
	seenRows = 1 << 20
	// mostSeen is after how many first reads the store forgets them all, which keeps such mistakes rare.
	mostSeen = seenRows / 4
)

// seen has a bit for each chunk that was read whole, and is not in the cache.
type seen struct {
	bits  [seenRows / 32]atomic.Uint32
	count atomic.Int64
}

// again notes a read of a chunk, and reports whether it is the second. The next counts as a first one.
func (s *seen) again(row int64) bool {
	at := uint64(row) % seenRows
	word, bit := &s.bits[at/32], uint32(1)<<(at%32)
	if word.Load()&bit != 0 {
		word.And(^bit)
		return true
	}
	if s.count.Add(1)%mostSeen == 0 {
		for i := range s.bits {
			s.bits[i].Store(0)
		}
	}
	word.Or(bit)
	return false
}

// NewWholeReader is NewReader for a caller that reads all of the payload at once. If that has one chunk, the
// caller must use [Reader.ReadAll], whose bytes may come from memory.
func (s *Store) NewWholeReader(l *catalog.Lookup, c *catalog.Content) (*Reader, error) {
	b, cached := s.cache.get(c.Only.ID)
	if cached && int64(len(b.data)) == c.Size {
		s.noteRead(c.Size)
		s.used(c.Only.ID)
		return &Reader{store: s, payload: c.Payload, only: &c.Only, cached: b}, nil // which needs no pin
	}
	if cached {
		s.drop(b)
	}
	r, err := s.NewReader(l, c)
	if err != nil {
		return nil, err
	}
	r.whole = true
	return r, nil
}

// isAppended reports whether the payload is small, and has several chunks because an append has cut it.
func (r *Reader) isAppended() bool {
	if r.payload.Size > chunk.Max || r.segment == nil || len(r.segment.Entries) < 2 {
		return false
	}
	lastButOne := r.segment.Entries[len(r.segment.Entries)-2]
	return bits.OnesCount64(uint64(lastButOne.Size)) == 1
}

// readAppended fills data with such a payload. It is cached like one of a single chunk.
func (r *Reader) readAppended(ctx context.Context, data []byte) error {
	for offset := int64(0); offset < r.payload.Size; {
		at, err := r.locate(ctx, offset)
		if err != nil {
			return err
		}
		offset = at.end()
		if r.store.readCached(at.row, at.size, data[at.start:offset], 0) {
			r.store.used(at.row)
		} else if err := r.readRepeated(ctx, at, data[at.start:offset]); err != nil {
			return err
		}
	}
	return nil
}

// readRepeated fills data with a chunk that the cache lacks, and adds it there if this is its second read.
func (r *Reader) readRepeated(ctx context.Context, at span, data []byte) error {
	s := r.store
	s.expect(ctx, at)
	var b *buffer
	if r.whole && at.check() == nil && s.seen.again(at.row) {
		b = s.memory.getSpare(at.size)
	}
	if b == nil {
		at.byChecksum = r.byChecksum.Load()
		_, err := s.readChunk(ctx, at, data)
		return err
	}
	defer s.drop(b)
	// The cache's own copy is verified, since the caller can change data at any time.
	_, err := s.readChunk(ctx, at, b.use(at.size))
	if err != nil {
		return err
	}
	copy(data, b.data)
	b.repeated = true
	s.keepChunk(at.row, b)
	return nil
}

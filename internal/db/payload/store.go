package payload

import (
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Store stores payloads. All methods may be called concurrently.
type Store struct {
	catalog *catalog.Catalog
	heap    *heap.Heap
	log     *slog.Logger

	memory     *memory
	processors *processors
	cache      *cache[*buffer] // the bytes of verified chunks by their rows, and of blocks by blockKey
	vouched    *cache[*vouched]
	seen       seen
	seed       uint64    // of the hashes of vouched blocks
	scratch    sync.Pool // of *[blockSize]byte
	aheads     aheads
	loads      loads
	countPin   func(payload int64, change int)
	relied     relied
	upstream   atomic.Pointer[attached]
	spiller    atomic.Pointer[spiller]
	uploader   atomic.Pointer[Uploader]
	holder     Holder        // nil unless this process is a guest
	drafts     atomic.Uint64 // the last one's number

	// Of waiting uploads and readers.
	streaming, draining slots
	pieces              sync.Pool    // of *[spoolPiece]byte
	copies              sync.Pool    // of *[largeCopy]byte
	largeCopies         atomic.Int32 // how many of those are in use

	flushers sync.Map // a set of Flusher
	offered  sync.Map // of *sharedRecord, by digest
}

// New returns the store in a catalog and a heap, which stay the caller's to
// close. Uploads, reads and the caches take at most memory bytes together.
func New(c *catalog.Catalog, h *heap.Heap, memory int64, log *slog.Logger) *Store {
	s := &Store{
		catalog: c, heap: h, log: log, seed: rand.Uint64(), processors: newProcessors(),
		cache:    newCache((*buffer).size, func(b *buffer) { b.refs.Add(1) }),
		vouched:  newCache((*vouched).cost, func(*vouched) {}),
		countPin: func(int64, int) {},
		loads:    loads{ended: make(map[int64]chan struct{})},
	}
	s.loads.bytes = semaphore.NewWeighted(max(memory/2, chunk.Max))
	s.scratch.New = func() any { return new([blockSize]byte) }
	s.pieces.New = func() any { return new([spoolPiece]byte) }
	s.copies.New = func() any { return new([largeCopy]byte) }
	s.streaming, s.draining = newSlots(memory)
	s.memory = newMemory(memory, func() bool { return s.uncache() || s.forgetVouched() || c.DropCache() || s.aheads.reclaim(s) })
	c.SetBudget(s.memory)
	return s
}

// Uploads returns how many large uploads the memory has room for in parallel, each at
// full speed.
func (s *Store) Uploads() int64 { return s.memory.limit / (pipelineBuffers * workingBuffer) }

// Held returns how many bytes of memory are in use other than by the caches.
func (s *Store) Held() int64 { return s.memory.held() }

// cachedChunk returns the bytes of a verified chunk, which the caller drops, or
// nil when the cache does not have them for a stream.
func (s *Store) cachedChunk(at span) (*buffer, error) {
	b, ok := s.cache.get(at.row)
	if !ok {
		return nil, nil
	}
	if b.repeated {
		s.drop(b)
		return nil, nil
	}
	if size := int64(len(b.data)); size != at.size {
		s.drop(b)
		return nil, at.wrongSize(size)
	}
	return b, nil
}

// readCached fills p from an offset of an entry of the cache, which must have a size, and reports whether that is there.
func (s *Store) readCached(key, size int64, p []byte, offset int64) bool {
	b, ok := s.cache.get(key)
	if !ok {
		return false
	}
	defer s.drop(b)
	return int64(len(b.data)) == size && copy(p, b.data[offset:]) == len(p)
}

// keepChunk puts the bytes of a verified chunk into the cache.
func (s *Store) keepChunk(row int64, b *buffer) {
	b.refs.Add(1)
	s.memory.keep(b.size())
	if old, replaced := s.cache.put(row, b); replaced {
		s.uncached(old)
	}
	s.memory.offer()
}

// uncache drops the least recently used chunk from the cache.
func (s *Store) uncache() bool {
	b, ok := s.cache.evict()
	if ok {
		s.uncached(b)
	}
	return ok
}

// Uncache drops chunks that were forgotten from the caches, which would otherwise fill with them.
func (s *Store) Uncache(chunks []catalog.Chunk) {
	for i := range chunks {
		if b, ok := s.cache.take(chunks[i].ID); ok {
			s.uncached(b)
		}
		for begin := int64(0); begin < chunks[i].Size; begin += blockSize {
			b, ok := s.cache.take(blockKey(chunks[i].ID, begin))
			if ok {
				s.uncached(b)
			}
		}
		if v, ok := s.vouched.take(chunks[i].ID); ok {
			s.memory.evicted(v.cost())
		}
	}
}

// DropCaches gives back the memory of a store that has little left to do.
func (s *Store) DropCaches() {
	for s.uncache() || s.forgetVouched() || s.catalog.DropCache() {
	}
}

// Cached returns how many bytes of memory the caches have.
func (s *Store) Cached() int64 { return s.cache.size() + s.vouched.size() }

func (s *Store) uncached(b *buffer) {
	s.memory.keep(-b.size())
	s.drop(b)
}

// drop ends a use of a buffer. The last use gives it back.
func (s *Store) drop(b *buffer) {
	if b.refs.Add(-1) == 0 {
		s.memory.put(b)
	}
}

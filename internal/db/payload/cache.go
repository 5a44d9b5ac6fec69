package payload

import (
	"container/list"
	"context"
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// cache is an LRU cache of per-chunk values, keyed by row id. The values are immutable, so a reader may keep using
// a value after its eviction. The cache does no budget accounting: callers reserve memory before put, and release
// the memory of each value that is removed.
type cache[V any] struct {
	cost   func(V) int64 // returns a value's memory use in bytes
	retain func(V)       // called by get, so that the value's memory is not recycled while it is in use

	mu    sync.Mutex
	items map[int64]*list.Element
	lru   *list.List // of cacheEntry[V], the most recently used first
	bytes int64
}

type cacheEntry[V any] struct {
	row   int64
	value V
}

func newCache[V any](cost func(V) int64, retain func(V)) *cache[V] {
	return &cache[V]{cost: cost, retain: retain, items: make(map[int64]*list.Element), lru: list.New()}
}

// get returns the value cached for a row, after calling retain on the value. ok is false if the row is not cached.
func (c *cache[V]) get(row int64) (v V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.items[row]
	if !ok {
		return v, false
	}
	c.lru.MoveToFront(e)
	v = e.Value.(cacheEntry[V]).value
	c.retain(v)
	return v, true
}

// has reports whether a row is cached, without changing the LRU order.
func (c *cache[V]) has(row int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[row] != nil
}

// take removes and returns the value cached for a row. The caller releases the value's memory.
func (c *cache[V]) take(row int64) (old V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.items[row]; ok {
		return c.remove(e), true
	}
	return old, false
}

// put caches a value whose memory the caller has reserved. It returns the row's previous value, if any, whose
// memory the caller releases.
func (c *cache[V]) put(row int64, v V) (old V, replaced bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.items[row]; ok {
		old, replaced = c.remove(e), true
	}
	c.items[row] = c.lru.PushFront(cacheEntry[V]{row, v})
	c.bytes += c.cost(v)
	return old, replaced
}

// evict removes and returns the least recently used value, or reports false if the cache is empty. The caller
// releases the value's memory.
func (c *cache[V]) evict() (old V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.lru.Back()
	if last == nil {
		return old, false
	}
	return c.remove(last), true
}

func (c *cache[V]) remove(e *list.Element) V {
	item := c.lru.Remove(e).(cacheEntry[V])
	delete(c.items, item.row)
	c.bytes -= c.cost(item.value)
	return item.value
}

func (c *cache[V]) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// pendingLoads tracks the chunks that are being read into the cache. Concurrent reads of one chunk wait for a
// single load, so that the chunk is hashed only once.
type pendingLoads struct {
	// budget limits concurrent loads to half of the memory budget. A burst of loads would otherwise take the whole
	// budget, and evict the cached block hashes.
	budget *semaphore.Weighted

	mu        sync.Mutex
	doneByRow map[int64]chan struct{} // by row id; closed when the chunk's load ends
}

// begin returns nil if no other goroutine is loading the chunk. The caller must then load the chunk and call end.
// Otherwise begin returns a channel that is closed when the other load has succeeded or failed.
func (l *pendingLoads) begin(row int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	other := l.doneByRow[row]
	if other == nil {
		l.doneByRow[row] = make(chan struct{})
	}
	return other
}

func (l *pendingLoads) end(row int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.doneByRow[row])
	delete(l.doneByRow, row)
}

// load reads a chunk into the empty buffer b, verifies the chunk, and caches it. The caller must call
// releaseBuffer, even after an error.
func (s *Store) load(ctx context.Context, at chunkSpan, b *buffer) error {
	row, err := s.readChunk(ctx, at, b.initForUse(at.size))
	if err == nil {
		s.cacheVerified(&row, b)
	}
	return err
}

// cacheVerified caches a chunk that was just verified. For a chunk in the database file, it also caches the block
// hashes.
func (s *Store) cacheVerified(row *catalog.Chunk, b *buffer) {
	if row.IsLocal() {
		s.cacheBlockHashes(row, b.data)
	}
	s.addToCache(row.ID, b)
}

// Caching of whole-payload reads.
//
// A payload of one chunk enters the chunk cache when it is read whole for the second time. So a single pass over
// many files makes no extra copies, and evicts nothing. Streaming reads ignore these cache entries.
//
// The cache is consulted only for a chunk that a catalog lookup has just found. So the cache never returns content
// that a forget has deleted.

const (
	// firstReadBits is the number of bits in a firstReadFilter. If two chunks share a bit, one of them is merely
	// cached a read too early.
	firstReadBits = 1 << 20
	// firstReadsPerReset is the number of first reads after which a firstReadFilter is cleared, to keep collisions
	// rare.
	firstReadsPerReset = firstReadBits / 4
)

// firstReadFilter remembers, approximately, which chunks have been read whole once and are not cached yet. It has
// one bit per row id, modulo firstReadBits.
type firstReadFilter struct {
	bits  [firstReadBits / 32]atomic.Uint32
	count atomic.Int64
}

// isSecondRead records a read of a chunk, and reports whether it is the chunk's second read. A third read counts as
// a first read again.
func (s *firstReadFilter) isSecondRead(row int64) bool {
	at := uint64(row) % firstReadBits
	word, bit := &s.bits[at/32], uint32(1)<<(at%32)
	if word.Load()&bit != 0 {
		word.And(^bit)
		return true
	}
	if s.count.Add(1)%firstReadsPerReset == 0 {
		for i := range s.bits {
			s.bits[i].Store(0)
		}
	}
	word.Or(bit)
	return false
}

// NewWholeReader opens a payload like NewReader, for a caller that reads the whole payload at once. If the payload
// has one chunk, the caller must use [Reader.ReadAll], which may serve the bytes from the cache.
func (s *Store) NewWholeReader(l *catalog.Lookup, c *catalog.Content) (*Reader, error) {
	b, cached := s.cache.get(c.SingleChunk.ID)
	if cached && int64(len(b.data)) == c.Size {
		s.countSmallRead(c.Size)
		s.reportUse(c.SingleChunk.ID)
		return &Reader{store: s, payload: c.Payload, singleChunk: &c.SingleChunk, cached: b}, nil // a reader of cached bytes needs no pin
	}
	if cached {
		s.releaseBuffer(b)
	}
	r, err := s.NewReader(l, c)
	if err != nil {
		return nil, err
	}
	r.readsWhole = true
	return r, nil
}

// isSplitByAppend reports whether the payload would fit in one chunk, but has several because it was written by an
// append.
func (r *Reader) isSplitByAppend() bool {
	if r.payload.Size > chunk.Max || r.segment == nil || len(r.segment.Entries) < 2 {
		return false
	}
	lastButOne := r.segment.Entries[len(r.segment.Entries)-2]
	return bits.OnesCount64(uint64(lastButOne.Size)) == 1
}

// readSplitByAppend fills data with a payload for which isSplitByAppend is true. Each chunk is cached on its second
// read, like a payload of one chunk.
func (r *Reader) readSplitByAppend(ctx context.Context, data []byte) error {
	for offset := int64(0); offset < r.payload.Size; {
		r.expect(ctx, offset, r.payload.Size)
		at, err := r.locate(ctx, offset)
		if err != nil {
			return err
		}
		offset = at.end()
		if r.store.readCached(at.row, at.size, data[at.start:offset], 0) {
			r.store.reportUse(at.row)
		} else if err := r.readAndCacheIfRepeated(ctx, at, data[at.start:offset]); err != nil {
			return err
		}
	}
	return nil
}

// readAndCacheIfRepeated fills data with a chunk that is not cached. On the chunk's second whole-payload read, it
// also caches the chunk.
func (r *Reader) readAndCacheIfRepeated(ctx context.Context, at chunkSpan, data []byte) error {
	s := r.store
	var b *buffer
	if r.readsWhole && at.checkSize() == nil && s.firstReads.isSecondRead(at.row) {
		b = s.memory.getForCache(at.size)
	}
	if b == nil {
		at.checksumsOnly = r.checksumsOnly.Load()
		_, err := s.readChunk(ctx, at, data)
		return err
	}
	defer s.releaseBuffer(b)
	// Read and verify into the cache's buffer, not into data, since the caller can change data at any time.
	_, err := s.readChunk(ctx, at, b.initForUse(at.size))
	if err != nil {
		return err
	}
	copy(data, b.data)
	b.isForWholeReads = true
	s.addToCache(at.row, b)
	return nil
}

// blockSize is the unit, in bytes, in which a random read reads and checks a part of a chunk.
const blockSize = heap.BlockSize

// blockHashes has the location of a chunk that matched its digest, and a hash of each block of the chunk. With
// these, a later read of a few bytes need not read and verify the whole chunk. The hashes are computed from the
// verified bytes, with a random seed that is not stored in the database file. So a read notices even another valid
// record, with matching checksums, at that location. The hashes are not cryptographic
// (docs/design/decisions/chunks.md).
type blockHashes struct {
	location heap.Location
	blocks   []uint64
}

// cost returns how many bytes of the memory budget the hashes use, including their cache entry.
func (v *blockHashes) cost() int64 {
	const entry = 128 // overhead of the map, list and slices
	return int64(unsafe.Sizeof(*v)) + 8*int64(cap(v.blocks)) + entry
}

// cacheBlockHashes computes and caches the block hashes of a chunk whose bytes have just been verified. It caches
// nothing if the memory budget is exhausted.
func (s *Store) cacheBlockHashes(c *catalog.Chunk, data []byte) {
	v := &blockHashes{
		location: RecordLocation(c),
		blocks:   make([]uint64, 0, (len(data)+blockSize-1)/blockSize),
	}
	for rest := data; len(rest) > 0; {
		n := min(blockSize, len(rest))
		v.blocks = append(v.blocks, xxh3.HashSeed(rest[:n], s.hashSeed))
		rest = rest[n:]
	}
	if !s.memory.reserve(v.cost()) {
		return
	}
	s.memory.addCacheBytes(v.cost())
	if old, replaced := s.blockHashes.put(c.ID, v); replaced {
		s.memory.releaseCacheBytes(old.cost())
	}
	for s.blockHashes.size() > s.memory.limit/blockHashBudgetDivisor && s.evictBlockHashes() {
	}
}

// evictBlockHashes evicts the block hashes of the least recently read chunk. It reports false if there are none.
func (s *Store) evictBlockHashes() bool {
	v, ok := s.blockHashes.evict()
	if ok {
		s.memory.releaseCacheBytes(v.cost())
	}
	return ok
}

// Block hashes may use 1/blockHashBudgetDivisor of the memory budget. With a budget of 256 MiB, they cover about
// 100 GiB of content.
const blockHashBudgetDivisor = 8

// readBlocks fills p from an offset of a chunk. It reads only the blocks that overlap p, and checks each block
// against its hash in v. It reports false if a block has changed; the caller must then verify the whole chunk.
func (s *Store) readBlocks(p []byte, v *blockHashes, offset int64) (bool, error) {
	var scratch *[blockSize]byte
	for len(p) > 0 {
		begin := offset / blockSize * blockSize
		size := min(blockSize, v.location.Size-begin)
		whole := offset == begin && int64(len(p)) >= size
		block := p
		if whole {
			block = p[:size]
		} else {
			if scratch == nil {
				scratch = s.blockBuffers.Get().(*[blockSize]byte)
				defer s.blockBuffers.Put(scratch)
			}
			block = scratch[:size]
		}
		err := s.heap.ReadRaw(v.location, block, begin)
		if IsDamage(err) || err == nil && xxh3.HashSeed(block, s.hashSeed) != v.blocks[begin/blockSize] {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		n := len(block)
		if !whole {
			n = copy(p, block[offset-begin:])
		}
		p = p[n:]
		offset += int64(n)
	}
	return true, nil
}

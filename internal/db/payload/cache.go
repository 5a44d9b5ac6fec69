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

// cache holds per-chunk values by row, the most recently used first. Its values are
// immutable, so a reader may keep using evicted ones. Its memory is reserved by the
// callers of put, and returned by evict.
type cache[V any] struct {
	cost func(V) int64 // in bytes
	hold func(V)       // keeps a value that get returns from being used again

	mu     sync.Mutex
	items  map[int64]*list.Element
	recent *list.List // of cached[V]
	bytes  int64
}

type cached[V any] struct {
	row   int64
	value V
}

func newCache[V any](cost func(V) int64, hold func(V)) *cache[V] {
	return &cache[V]{cost: cost, hold: hold, items: make(map[int64]*list.Element), recent: list.New()}
}

// get returns what is kept for a row, held, and whether there is anything.
func (c *cache[V]) get(row int64) (v V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.items[row]
	if !ok {
		return v, false
	}
	c.recent.MoveToFront(e)
	v = e.Value.(cached[V]).value
	c.hold(v)
	return v, true
}

// has reports whether anything is kept for a row. That does not count as a use.
func (c *cache[V]) has(row int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[row] != nil
}

// take is evict for the value of a row.
func (c *cache[V]) take(row int64) (old V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.items[row]; ok {
		return c.remove(e), true
	}
	return old, false
}

// put takes over a value, with the memory reserved for it. It returns the row's
// previous value, if any.
func (c *cache[V]) put(row int64, v V) (old V, replaced bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.items[row]; ok {
		old, replaced = c.remove(e), true
	}
	c.items[row] = c.recent.PushFront(cached[V]{row, v})
	c.bytes += c.cost(v)
	return old, replaced
}

// evict forgets the least recently used value, and reports false when there is
// none. The caller gives back what put and evict return.
func (c *cache[V]) evict() (old V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.recent.Back()
	if last == nil {
		return old, false
	}
	return c.remove(last), true
}

func (c *cache[V]) remove(e *list.Element) V {
	item := c.recent.Remove(e).(cached[V])
	delete(c.items, item.row)
	c.bytes -= c.cost(item.value)
	return item.value
}

func (c *cache[V]) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// loads are the chunks on their way into the cache. Reads that need one at the same time
// wait for it, so that it is hashed once.
type loads struct {
	// bytes makes callers queue for half of the budget. A burst of them would otherwise take all
	// of it, and with it the hashes of verified blocks.
	bytes *semaphore.Weighted

	mu    sync.Mutex
	ended map[int64]chan struct{} // by row
}

// begin returns nil if the caller is to load a chunk and then call end. Otherwise it
// returns a channel that is closed when the load under way has succeeded or failed.
func (l *loads) begin(row int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	other := l.ended[row]
	if other == nil {
		l.ended[row] = make(chan struct{})
	}
	return other
}

func (l *loads) end(row int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.ended[row])
	delete(l.ended, row)
}

// load reads a chunk into an empty buffer, verifies it and puts it into the cache. The
// caller drops the buffer, also after an error.
func (s *Store) load(ctx context.Context, at span, b *buffer) error {
	row, err := s.readChunk(ctx, at, b.use(at.size))
	if err == nil {
		s.loaded(&row, b)
	}
	return err
}

// loaded puts a chunk that was just verified into the cache.
func (s *Store) loaded(row *catalog.Chunk, b *buffer) {
	if row.Local() {
		s.vouch(row, b.data)
	}
	s.keepChunk(row.ID, b)
}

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

// blockSize is how many bytes of a chunk a random read reads and checks at least.
const blockSize = heap.BlockSize

// vouched is what a store remembers of a chunk that matched its digest, so that
// a later read of a few bytes need not read all of it: its place, and a hash of
// each block. The hashes are of the verified bytes, with a random seed that is not in
// the file. So even another whole record with matching checksums is noticed at that
// place. They are not cryptographic (docs/design/decisions/chunks.md).
type vouched struct {
	location heap.Location
	blocks   []uint64
}

// cost is what a vouched chunk takes of the memory budget, with its place in the
// cache.
func (v *vouched) cost() int64 {
	const entry = 128 // overhead of the map, list and slices
	return int64(unsafe.Sizeof(*v)) + 8*int64(cap(v.blocks)) + entry
}

// vouch remembers the blocks of a chunk whose bytes have just been verified, while
// there is room.
func (s *Store) vouch(c *catalog.Chunk, data []byte) {
	v := &vouched{
		location: RecordLocation(c),
		blocks:   make([]uint64, 0, (len(data)+blockSize-1)/blockSize),
	}
	for rest := data; len(rest) > 0; {
		n := min(blockSize, len(rest))
		v.blocks = append(v.blocks, xxh3.HashSeed(rest[:n], s.seed))
		rest = rest[n:]
	}
	if !s.memory.reserve(v.cost()) {
		return
	}
	s.memory.keep(v.cost())
	if old, replaced := s.vouched.put(c.ID, v); replaced {
		s.memory.evicted(old.cost())
	}
	for s.vouched.size() > s.memory.limit/vouchedShare && s.forgetVouched() {
	}
}

// forgetVouched forgets the least recently read chunk.
func (s *Store) forgetVouched() bool {
	v, ok := s.vouched.evict()
	if ok {
		s.memory.evicted(v.cost())
	}
	return ok
}

// vouchedShare is the part of the memory budget that the hashes of blocks may take:
// with 1/8 of 256 MiB they cover about 100 GiB.
const vouchedShare = 8

// readBlocks fills p from an offset of a chunk, by the blocks that hold it. It reports
// false when a block has changed; the whole chunk must then be verified.
func (s *Store) readBlocks(p []byte, v *vouched, offset int64) (bool, error) {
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
				scratch = s.scratch.Get().(*[blockSize]byte)
				defer s.scratch.Put(scratch)
			}
			block = scratch[:size]
		}
		err := s.heap.ReadRaw(v.location, block, begin)
		if IsDamage(err) || err == nil && xxh3.HashSeed(block, s.seed) != v.blocks[begin/blockSize] {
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

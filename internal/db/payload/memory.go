package payload

import (
	"context"
	"math/bits"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/invariants"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// maxIdleBytes is the most memory that a store retains in idle buffers while no buffer is in use. It is enough for
// the next large upload.
const maxIdleBytes = 16 << 20

// minReusableSize is the smallest size of a buffer that is retained for reuse.
const minReusableSize = 64 << 10

// memoryBudget enforces a store's memory budget. It counts the bytes used by uploads, chunk reads and the caches, and
// keeps the sum within limit. It also allocates the buffers and pools them for reuse, so the count equals the
// memory that is really allocated.
type memoryBudget struct {
	limit          int64
	permanentBytes int64 // bytes reserved permanently; already subtracted from limit
	// reclaim evicts one cache entry or read-ahead chunk, and releases its memory through put or releaseCacheBytes.
	// It reports false if nothing is left to evict. It is called without mu held.
	reclaim func() bool

	mu              sync.Mutex
	used            int64 // all counted bytes, including idle buffers and the caches
	idle            idleBuffers
	mediumSlabs     slabs // slabs that are divided into buffers of size mediumBufferSize
	smallSlabs      slabs // slabs that are divided into buffers of size smallBufferSize
	cacheBytes      int64 // the part of used that the caches hold, and reclaim can free
	backgroundBytes int64 // the part of used that background work holds, and will soon release
	inlineBytes     int64 // the part of used that in-memory drafts hold
	waiters         int   // number of callers blocked in await
	garbageBytes    int64 // size of discarded buffers that are not in used, and not yet garbage collected
	wakeCount       int64 // counts the calls of wake
	changed         chan struct{}
}

func newMemoryBudget(limit int64, reclaim func() bool) *memoryBudget {
	return &memoryBudget{limit: limit, reclaim: reclaim, changed: make(chan struct{})}
}

// reservePermanently takes n bytes out of the budget for the life of the store.
func (m *memoryBudget) reservePermanently(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit -= n
	m.permanentBytes += n
}

// inUse returns how many bytes are in use, not counting the caches and idle buffers.
func (m *memoryBudget) inUse() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used - m.cacheBytes - m.idle.bytes
}

// reserveLocked reserves n bytes, and reports whether they fit. To free memory it discards idle buffers and calls
// reclaim. The caller holds m.mu, which is released temporarily.
func (m *memoryBudget) reserveLocked(n int64) bool {
	for m.used+n > m.limit {
		if b := m.idle.removeBestFit(m.used + n - m.limit); b != nil {
			m.discardBuffer(b)
			continue
		}
		m.mu.Unlock()
		more := m.reclaim()
		m.mu.Lock()
		if !more && m.used-m.idle.bytes+n > m.limit {
			return false
		}
	}
	m.used += n
	return true
}

// discardBuffer releases a buffer's bytes from the budget, and leaves the buffer to the garbage collector. m.mu is
// held.
func (m *memoryBudget) discardBuffer(b *buffer) {
	m.used -= b.size()
	if b.size() < minReusableSize {
		return
	}
	m.garbageBytes += b.size()
	runtime.AddCleanup(b, func(n int64) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.garbageBytes -= n
	}, b.size())
}

// recycle returns a buffer to its slab or to the idle pool, or drops the buffer if it is small. m.mu is held.
func (m *memoryBudget) recycle(b *buffer) {
	if b.slab != nil && cap(b.data) == smallBufferSize {
		b = m.smallSlabs.put(b)
	}
	if b != nil && b.slab != nil {
		b = m.mediumSlabs.put(b)
	}
	switch {
	case b == nil:
	case b.size() < minReusableSize:
		m.discardBuffer(b)
	default:
		m.idle.add(b)
	}
	m.wake()
}

// reserve reserves n bytes of the budget, and reports whether they fit. It does not wait.
func (m *memoryBudget) reserve(n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reserveLocked(n)
}

// The catalog's row cache may use 1/catalogBudgetDivisor of the memory budget.
const catalogBudgetDivisor = 4

// TryReserve implements catalog.MemoryBudget.
func (m *memoryBudget) TryReserve(has, more int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := m.limit - (m.used - m.cacheBytes - m.idle.bytes) // counts the caches and idle buffers as free
	if m.waiters > 0 || has+more > min(m.limit/catalogBudgetDivisor, free) || !m.reserveLocked(more) {
		return false
	}
	m.cacheBytes += more
	return true
}

// Release implements catalog.MemoryBudget.
func (m *memoryBudget) Release(bytes int64) { m.releaseCacheBytes(bytes) }

// checkAccounting asserts that no more memory was released than was reserved. m.mu is held.
func (m *memoryBudget) checkAccounting() {
	invariants.Check(m.cacheBytes >= 0 && m.used >= m.cacheBytes, "memory in use is %d bytes, of which the caches have %d", m.used, m.cacheBytes)
}

// releaseCacheBytes releases n bytes that a cache held.
func (m *memoryBudget) releaseCacheBytes(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cacheBytes -= n
	m.used -= n
	m.checkAccounting()
	m.wake()
}

// addCacheBytes records that n bytes, which are already reserved, now belong to a cache. n is negative for bytes
// that leave the cache.
func (m *memoryBudget) addCacheBytes(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cacheBytes += n
}

// wake makes the callers that wait for memory try again. If no buffer is in use, it also trims the idle buffers to
// maxIdleBytes. m.mu is held.
func (m *memoryBudget) wake() {
	m.wakeCount++
	if m.waiters > 0 {
		close(m.changed)
		m.changed = make(chan struct{})
	}
	if m.used == m.cacheBytes+m.idle.bytes {
		for m.idle.bytes > maxIdleBytes {
			m.discardBuffer(m.idle.removeBestFit(chunk.Max))
		}
	}
}

// get returns a buffer with capacity for size bytes, at most chunk.Max. If the budget is exhausted but background
// work holds memory, get waits for that work or until ctx is done. what names the buffer's purpose in the error
// message.
func (m *memoryBudget) get(ctx context.Context, size int64, what string) (*buffer, error) {
	return m.await(ctx, what, size, func() *buffer { return m.takeUnslicedBuffer(size) })
}

// getUploadBuffer returns a buffer for an upload, and waits like get. size is smallBufferSize, mediumBufferSize or
// largeBufferSize. A small or medium buffer is a piece of a slab if the budget allows a slab, and otherwise is
// allocated alone.
func (m *memoryBudget) getUploadBuffer(ctx context.Context, size int64, what string) (*buffer, error) {
	large := func() *buffer {
		if m.used-m.cacheBytes-m.idle.bytes+largeBufferSize > m.limit {
			return m.idle.take(largeBufferSize)
		}
		return m.takeUnslicedBuffer(largeBufferSize)
	}
	medium := func() *buffer {
		if b := m.takeSlabPiece(&m.mediumSlabs, large); b != nil {
			return b
		}
		return m.takeUnslicedBuffer(mediumBufferSize)
	}
	return m.await(ctx, what, size, func() *buffer {
		switch size {
		case smallBufferSize:
			if b := m.takeSlabPiece(&m.smallSlabs, medium); b != nil {
				return b
			}
		case mediumBufferSize:
			return medium()
		}
		return m.takeUnslicedBuffer(size)
	})
}

// takeUnslicedBuffer returns a buffer that is not a piece of a slab, or nil if the budget is exhausted. m.mu is held.
func (m *memoryBudget) takeUnslicedBuffer(size int64) *buffer {
	if b := m.reuse(size); b != nil {
		return b
	}
	if m.reserveLocked(classSize(size)) {
		return newBuffer(size)
	}
	return nil
}

// reuse returns an idle buffer for size bytes, or nil. While the cache fills the budget, reuse evicts a few cached
// chunks to find a suitable buffer. Otherwise each chunk read would allocate one buffer and leave another to the
// garbage collector. The caller holds m.mu, which is released temporarily.
func (m *memoryBudget) reuse(size int64) *buffer {
	b := m.idle.take(size)
	for more := size >= minReusableSize; b == nil && more; b = m.idle.take(size) {
		if m.used+classSize(size) <= m.limit || m.cacheBytes < m.limit/4 || m.idle.bytes >= min(m.limit/8, maxIdleBytes-chunk.Max) {
			break
		}
		before := m.idle.bytes
		m.mu.Unlock()
		more = m.reclaim()
		m.mu.Lock()
		more = more && m.idle.bytes > before
	}
	return b
}

// takeSlabPiece returns a free piece of an existing slab, or else of a new slab that the function slab supplies. It
// returns nil if neither is available. m.mu is held.
func (m *memoryBudget) takeSlabPiece(of *slabs, slab func() *buffer) *buffer {
	if b := of.take(); b != nil {
		return b
	}
	if b := slab(); b != nil {
		return of.addSlab(b)
	}
	return nil
}

// await calls try until try returns a buffer. It fails with ErrNoMemory once no background work is left that could
// release memory. With a context from withWaitForMemory, it also waits for memory that other callers hold, for up to
// MaxMemoryWait.
func (m *memoryBudget) await(ctx context.Context, what string, size int64, try func() *buffer) (*buffer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var deadline <-chan time.Time
	for expired := false; ; {
		changes := m.wakeCount
		if b := try(); b != nil {
			return b, nil
		}
		waits := !expired && waitsForMemory(ctx) && classSize(size) <= m.limit
		if m.backgroundBytes == 0 && !waits {
			return nil, m.outOfMemoryError(size, what)
		}
		if waits && deadline == nil {
			deadline = time.After(MaxMemoryWait)
		}
		if waits && changes != m.wakeCount { // memory was released while try had unlocked m.mu
			continue
		}
		changed := m.changed
		m.waiters++
		m.mu.Unlock()
		select {
		case <-changed:
		case <-deadline:
			expired = true
		case <-ctx.Done():
		}
		m.mu.Lock()
		m.waiters--
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// outOfMemoryError returns the error for a buffer that does not fit in the budget. m.mu is held.
func (m *memoryBudget) outOfMemoryError(size int64, what string) error {
	return newError(ErrNoMemory,
		"%s of %d bytes does not fit: %d bytes of the memory budget of %d are in use; close streams or raise Options.MemoryBudget",
		what, size, m.permanentBytes+m.used-m.cacheBytes-m.idle.bytes, m.permanentBytes+m.limit)
}

// checkWithinLimit returns an ErrNoMemory error if a buffer of size bytes is larger than the whole budget.
func (m *memoryBudget) checkWithinLimit(size int64, what string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if classSize(size) > m.limit {
		return m.outOfMemoryError(size, what)
	}
	return nil
}

// wakeWaiters makes the callers that wait for memory try again. Call it when a cache has gained an entry that they
// can evict.
func (m *memoryBudget) wakeWaiters() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wake()
}

// growToSlab grows an upload's buffer to its whole slab, without copying. It returns nil if that is not possible.
func (m *memoryBudget) growToSlab(b *buffer) *buffer {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cap(b.data) == smallBufferSize {
		return m.smallSlabs.growToSlab(b)
	}
	return m.mediumSlabs.growToSlab(b)
}

// getForBackground returns a buffer for optional background work, such as read-ahead. The buffer counts toward
// backgroundBytes until endBackground or putFromBackground. It returns nil if other callers wait for memory, or if
// the buffer would fit only by discarding other read-ahead.
func (m *memoryBudget) getForBackground(size int64) *buffer {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiters > 0 {
		return nil
	}
	b := m.reuse(size)
	if b == nil {
		if n := classSize(size); m.used+m.garbageBytes-m.idle.bytes-m.cacheBytes+n > m.limit || !m.reserveLocked(n) {
			return nil
		}
		b = newBuffer(size)
	}
	m.backgroundBytes += b.size()
	return b
}

// getForCache returns a buffer for a new cache entry, or nil if others need the memory. A buffer below
// minBufferSize has exactly the requested size.
func (m *memoryBudget) getForCache(size int64) *buffer {
	if size >= minBufferSize {
		b := m.getForBackground(size)
		if b != nil {
			m.endBackground(b.size())
		}
		return b
	}
	b := &buffer{data: make([]byte, 0, size)}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiters > 0 || m.used-m.idle.bytes-m.cacheBytes+b.size() > m.limit || !m.reserveLocked(b.size()) {
		return nil
	}
	return b
}

// endBackground records that the background work on n bytes has finished. The bytes stay reserved, but waiters can
// no longer expect their release.
func (m *memoryBudget) endBackground(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.backgroundBytes -= n
	m.wake()
}

// putFromBackground releases a buffer that still counts toward backgroundBytes.
func (m *memoryBudget) putFromBackground(b *buffer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.backgroundBytes -= b.size()
	m.recycle(b)
}

// put releases a buffer that is no longer in use, so that it can be reused.
func (m *memoryBudget) put(b *buffer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recycle(b)
}

// buffer is memory for one chunk, or for bytes of an upload that are not yet stored as chunks.
type buffer struct {
	data []byte
	// refs counts the references to data, such as those of readers, the cache and chunks in a pipeline.
	refs atomic.Int32
	// isForWholeReads is true if the buffer was cached by a whole-payload read. Streaming reads ignore such an
	// entry.
	isForWholeReads bool

	slab        *buffer // the slab that this buffer is a piece of, or nil
	indexInSlab int     // this buffer's index within the slab
	usedPieces  uint16  // if this buffer is a slab, a bit for each piece that is in use
}

// initForUse sets an empty buffer's reference count to one, and returns its data resliced to size bytes.
func (b *buffer) initForUse(size int64) []byte {
	b.refs.Store(1)
	b.data = b.data[:size]
	return b.data
}

// size returns how many bytes of the memory budget the buffer uses. A piece of a slab uses none, since the slab is
// counted.
func (b *buffer) size() int64 {
	if b.slab != nil {
		return 0
	}
	if cap(b.data) < minBufferSize {
		return int64(cap(b.data)) + entryCost
	}
	return int64(cap(b.data))
}

// entryCost is the memory overhead of a cache entry, in bytes. It is counted only for buffers below minBufferSize,
// and for in-memory drafts.
const entryCost = 256

func newBuffer(size int64) *buffer { return &buffer{data: make([]byte, 0, classSize(size))} }

// Buffers come in size classes, eight for each power of two, from minBufferSize to chunk.Max.
const (
	minBufferSize     = 4 << 10
	sizeClassStepBits = 3
)

// sizeClass returns the index of the smallest size class that holds size bytes. size is at most chunk.Max.
func sizeClass(size int64) int {
	n := uint64(max(size, minBufferSize) - 1)
	shift := bits.Len64(n) - 1 - sizeClassStepBits
	least := bits.Len64(minBufferSize-1) - 1 - sizeClassStepBits
	return (shift-least)<<sizeClassStepBits + int(n>>shift) - (1<<(sizeClassStepBits+1) - 1)
}

// classSize rounds size up to the capacity of its size class.
func classSize(size int64) int64 {
	n := uint64(max(size, minBufferSize) - 1)
	shift := bits.Len64(n) - 1 - sizeClassStepBits
	return int64((n>>shift + 1) << shift)
}

// idleBuffers is a pool of buffers that are available for reuse, by size class.
type idleBuffers struct {
	classes [][]*buffer
	bytes   int64
}

// maxExtraClasses is by how many size classes a reused buffer may be larger than needed. So at most a third of the
// buffer is wasted.
const maxExtraClasses = 3

// take removes and returns an empty buffer for size bytes, or nil if the pool has none that fits.
func (i *idleBuffers) take(size int64) *buffer {
	from := sizeClass(size)
	for c := from; c < len(i.classes) && c <= from+maxExtraClasses; c++ {
		if n := len(i.classes[c]); n > 0 {
			return i.remove(c)
		}
	}
	return nil
}

func (i *idleBuffers) remove(class int) *buffer {
	list := i.classes[class]
	b := list[len(list)-1]
	list[len(list)-1] = nil
	i.classes[class] = list[:len(list)-1]
	i.bytes -= b.size()
	b.data = b.data[:0]
	b.isForWholeReads = false
	return b
}

func (i *idleBuffers) add(b *buffer) {
	if i.classes == nil {
		i.classes = make([][]*buffer, sizeClass(chunk.Max)+1)
	}
	c := sizeClass(b.size())
	i.classes[c] = append(i.classes[c], b)
	i.bytes += b.size()
}

// removeBestFit removes and returns the smallest idle buffer of at least n bytes, or the largest if all are
// smaller. It returns nil if the pool is empty.
func (i *idleBuffers) removeBestFit(n int64) *buffer {
	best := -1
	for c := range i.classes {
		if len(i.classes[c]) > 0 {
			best = c
			if c >= sizeClass(min(n, chunk.Max)) {
				break
			}
		}
	}
	if best < 0 {
		return nil
	}
	return i.remove(best)
}

// Buffer is memory for one chunk, taken from a store's budget.
type Buffer struct {
	// Data are the chunk's bytes.
	Data []byte

	store *Store
	inner *buffer
}

// Buffer takes a buffer of size bytes, at most chunk.Max, from the memory budget. The caller must release the
// buffer. If the budget is exhausted, the error wraps ErrNoMemory and names the purpose given in what.
func (s *Store) Buffer(ctx context.Context, size int64, what string) (*Buffer, error) {
	b, err := s.memory.get(ctx, size, what)
	if err != nil {
		return nil, err
	}
	return &Buffer{Data: b.data[:size], store: s, inner: b}, nil
}

// Release returns the buffer's memory to the budget. Data must not be used afterwards.
func (b *Buffer) Release() {
	b.Data = nil
	b.store.memory.put(b.inner)
}

// An upload's buffer has one of three sizes. It starts small, since many uploads are small. It grows to the size of
// the largest chunk, since the next chunk boundary may be that far away. Each smaller size is a sixteenth of the
// next, and is a piece of a buffer of the next size. A buffer with any piece in use is a slab; it becomes an
// ordinary buffer again when all pieces are free. So no garbage is left when uploads change the sizes that they
// need.
const (
	smallBufferSize  = largeBufferSize / piecesPerSlab / piecesPerSlab
	mediumBufferSize = largeBufferSize / piecesPerSlab
	largeBufferSize  = chunk.Max

	piecesPerSlab = 16
	allPiecesUsed = 1<<piecesPerSlab - 1
)

// slabs lists the slabs of one size that have both used and free pieces.
type slabs []*buffer

// take returns a free piece of one of the slabs, or nil if the list is empty.
func (s *slabs) take() *buffer {
	if len(*s) == 0 {
		return nil
	}
	slab := (*s)[len(*s)-1]
	b := slab.takePiece()
	if slab.usedPieces == allPiecesUsed {
		*s = (*s)[:len(*s)-1]
	}
	return b
}

// addSlab adds an unused buffer to the list as a slab, and returns the slab's first piece.
func (s *slabs) addSlab(slab *buffer) *buffer {
	*s = append(*s, slab)
	return slab.takePiece()
}

// takePiece marks the first free piece of slab b as used, and returns that piece.
func (b *buffer) takePiece() *buffer {
	i := bits.TrailingZeros16(^b.usedPieces)
	b.usedPieces |= 1 << i
	size := cap(b.data) / piecesPerSlab
	return &buffer{data: b.data[:cap(b.data)][i*size : i*size : (i+1)*size], slab: b, indexInSlab: i}
}

// put frees the piece b. If that was the last used piece of its slab, put returns the slab; otherwise nil.
func (s *slabs) put(b *buffer) *buffer {
	slab := b.slab
	full := slab.usedPieces == allPiecesUsed
	slab.usedPieces &^= 1 << b.indexInSlab
	switch {
	case slab.usedPieces == 0:
		s.remove(slab)
		return slab
	case full:
		*s = append(*s, slab)
	}
	return nil
}

// growToSlab turns the piece b into its whole slab, and keeps b's bytes. It returns nil unless b is the slab's first
// piece and the only one in use.
func (s *slabs) growToSlab(b *buffer) *buffer {
	slab := b.slab
	if slab == nil || slab.usedPieces != 1 || b.indexInSlab != 0 {
		return nil
	}
	s.remove(slab)
	slab.usedPieces = 0
	slab.data = slab.data[:len(b.data)]
	return slab
}

func (s *slabs) remove(slab *buffer) {
	if i := slices.Index(*s, slab); i >= 0 {
		*s = slices.Delete(*s, i, i+1)
	}
}

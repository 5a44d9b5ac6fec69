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

// idleKept is how much memory of unused buffers a store keeps when nobody holds
// any: enough for the next large upload.
const idleKept = 16 << 20

// leastIdle is the size from which buffers are kept for reuse.
const leastIdle = 64 << 10

// memory counts what uploads, chunks being read and the caches take, in bytes, and
// keeps the sum within a limit. What is counted is what is allocated: buffers come from
// here and go back here, where they wait for reuse.
type memory struct {
	limit int64
	fixed int64 // the part of the budget that is permanently in use, and not in limit
	// reclaim gives back something that nobody needs, by put or evicted,
	// and reports false when there is nothing left. It is called without mu.
	reclaim func() bool

	mu      sync.Mutex
	used    int64 // by everything, the idle buffers and the caches included
	idle    idleBuffers
	medium  slabs // cut into buffers of mediumBuffer
	small   slabs // cut into buffers of smallBuffer
	kept    int64 // part of used held by the caches, which give it back on request
	ahead   int64 // part of used held briefly by work in progress
	drafts  int64 // part of used held by drafts that stay in memory
	waiting int   // callers waiting for such work
	dropped int64 // buffers that are no longer counted, but not collected yet
	changes int64 // counts the calls of wake
	changed chan struct{}
}

func newMemory(limit int64, reclaim func() bool) *memory {
	return &memory{limit: limit, reclaim: reclaim, changed: make(chan struct{})}
}

// takeForGood reserves n bytes permanently.
func (m *memory) takeForGood(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit -= n
	m.fixed += n
}

// held returns how many bytes are in use other than by the caches.
func (m *memory) held() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used - m.kept - m.idle.bytes
}

// fits makes room for n bytes, if others can give theirs up, and takes them.
// m.mu is held, but released in between.
func (m *memory) fits(n int64) bool {
	for m.used+n > m.limit {
		if b := m.idle.choose(m.used + n - m.limit); b != nil {
			m.drop(b)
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

// drop leaves a buffer to the garbage collector. m.mu is held.
func (m *memory) drop(b *buffer) {
	m.used -= b.size()
	if b.size() < leastIdle {
		return
	}
	m.dropped += b.size()
	runtime.AddCleanup(b, func(n int64) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.dropped -= n
	}, b.size())
}

// recycle keeps a buffer for reuse. m.mu is held.
func (m *memory) recycle(b *buffer) {
	if b.slab != nil && cap(b.data) == smallBuffer {
		b = m.small.put(b)
	}
	if b != nil && b.slab != nil {
		b = m.medium.put(b)
	}
	switch {
	case b == nil:
	case b.size() < leastIdle:
		m.drop(b)
	default:
		m.idle.add(b)
	}
	m.wake()
}

// reserve takes n bytes and reports whether they fit. It does not wait.
func (m *memory) reserve(n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fits(n)
}

// rowsShare is the part of the memory budget that the catalog's cache may take.
const rowsShare = 4

// Lend implements catalog.Budget.
func (m *memory) Lend(has, more int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := m.limit - (m.used - m.kept - m.idle.bytes) // or in caches
	if m.waiting > 0 || has+more > min(m.limit/rowsShare, free) || !m.fits(more) {
		return false
	}
	m.kept += more
	return true
}

// Return implements catalog.Budget.
func (m *memory) Return(bytes int64) { m.evicted(bytes) }

// balanced checks that nobody gave back more than was taken. m.mu is held.
func (m *memory) balanced() {
	invariants.Check(m.kept >= 0 && m.used >= m.kept, "memory in use is %d bytes, of which the caches have %d", m.used, m.kept)
}

// evicted gives back n bytes held by a cache.
func (m *memory) evicted(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kept -= n
	m.used -= n
	m.balanced()
	m.wake()
}

// keep notes that n bytes, taken already, belong to a cache from now on.
func (m *memory) keep(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kept += n
}

// wake makes waiters check again. m.mu is held.
func (m *memory) wake() {
	m.changes++
	if m.waiting > 0 {
		close(m.changed)
		m.changed = make(chan struct{})
	}
	if m.used == m.kept+m.idle.bytes {
		for m.idle.bytes > idleKept {
			m.drop(m.idle.choose(chunk.Max))
		}
	}
}

// get returns a buffer with room for size bytes, at most chunk.Max. If the memory is
// held only by work that will release it unprompted, get waits for that or until ctx is
// done. The error names what the buffer was for.
func (m *memory) get(ctx context.Context, size int64, what string) (*buffer, error) {
	return m.await(ctx, what, size, func() *buffer { return m.whole(size) })
}

// working is get for an upload's buffer, in one of the upload buffer sizes. A smaller
// one is a piece of a larger one where there is room for that, and otherwise just as
// large as needed.
func (m *memory) working(ctx context.Context, size int64, what string) (*buffer, error) {
	large := func() *buffer {
		if m.used-m.kept-m.idle.bytes+workingBuffer > m.limit {
			return m.idle.take(workingBuffer)
		}
		return m.whole(workingBuffer)
	}
	medium := func() *buffer {
		if b := m.piece(&m.medium, large); b != nil {
			return b
		}
		return m.whole(mediumBuffer)
	}
	return m.await(ctx, what, size, func() *buffer {
		switch size {
		case smallBuffer:
			if b := m.piece(&m.small, medium); b != nil {
				return b
			}
		case mediumBuffer:
			return medium()
		}
		return m.whole(size)
	})
}

// whole returns a buffer outside any slab, or nil when there is no room. m.mu
// is held.
func (m *memory) whole(size int64) *buffer {
	if b := m.reuse(size); b != nil {
		return b
	}
	if m.fits(classSize(size)) {
		return newBuffer(size)
	}
	return nil
}

// reuse returns an idle buffer for size bytes, or nil. While the cache fills the budget, a
// few of its chunks are evicted in search of one: otherwise each chunk that is read would
// allocate a buffer and leave another to the collector. m.mu is held, but released in between.
func (m *memory) reuse(size int64) *buffer {
	b := m.idle.take(size)
	for more := size >= leastIdle; b == nil && more; b = m.idle.take(size) {
		if m.used+classSize(size) <= m.limit || m.kept < m.limit/4 || m.idle.bytes >= min(m.limit/8, idleKept-chunk.Max) {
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

// piece returns a piece of a slab, existing or new, or nil. m.mu is held.
func (m *memory) piece(of *slabs, slab func() *buffer) *buffer {
	if b := of.take(); b != nil {
		return b
	}
	if b := slab(); b != nil {
		return of.begin(b)
	}
	return nil
}

// await tries until there is a buffer, or nothing to wait for. A waiting call also waits for what
// other callers hold, up to LongestWait.
func (m *memory) await(ctx context.Context, what string, size int64, try func() *buffer) (*buffer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var deadline <-chan time.Time
	for expired := false; ; {
		changes := m.changes
		if b := try(); b != nil {
			return b, nil
		}
		waits := !expired && isWaiting(ctx) && classSize(size) <= m.limit
		if m.ahead == 0 && !waits {
			return nil, m.noRoom(size, what)
		}
		if waits && deadline == nil {
			deadline = time.After(LongestWait)
		}
		if waits && changes != m.changes { // try has released mu
			continue
		}
		changed := m.changed
		m.waiting++
		m.mu.Unlock()
		select {
		case <-changed:
		case <-deadline:
			expired = true
		case <-ctx.Done():
		}
		m.mu.Lock()
		m.waiting--
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// noRoom is the error for a buffer that does not fit. m.mu is held.
func (m *memory) noRoom(size int64, what string) error {
	return fail(ErrNoMemory,
		"%s of %d bytes does not fit: %d bytes of the memory budget of %d are in use; close streams or raise Options.MemoryBudget",
		what, size, m.fixed+m.used-m.kept-m.idle.bytes, m.fixed+m.limit)
}

// canHold returns that error for a buffer that would not even fit alone.
func (m *memory) canHold(size int64, what string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if classSize(size) > m.limit {
		return m.noRoom(size, what)
	}
	return nil
}

// offer tells those who wait that a cache has more to give back.
func (m *memory) offer() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wake()
}

// extend makes a working buffer larger without copying, if it can be.
func (m *memory) extend(b *buffer) *buffer {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cap(b.data) == smallBuffer {
		return m.small.extend(b)
	}
	return m.medium.extend(b)
}

// getAhead returns a buffer for work ahead, which is under way until settled or
// put, or nil when there is no room without taking work ahead from others, or
// others wait for memory.
func (m *memory) getAhead(size int64) *buffer {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 {
		return nil
	}
	b := m.reuse(size)
	if b == nil {
		if n := classSize(size); m.used+m.dropped-m.idle.bytes-m.kept+n > m.limit || !m.fits(n) {
			return nil
		}
		b = newBuffer(size)
	}
	m.ahead += b.size()
	return b
}

// getSpare returns a buffer for the cache, or nil if others need the memory. A small one has just that size.
func (m *memory) getSpare(size int64) *buffer {
	if size >= smallestBuffer {
		b := m.getAhead(size)
		if b != nil {
			m.settle(b.size())
		}
		return b
	}
	b := &buffer{data: make([]byte, 0, size)}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 || m.used-m.idle.bytes-m.kept+b.size() > m.limit || !m.fits(b.size()) {
		return nil
	}
	return b
}

// settle notes that n bytes of work ahead are no longer under way.
func (m *memory) settle(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ahead -= n
	m.wake()
}

// putAhead takes back a buffer of work ahead that was under way.
func (m *memory) putAhead(b *buffer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ahead -= b.size()
	m.recycle(b)
}

// put takes back a buffer that nobody uses any more.
func (m *memory) put(b *buffer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recycle(b)
}

// buffer is memory for one chunk, or for the bytes of an upload that are on their
// way into chunks.
type buffer struct {
	data []byte
	// refs counts the users of the data besides its owner.
	refs atomic.Int32
	// repeated says that it was cached for reads of a whole payload.
	repeated bool

	slab  *buffer // the slab that this buffer is a piece of
	piece int     // index within the slab
	taken uint16  // of a slab, which pieces are in use
}

// use gives an empty buffer its first user, and returns its data, of a size.
func (b *buffer) use(size int64) []byte {
	b.refs.Store(1)
	b.data = b.data[:size]
	return b.data
}

// size returns what the buffer takes of the memory budget. A piece takes nothing;
// its slab does.
func (b *buffer) size() int64 {
	if b.slab != nil {
		return 0
	}
	if cap(b.data) < smallestBuffer {
		return int64(cap(b.data)) + entryCost
	}
	return int64(cap(b.data))
}

// entryCost is the memory of a buffer's place in the cache, which matters for those that have no class.
const entryCost = 256

func newBuffer(size int64) *buffer { return &buffer{data: make([]byte, 0, classSize(size))} }

// Buffers come in classes, eight for each power of two, from smallestBuffer to
// chunk.Max.
const (
	smallestBuffer = 4 << 10
	stepBits       = 3
)

// class returns the class of the buffers that hold size bytes, at most chunk.Max.
func class(size int64) int {
	n := uint64(max(size, smallestBuffer) - 1)
	shift := bits.Len64(n) - 1 - stepBits
	least := bits.Len64(smallestBuffer-1) - 1 - stepBits
	return (shift-least)<<stepBits + int(n>>shift) - (1<<(stepBits+1) - 1)
}

// classSize returns how large the buffers of size's class are.
func classSize(size int64) int64 {
	n := uint64(max(size, smallestBuffer) - 1)
	shift := bits.Len64(n) - 1 - stepBits
	return int64((n>>shift + 1) << shift)
}

// idleBuffers are buffers available for reuse.
type idleBuffers struct {
	classes [][]*buffer
	bytes   int64
}

// reach is how many classes above its own a size may take a buffer from, so that
// at most a third of it goes unused.
const reach = 3

// take returns an empty buffer for size bytes, or nil.
func (i *idleBuffers) take(size int64) *buffer {
	from := class(size)
	for c := from; c < len(i.classes) && c <= from+reach; c++ {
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
	b.repeated = false
	return b
}

func (i *idleBuffers) add(b *buffer) {
	if i.classes == nil {
		i.classes = make([][]*buffer, class(chunk.Max)+1)
	}
	c := class(b.size())
	i.classes[c] = append(i.classes[c], b)
	i.bytes += b.size()
}

// choose removes the smallest buffer of at least n bytes, or the largest when none
// is, or returns nil.
func (i *idleBuffers) choose(n int64) *buffer {
	best := -1
	for c := range i.classes {
		if len(i.classes[c]) > 0 {
			best = c
			if c >= class(min(n, chunk.Max)) {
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

// Buffer returns memory of size bytes, at most chunk.Max, or an error that wraps
// ErrNoMemory and names what it is for. The caller releases it.
func (s *Store) Buffer(ctx context.Context, size int64, what string) (*Buffer, error) {
	b, err := s.memory.get(ctx, size, what)
	if err != nil {
		return nil, err
	}
	return &Buffer{Data: b.data[:size], store: s, inner: b}, nil
}

// Release gives the memory back. Data must not be used afterwards.
func (b *Buffer) Release() {
	b.Data = nil
	b.store.memory.put(b.inner)
}

// An upload's buffer has one of three sizes: it begins small, as many uploads
// are small, and ends as large as the largest chunk, since a cut may be that
// far away. Each smaller size is a sixteenth of the next, and cut out of it: a
// buffer with any piece in use is a slab, and whole again when none is. So no
// garbage is left when the needs of uploads change.
const (
	smallBuffer   = workingBuffer / pieces / pieces
	mediumBuffer  = workingBuffer / pieces
	workingBuffer = chunk.Max

	pieces   = 16
	allTaken = 1<<pieces - 1
)

// slabs are those of one size that have both used and free pieces.
type slabs []*buffer

// take returns a free piece, or nil.
func (s *slabs) take() *buffer {
	if len(*s) == 0 {
		return nil
	}
	slab := (*s)[len(*s)-1]
	b := slab.cut()
	if slab.taken == allTaken {
		*s = (*s)[:len(*s)-1]
	}
	return b
}

// begin makes a whole buffer a slab and returns its first piece.
func (s *slabs) begin(slab *buffer) *buffer {
	*s = append(*s, slab)
	return slab.cut()
}

// cut takes a free piece.
func (b *buffer) cut() *buffer {
	i := bits.TrailingZeros16(^b.taken)
	b.taken |= 1 << i
	size := cap(b.data) / pieces
	return &buffer{data: b.data[:cap(b.data)][i*size : i*size : (i+1)*size], slab: b, piece: i}
}

// put takes back a piece, and returns its slab when that is whole again.
func (s *slabs) put(b *buffer) *buffer {
	slab := b.slab
	full := slab.taken == allTaken
	slab.taken &^= 1 << b.piece
	switch {
	case slab.taken == 0:
		s.remove(slab)
		return slab
	case full:
		*s = append(*s, slab)
	}
	return nil
}

// extend turns a piece that is alone in its slab, at its beginning, into the
// whole slab, with the bytes that it has. Otherwise it returns nil.
func (s *slabs) extend(b *buffer) *buffer {
	slab := b.slab
	if slab == nil || slab.taken != 1 || b.piece != 0 {
		return nil
	}
	s.remove(slab)
	slab.taken = 0
	slab.data = slab.data[:len(b.data)]
	return slab
}

func (s *slabs) remove(slab *buffer) {
	if i := slices.Index(*s, slab); i >= 0 {
		*s = slices.Delete(*s, i, i+1)
	}
}

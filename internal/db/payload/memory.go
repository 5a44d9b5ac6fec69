package payload

import (
	"context"
	"runtime"
	"sync"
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

package mirror

import (
	"container/list"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// LRU is a Policy that keeps the objects read or written last, up to a number
// of bytes: a whole-file cache. Reads download what isn't local. The limit covers the bytes of
// downloads and writes in flight too, but not the .meta files. When the disk fills
// earlier, the LRU keeps less. Make one with [NewLRU]; one LRU serves one Mirror.
type LRU struct {
	BasePolicy
	limit int64

	mu    sync.Mutex
	order *list.List // of *lruItem, the last used in front
	items map[objectstore.Path]*list.Element
	bytes int64
	// reserved are the bytes of temporary files.
	reserved int64
	// room is the limit, or less after the disk was full.
	room int64
	// large are some of the objects that are larger than the limit.
	large map[objectstore.Path]struct{}
}

// maxLarge bounds how many large objects an LRU remembers.
const maxLarge = 10_000

// regrowth is how many bytes are installed for each that an LRU grows by after the disk was full.
const regrowth = 8

type lruItem struct {
	path objectstore.Path
	size int64
}

// NewLRU returns an LRU that keeps up to limit bytes. A larger object gets no
// copy: its reads go to the remote, and nothing is evicted for it. The error is
// an [InvalidConfig].
func NewLRU(limit int64) (*LRU, error) {
	if limit <= 0 {
		return nil, &InvalidConfig{Message: fmt.Sprintf("the limit of an LRU is %d bytes", limit)}
	}
	return &LRU{limit: limit, room: limit, order: list.New(), items: map[objectstore.Path]*list.Element{}, large: map[objectstore.Path]struct{}{}}, nil
}

// ReadRoute implements Policy.
func (l *LRU) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if element := l.items[path]; element != nil {
		if element.Value.(*lruItem).size <= l.limit { // or all others would be evicted before it
			l.order.MoveToFront(element)
		}
	} else if _, large := l.large[path]; large {
		return ReadRemote, nil
	}
	return ReadThrough, nil
}

// Admit implements Admitter: an object that could never be kept gets no copy.
func (l *LRU) Admit(path objectstore.Path, size int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size <= l.limit {
		return true
	}
	if len(l.large) >= maxLarge {
		clear(l.large)
	}
	l.large[path] = struct{}{}
	return false
}

// PutRoute implements Policy.
func (l *LRU) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	l.forgetSize(path)
	return WriteMirror, nil
}

// MultipartRoute implements Policy.
func (l *LRU) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	l.forgetSize(path)
	return MultipartMirror, nil
}

// forgetSize is for a path that is about to be written: its next object may be
// small.
func (l *LRU) forgetSize(path objectstore.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.large, path)
}

// Installed implements LocalWatcher: it makes room. Copies count until they are
// gone, so those still on their way out are evicted again: an eviction may have
// been canceled.
func (l *LRU) Installed(path objectstore.Path, size int64, mirror Handle) {
	l.mu.Lock()
	l.drop(path)
	if size > l.limit {
		// It was kept under a greater limit: only this copy is evicted.
		l.items[path] = l.order.PushBack(&lruItem{path, size})
	} else {
		l.items[path] = l.order.PushFront(&lruItem{path, size})
	}
	l.bytes += size
	if size <= l.limit {
		// The disk may have space again, which only trying shows.
		l.room = max(size, l.room+min(l.limit-l.room, size/regrowth+1))
	}
	surplus := l.surplus()
	l.mu.Unlock()
	mirror.Evict(surplus...)
}

// MakeSpace implements SpaceMaker: for now the LRU keeps so much less that such an object fits.
// It gives up nothing for one that is larger than all its copies together.
func (l *LRU) MakeSpace(size int64, mirror Handle) {
	l.mu.Lock()
	if size <= l.bytes {
		l.room = min(l.room, max(0, l.bytes-max(size, 1)))
	}
	surplus := l.surplus()
	l.mu.Unlock()
	mirror.Evict(surplus...)
}

// surplus returns the least recently used copies that there is no room for. l.mu is held.
func (l *LRU) surplus() (paths []objectstore.Path) {
	left := l.bytes
	for element := l.order.Back(); element != nil && left > l.room; element = element.Prev() {
		item := element.Value.(*lruItem)
		left -= item.size
		paths = append(paths, item.path)
	}
	return paths
}

// Reserve implements Limiter: it evicts the least recently used copies until the bytes fit.
func (l *LRU) Reserve(size int64, evict func(objectstore.Path) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reserved+size > l.limit {
		return false
	}
	l.reserved += size
	tried := map[objectstore.Path]bool{}
	for l.bytes+l.reserved > l.limit {
		victim := l.order.Back()
		for victim != nil && tried[victim.Value.(*lruItem).path] {
			victim = victim.Prev()
		}
		if victim == nil {
			l.reserved -= size
			return false
		}
		path := victim.Value.(*lruItem).path
		tried[path] = true
		l.mu.Unlock()
		evict(path)
		l.mu.Lock()
	}
	return true
}

// Release implements Limiter.
func (l *LRU) Release(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reserved -= size
}

// Removed implements LocalWatcher.
func (l *LRU) Removed(path objectstore.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(path)
}

// drop forgets a path. l.mu is held.
func (l *LRU) drop(path objectstore.Path) {
	if element := l.items[path]; element != nil {
		l.bytes -= l.order.Remove(element).(*lruItem).size
		delete(l.items, path)
	}
}

// Bytes returns the size of the copies that the LRU keeps.
func (l *LRU) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// reservation is the share of a [Limiter]'s bytes that one temporary file may take. Under other
// policies it is always granted. It may be used concurrently.
type reservation struct {
	m *Mirror

	mu       sync.Mutex
	bytes    int64
	released bool
	waited   bool // for removals, which it does only once
}

// GrowTo makes the reservation at least so many bytes, and reports whether the policy allows that.
func (r *reservation) GrowTo(bytes int64) bool {
	limiter, ok := r.m.policy.(Limiter)
	if !ok {
		return true
	}
	if r.reserve(limiter, bytes) {
		return true
	}
	return r.m.drafts.RetireIdle() && r.reserve(limiter, bytes)
}

// reserve asks the limiter, which may evict the copies of paths that have no operation.
func (r *reservation) reserve(limiter Limiter, bytes int64) bool {
	wait := func() {}
	defer func() { wait() }() // without the lock
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes <= r.bytes {
		return true
	}
	m, hidden := r.m, map[objectstore.Path]func(){} // with what ends each turn
	granted := !r.released && limiter.Reserve(bytes-r.bytes, func(path objectstore.Path) bool {
		release, ok := m.ordering.TryTurn(path)
		if !ok {
			return false
		}
		if m.local.Disk.Trails() {
			hidden[path] = release
			return m.discard(path, reason{cause: displaced}).had
		}
		defer release()
		return m.discard(path, reason{cause: evicted}).err == nil
	})
	if granted {
		r.bytes = bytes
	}
	if len(hidden) > 0 {
		removed := m.local.Disk.Background(func() {
			for path, release := range hidden {
				m.discard(path, reason{cause: outdated})
				release()
			}
		})
		if !r.waited { // the disk may be no larger than the limit
			wait = removed
		}
		r.waited = true
	}
	return granted
}

// Release gives the bytes back, once the file is removed or has become a copy.
func (r *reservation) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > 0 {
		r.m.policy.(Limiter).Release(r.bytes)
	}
	r.bytes, r.released = 0, true
}

// noteOutcome records how the making of a copy of size bytes has ended. If it did not fit, the path
// backs off and the policy may make space.
func (m *Mirror) noteOutcome(path objectstore.Path, size int64, err error) {
	m.local.Unfit.Record(path, err)
	maker, ok := m.policy.(SpaceMaker)
	if ok && local.IsFailure(err) && errors.Is(err, objectstore.ErrNoSpace) {
		maker.MakeSpace(max(size, 0), Handle{m})
	}
}

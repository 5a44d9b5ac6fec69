package mirror

import (
	"container/list"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

// LRU is a Policy that keeps the most recently read or written objects, up to a limit in bytes. It is a whole-file
// cache: a read downloads an object that is not local. The limit also covers downloads and writes in progress, but
// not the .meta files. If the disk fills up before the limit is reached, the LRU keeps less. Create one with
// [NewLRU]. One LRU serves one Mirror.
//
// With Options.StreamMisses, ranged reads lead to a download only if that evicts no copy which saves more. A write
// that leaves no copy leads to no download.
type LRU struct {
	BasePolicy
	maxBytes int64

	mu        sync.Mutex
	byRecency *list.List // of *lruItem, most recently used first
	items     map[objectstore.Path]*list.Element
	bytes     int64
	// reservedBytes is the number of bytes reserved for temporary files.
	reservedBytes int64
	// capacity is how many bytes of copies are currently kept. It equals limit, but is lowered when the disk is
	// full.
	capacity int64
	// oversizedPaths remembers some of the paths whose objects are larger than limit.
	oversizedPaths map[objectstore.Path]struct{}

	// The remaining fields are the state of the LRU's economy.
	bytesRead            int64                      // by all hits and streamed misses
	hasEvicted           bool                       // the limit has been reached once
	missedBeforeDownload map[objectstore.Path]usage // for each download that the economy has allowed
}

// maxOversizedPaths limits how many paths of oversized objects an LRU remembers.
const maxOversizedPaths = 10_000

// capacityRecoveryDivisor sets how fast an LRU's capacity recovers after the disk was full. The capacity grows by one
// byte for this many bytes installed.
const capacityRecoveryDivisor = 8

type lruItem struct {
	path     objectstore.Path
	size     int64
	saved    usage // the bytes that were read from the copy
	lastUsed int64 // LRU.bytesRead after the last such read
}

// NewLRU returns an LRU that keeps up to limit bytes. A larger object gets no
// copy: its reads go to the remote, and nothing is evicted for it. The error is
// an [InvalidConfig].
func NewLRU(limit int64) (*LRU, error) {
	if limit <= 0 {
		return nil, &InvalidConfig{Message: fmt.Sprintf("the limit of an LRU is %d bytes", limit)}
	}
	return &LRU{
		maxBytes: limit, capacity: limit, byRecency: list.New(), items: map[objectstore.Path]*list.Element{},
		oversizedPaths: map[objectstore.Path]struct{}{}, missedBeforeDownload: map[objectstore.Path]usage{},
	}, nil
}

// ReadRoute implements Policy.
func (l *LRU) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if element := l.items[path]; element != nil {
		if element.Value.(*lruItem).size <= l.maxBytes { // promoting an oversized copy would evict all others first
			l.byRecency.MoveToFront(element)
		}
	} else if _, large := l.oversizedPaths[path]; large {
		return ReadRemote, nil
	}
	return ReadThrough, nil
}

// Admit implements Admitter: an object that could never be kept gets no copy.
func (l *LRU) Admit(path objectstore.Path, size int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size <= l.maxBytes {
		return true
	}
	if len(l.oversizedPaths) >= maxOversizedPaths {
		clear(l.oversizedPaths)
	}
	l.oversizedPaths[path] = struct{}{}
	return false
}

// PutRoute implements Policy.
func (l *LRU) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	l.clearOversized(path)
	return WriteMirror, nil
}

// MultipartRoute implements Policy.
func (l *LRU) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	l.clearOversized(path)
	return MultipartMirror, nil
}

// clearOversized stops treating path as too large to keep. It is called before a write, since the new object may be
// small.
func (l *LRU) clearOversized(path objectstore.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.oversizedPaths, path)
}

// Installed implements LocalWatcher. It records the new copy, and evicts the least recently used copies that exceed
// the capacity. A copy counts until it is removed, so copies whose eviction is pending are evicted again, in case
// that eviction was canceled.
func (l *LRU) Installed(path objectstore.Path, size int64, mirror Handle) {
	l.mu.Lock()
	l.drop(path)
	if size > l.maxBytes {
		// The copy was made under a larger limit. Put it last, so that only this copy is evicted.
		l.items[path] = l.byRecency.PushBack(l.newItem(path, size))
	} else {
		l.items[path] = l.byRecency.PushFront(l.newItem(path, size))
	}
	l.bytes += size
	if size <= l.maxBytes {
		// Grow the capacity a little. Only trying can show whether the disk has free space again.
		l.capacity = max(size, l.capacity+min(l.maxBytes-l.capacity, size/capacityRecoveryDivisor+1))
	}
	surplus := l.copiesOverCapacity()
	l.mu.Unlock()
	mirror.Evict(surplus...)
}

// MakeSpace implements SpaceMaker. It temporarily lowers the LRU's capacity and evicts copies, so that an object of
// size bytes fits. It frees nothing for an object that is larger than all copies together.
func (l *LRU) MakeSpace(size int64, mirror Handle) {
	l.mu.Lock()
	if size <= l.bytes {
		l.capacity = min(l.capacity, max(0, l.bytes-max(size, 1)))
	}
	surplus := l.copiesOverCapacity()
	l.mu.Unlock()
	mirror.Evict(surplus...)
}

// copiesOverCapacity returns the least recently used copies that must be evicted for the rest to fit l.capacity.
// l.mu is held.
func (l *LRU) copiesOverCapacity() (paths []objectstore.Path) {
	left := l.bytes
	for element := l.byRecency.Back(); element != nil && left > l.capacity; element = element.Prev() {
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
	if l.reservedBytes+size > l.maxBytes {
		return false
	}
	l.reservedBytes += size
	tried := map[objectstore.Path]bool{}
	for l.bytes+l.reservedBytes > l.maxBytes {
		victim := l.byRecency.Back()
		for victim != nil && tried[victim.Value.(*lruItem).path] {
			victim = victim.Prev()
		}
		if victim == nil {
			l.reservedBytes -= size
			return false
		}
		path := victim.Value.(*lruItem).path
		tried[path], l.hasEvicted = true, true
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
	l.reservedBytes -= size
}

// Removed implements LocalWatcher.
func (l *LRU) Removed(path objectstore.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(path)
}

// drop removes path from the LRU's list and byte count. l.mu is held.
func (l *LRU) drop(path objectstore.Path) {
	if element := l.items[path]; element != nil {
		l.bytes -= l.byRecency.Remove(element).(*lruItem).size
		delete(l.items, path)
	}
}

// Bytes returns the size of the copies that the LRU keeps.
func (l *LRU) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

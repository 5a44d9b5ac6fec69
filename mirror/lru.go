package mirror

import (
	"fmt"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/objectstore"
)

// LRU is a Policy that keeps the most recently read or written objects, up to a limit in bytes. It is a whole-file
// cache: a read downloads an object that is not local. The limit also covers downloads and writes in progress, but
// not the .meta files. If the disk fills up before the limit is reached, the LRU keeps less. Create one with
// [NewLRU]. One LRU serves one Mirror.
//
// An object whose last copy was evicted without being read again gets another only if that evicts no copy which saves
// as much. So a loop over too many objects keeps a part of them. With Options.StreamMisses, the same holds for every
// download that follows ranged reads, and a write that leaves no copy leads to no download.
type LRU struct {
	BasePolicy
	cacheOwner
	cache *eviction.Cache
}

type cacheOwner = eviction.Owner

// anyPath stands for the objects of all reservations, since a Limiter is not told their paths.
const anyPath objectstore.Path = ""

// NewLRU returns an LRU that keeps up to limit bytes. A larger object gets no
// copy: its reads go to the remote, and nothing is evicted for it. The error is
// an [InvalidConfig].
func NewLRU(limit int64) (*LRU, error) {
	if limit <= 0 {
		return nil, &InvalidConfig{Message: fmt.Sprintf("the limit of an LRU is %d bytes", limit)}
	}
	cache := eviction.New(eviction.Config{Limit: limit, NeedOf: func(objectstore.Path) eviction.Need { return eviction.OnDemand }})
	return &LRU{cacheOwner: cache.Owner(), cache: cache}, nil
}

// ReadRoute implements Policy.
func (l *LRU) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	size, _ := l.cache.Lookup(path)
	if size > l.cache.Limit {
		return ReadRemote, nil
	}
	l.cache.Read(path, 0, 0) // a HEAD is a use too
	return ReadThrough, nil
}

// Admit implements Admitter: an object that could never be kept gets no copy.
func (l *LRU) Admit(path objectstore.Path, size int64) bool { return l.cache.Admit(path, size) }

// PutRoute implements Policy.
func (l *LRU) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	l.cache.Forget(path)
	return WriteMirror, nil
}

// MultipartRoute implements Policy.
func (l *LRU) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	l.cache.Forget(path)
	return MultipartMirror, nil
}

// Installed implements LocalWatcher. It records the new copy, and evicts the least recently used copies that exceed
// the capacity. A copy counts until it is removed, so copies whose eviction is pending are evicted again, in case
// that eviction was canceled.
func (l *LRU) Installed(path objectstore.Path, size int64, mirror Handle) {
	l.cache.Installed(path, size)
	mirror.Evict(l.cache.Surplus(0)...)
}

// MakeSpace implements SpaceMaker. It temporarily lowers the LRU's capacity and evicts copies, so that an object of
// size bytes fits. It frees nothing for an object that is larger than all copies together.
func (l *LRU) MakeSpace(size int64, mirror Handle) { mirror.Evict(l.cache.Surplus(max(size, 1))...) }

// Reserve implements Limiter: it evicts the least recently used copies until the bytes fit.
func (l *LRU) Reserve(size int64, evict func(objectstore.Path) bool) bool {
	return l.cache.Reserve(anyPath, size, evict)
}

// Release implements Limiter.
func (l *LRU) Release(size int64) { l.cache.Release(anyPath, size) }

// Removed implements LocalWatcher.
func (l *LRU) Removed(path objectstore.Path) { l.cache.Removed(path) }

// Bytes returns the size of the copies that the LRU keeps.
func (l *LRU) Bytes() int64 { return l.cache.Bytes() }

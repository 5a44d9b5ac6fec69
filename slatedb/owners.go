package slatedb

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
)

// owner is a database whose SSTs a policy's manifests reference: the policy's own, or a parent. It may be used
// concurrently.
type owner struct {
	number int32
	// sstRoots has the result of slateformat.SSTRoots. If there are two, policy_layout.go finds out which is in use.
	sstRoots []objectstore.Path
	located  atomic.Pointer[objectstore.Path] // nil until the store has shown the SST root
	// isDoubted says that a caller has read a retained SST under the other SST root.
	isDoubted atomic.Bool
}

// sstRoot returns where the database's SSTs are, as far as that is known.
func (o *owner) sstRoot() objectstore.Path {
	if located := o.located.Load(); located != nil {
		return *located
	}
	return o.sstRoots[0]
}

// owners numbers the roots of databases. Numbers are never reused: a database
// is a clone of few others. It may be used concurrently.
type owners struct {
	// hasTwoLayouts says that some owner has two SST roots. Most policies have none, and skip all work for layouts.
	hasTwoLayouts atomic.Bool

	mu sync.Mutex
	// The slices only grow, so their elements can be read without the lock.
	list      []*owner
	sstRoots  []objectstore.Path // the keys of bySSTRoot
	byRoot    map[objectstore.Path]*owner
	bySSTRoot map[objectstore.Path][]*owner
}

// of returns the owner with a root, a new one if need be.
func (o *owners) of(root objectstore.Path) *owner {
	o.mu.Lock()
	defer o.mu.Unlock()
	if known := o.byRoot[root]; known != nil {
		return known
	}
	if o.byRoot == nil {
		o.byRoot, o.bySSTRoot = map[objectstore.Path]*owner{}, map[objectstore.Path][]*owner{}
	}
	added := &owner{number: int32(len(o.list)), sstRoots: slateformat.SSTRoots(root)}
	o.list, o.byRoot[root] = append(o.list, added), added
	for _, sstRoot := range added.sstRoots {
		if o.bySSTRoot[sstRoot] == nil {
			o.sstRoots = append(o.sstRoots, sstRoot)
		}
		o.bySSTRoot[sstRoot] = append(o.bySSTRoot[sstRoot], added)
	}
	if len(added.sstRoots) > 1 {
		o.hasTwoLayouts.Store(true)
	}
	return added
}

// under returns the owners that may have an SST root. The caller must not change the result.
func (o *owners) under(sstRoot objectstore.Path) []*owner {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bySSTRoot[sstRoot]
}

// all returns the owners in the order of their numbers. The caller must not change the result.
func (o *owners) all() []*owner {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.list
}

// allSSTRoots returns every SST root that an owner may have, the newest last. The caller must not change the result.
func (o *owners) allSSTRoots() []objectstore.Path {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sstRoots
}

// paths returns the paths of the SSTs of the set, with one allocation for each.
func (o *owners) paths(set sstSet) []objectstore.Path {
	all := o.all()
	paths := make([]objectstore.Path, len(set))
	var buf []byte
	for i, ref := range set {
		buf = append(buf[:0], slateformat.InRoot(all[ref.owner].sstRoot(), "")...)
		buf = append(buf, slateformat.KindCompacted.Folder()...)
		buf = append(buf, '/')
		text, id := [ulid.EncodedSize]byte{}, ref.id()
		_ = id.MarshalTextTo(text[:]) // fails only for another size
		buf = append(append(buf, text[:]...), slateformat.KindCompacted.Suffix()...)
		paths[i] = objectstore.Path(buf)
	}
	return paths
}

// otherPaths returns the paths that the SSTs of the set have in the layout that is not in use, if there is one.
func (o *owners) otherPaths(set sstSet) (paths []objectstore.Path) {
	all := o.all()
	for _, ref := range set {
		for _, sstRoot := range all[ref.owner].sstRoots {
			if sstRoot != all[ref.owner].sstRoot() {
				paths = append(paths, slateformat.SSTPath(sstRoot, ref.id()))
			}
		}
	}
	return paths
}

// everyPath returns all paths at which the SSTs of the set can have a copy.
func (o *owners) everyPath(set sstSet) []objectstore.Path {
	return slices.Concat(o.paths(set), o.otherPaths(set))
}

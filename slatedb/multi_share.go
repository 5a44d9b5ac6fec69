package slatedb

import (
	"slices"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// A clone reads some of its parent's SSTs in place, so several databases can retain one SST. Its copy must stay
// until the last of them has let go, and must go then.
//
// A policy first publishes what it retains, then passes through MultiPolicy.evicting, and only then fetches. An SST
// is evicted under that mutex, if no published set has the SST. So an eviction either sees that a database has begun
// to retain the SST, or precedes that database's fetch, which cancels or undoes the eviction. And of two databases
// that let go at once, the later one sees that neither retains the SST.

// retains reports whether the database retains a compacted SST.
func (d *database) retains(name slateformat.Name) bool {
	return d.policy.retains(d.policy.state.view(), name)
}

// anyUser reports whether holds is true of the owner of an SST root, or of a database that borrows from that root.
func (m *MultiPolicy) anyUser(sstRoot objectstore.Path, holds func(*database) bool) bool {
	owner, borrowers := m.find(sstRoot)
	return owner != nil && holds(owner) || slices.ContainsFunc(borrowers, holds)
}

func (m *MultiPolicy) isRetained(name slateformat.Name) bool {
	return m.anyUser(name.Root, func(d *database) bool { return d.retains(name) })
}

// enterBorrower enters a database as a borrower of each other root that its manifests have named.
func (m *MultiPolicy) enterBorrower(d *database) {
	m.evicting.Lock()
	defer m.evicting.Unlock()
	roots := d.policy.state.owners.allSSTRoots()
	if d.lenderCount == len(roots) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, root := range roots[d.lenderCount:] {
		if !d.policy.state.view().isHome(root) {
			m.borrowers[root] = append(slices.Clip(m.borrowers[root]), d)
		}
	}
	d.lenderCount = len(roots)
}

// removeBorrower undoes enterBorrower, for a database that processes no further manifest.
func (m *MultiPolicy) removeBorrower(d *database) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, root := range d.policy.state.owners.allSSTRoots() {
		m.borrowers[root] = slices.DeleteFunc(slices.Clone(m.borrowers[root]), func(other *database) bool { return other == d })
		if len(m.borrowers[root]) == 0 {
			delete(m.borrowers, root)
		}
	}
}

// evictUnretained evicts those of the SSTs that no database retains.
func (m *MultiPolicy) evictUnretained(handle mirror.Handle, paths []objectstore.Path) {
	m.evicting.Lock()
	defer m.evicting.Unlock()
	for _, path := range paths {
		name, _ := slateformat.ParseName(path)
		if !m.isRetained(name) {
			handle.Evict(path)
		}
	}
}

// Retention returns the SSTs that the databases retain, for mirror.Options. It leaves out idle databases and
// SSTs without room, so that the mirror downloads nothing for them.
func (m *MultiPolicy) Retention() *mirror.Retention {
	return &mirror.Retention{Keeps: func(path objectstore.Path) bool {
		name, ok := slateformat.ParseName(path)
		_, hasRoom := m.cache.Lookup(path)
		isNeeded := func(d *database) bool {
			return !d.isIdle() && d.retains(name) && (!d.isLimited || hasRoom)
		}
		return ok && name.Kind == slateformat.KindCompacted && m.anyUser(name.Root, isNeeded)
	}}
}

// Installed implements mirror.LocalWatcher.
func (m *MultiPolicy) Installed(path objectstore.Path, size int64, handle mirror.Handle) {
	m.handle.CompareAndSwap(nil, &handle)
	m.cache.Installed(path, size)
	name, _ := slateformat.ParseName(path)
	owner, borrowers := m.find(name.Root)
	if owner != nil {
		owner.policy.Installed(path, size, handle)
	}
	for _, d := range borrowers {
		d.policy.Installed(path, size, handle)
	}
}

// Removed implements mirror.LocalWatcher: an idle database that loses a copy may have been deleted.
func (m *MultiPolicy) Removed(path objectstore.Path) {
	m.cache.Removed(path)
	name, _ := slateformat.ParseName(path)
	owner, _ := m.find(name.Root)
	if owner != nil && owner.isIdle() {
		owner.hasLostCopy.Store(true)
	}
	if owner != nil && !owner.isIdle() && !owner.isInUse.Load() {
		owner.lastLoss.Store(int64(m.now()))
	}
}

package slatedb

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrOtherRoot says that a manifest or compactions object lies under another root
// than those of the database that the policy mirrors and of its parents.
var ErrOtherRoot = errors.New("a mirror serves one SlateDB database, and this object belongs to another")

// policyState is what a policy knows. Routes read the current view without a
// lock; changes are made under mu, which is never held across a remote call or
// a call of the predicate.
type policyState struct {
	owners  owners
	current atomic.Pointer[policyView]
	// rooted is closed when the root becomes known.
	rooted chan struct{}

	mu sync.Mutex
	// checkpoints has the footprints of the manifests of the newest manifest's
	// active checkpoints, by ID. Manifests are immutable, so none goes stale.
	checkpoints map[uint64]*footprint
}

// policyView is one state of a policy. It is immutable.
type policyView struct {
	root      objectstore.Path
	rootKnown bool
	sstRoots  []objectstore.Path // those that the root may have
	// candidateRoots has the roots that PolicyOptions.Root may stand for, until a manifest shows which.
	candidateRoots []objectstore.Path
	// newest is the newest manifest processed, nil before the first.
	newest *Manifest
	digest [sha256.Size]byte // of its bytes
	// orphaned says that the store has lost newest, and has no later one: the database was deleted or
	// made anew. Any manifest is newer then. lives counts those events.
	orphaned bool
	lives    int
	// retained must not be evicted: the selected SSTs of the newest manifest
	// and then those of its active checkpoints.
	retained retainedSet
}

func (s *policyState) init(root *objectstore.Path) {
	s.rooted = make(chan struct{})
	s.checkpoints = make(map[uint64]*footprint)
	s.current.Store(&policyView{})
	if root != nil {
		roots := slateformat.PossibleRoots(*root)
		v := s.view().at(roots[0])
		if len(roots) > 1 {
			v.candidateRoots = roots
		}
		s.current.Store(v)
		close(s.rooted)
	}
}

func (s *policyState) view() *policyView { return s.current.Load() }

// at returns the view with a known root.
func (v *policyView) at(root objectstore.Path) *policyView {
	next := *v
	next.root, next.sstRoots = root, slateformat.SSTRoots(root)
	next.rootKnown, next.candidateRoots = true, nil
	return &next
}

// admits reports whether a root may yet become the database's.
func (v *policyView) admits(root objectstore.Path) bool {
	return !v.rootKnown || slices.Contains(v.candidateRoots, root)
}

// isHome reports whether the database's own SSTs may lie under an SST root.
func (v *policyView) isHome(sstRoot objectstore.Path) bool {
	return slices.Contains(v.sstRoots, sstRoot)
}

// isOfParent reports whether a metadata object belongs to an external database of the newest manifest (RFC 0034, Clones).
func (s *policyState) isOfParent(path objectstore.Path) bool {
	v := s.view()
	name, ok := metadataName(path)
	return ok && v.newest != nil && name.Root != v.root &&
		slices.ContainsFunc(v.newest.ExternalDBs, func(parent slateformat.ExternalDB) bool { return parent.Root() == name.Root })
}

// checkRoot returns ErrOtherRoot for a metadata object under another root than
// the known one. If its name shows no root, it must lie below the known one.
func (s *policyState) checkRoot(path objectstore.Path) error {
	v := s.view()
	name, ok := metadataName(path)
	if v.admits(name.Root) || ok && v.root == name.Root || !ok && (v.root == "" || strings.HasPrefix(string(path), string(v.root)+"/")) {
		return nil
	}
	return fmt.Errorf("%w: %q does not belong to the database under %q", ErrOtherRoot, string(path), string(v.root))
}

// recordRoot makes the root of a metadata object the database's root, unless that is known already or the name
// shows no root.
func (s *policyState) recordRoot(path objectstore.Path) error {
	name, ok := metadataName(path)
	if ok && s.view().admits(name.Root) {
		s.setRoot(name.Root)
	}
	return s.checkRoot(path)
}

func (s *policyState) setRoot(root objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.view()
	if !v.admits(root) {
		return
	}
	s.current.Store(v.at(root))
	if !v.rootKnown {
		close(s.rooted)
	}
}

// newer reports whether a manifest is newer than all processed.
func (v *policyView) newer(id uint64) bool { return v.newest == nil || v.orphaned || id > v.newest.ID }

// orphan records that the database of a manifest is gone, unless a newer one has been processed.
func (s *policyState) orphan(known *Manifest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.view()
	if next.newest == known {
		next.orphaned = true
		next.lives++
		s.current.Store(&next)
		s.checkpoints = nil
	}
}

// forgetOrphan drops all that is known of an orphaned database. It calls evict with the SSTs that were
// retained, as advance does.
func (s *policyState) forgetOrphan(evict func(sstSet)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.view()
	if next.orphaned {
		gone := next.retained.minus(nil)
		next.newest, next.retained, next.orphaned = nil, nil, false
		s.current.Store(&next)
		evict(gone)
	}
}

// forgetManifest drops the newest manifest and its checkpoints, and keeps only what is retained. Any manifest
// is newer then.
func (s *policyState) forgetManifest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.view()
	next.newest, next.orphaned, next.retained = nil, false, retainedSet{next.retained.minus(nil)}
	s.current.Store(&next)
	s.checkpoints = nil
}

// beginManifest reports whether a manifest is newer than all processed, and
// returns those of the wanted checkpoint footprints that are cached. The caller
// keeps them, whatever happens to the cache meanwhile.
func (s *policyState) beginManifest(id uint64, wanted []uint64) (newer bool, cached map[uint64]*footprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.view().newer(id) {
		return false, nil
	}
	cached = make(map[uint64]*footprint, len(wanted))
	for _, checkpoint := range wanted {
		if f := s.checkpoints[checkpoint]; f != nil {
			cached[checkpoint] = f
		}
	}
	return true, cached
}

// advance makes m the newest manifest, with what it retains, unless a newer one
// has been processed meanwhile. It then calls evict with the SSTs that are no longer
// retained, even if there are none. It does so under the lock, so that evictions reach the mirror in the
// order of their manifests. It returns false, and what is retained, when m is not newer.
func (s *policyState) advance(m *Manifest, digest [sha256.Size]byte, retained retainedSet, checkpoints map[uint64]*footprint, evict func(sstSet)) (bool, retainedSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.view()
	if !v.newer(m.ID) {
		return false, v.retained
	}
	next := *v
	next.newest, next.digest, next.retained, next.orphaned = m, digest, retained, false
	s.current.Store(&next)
	s.checkpoints = checkpoints // drops those that are no longer active
	evict(v.retained.minus(retained))
	return true, retained
}

// retained returns what must not be evicted, after all evictions issued so far.
func (s *policyState) retained() retainedSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view().retained
}

func (s *policyState) checkpointCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.checkpoints)
}

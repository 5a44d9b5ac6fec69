package slatedb

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// MultiPolicy mirrors the compacted SSTs of many SlateDB databases. Make one with [NewMultiPolicy], one for each
// mirror. Its methods may be called concurrently.
//
// Each database of its [Selection] gets a [Policy], which routes by paths alone (PolicyOptions.PathTags). Calls for
// other databases go to the store. An SST that a clone shares with its parent has one path, and so one copy. That
// copy stays while any database retains the SST.
//
// A database that was deleted is forgotten, and its SSTs are evicted. If it was idle by then, the mirror's remote
// scan removes the copies first.
type MultiPolicy struct {
	cacheOwner
	selection    Selection
	options      PolicyOptions
	began        time.Time
	cache        *eviction.Cache // calls find, so it is never called under mu
	lastFullDisk atomic.Int64    // a time of now
	otherRoots   atomic.Int64
	handle       atomic.Pointer[mirror.Handle] // nil until the mirror has a copy or a manifest, or calls Run
	// ownerlessReads has, by SST root, the time (see now) of the last read of a copy whose owner is not known.
	// It is filled only with Selection.EvictIdle.
	ownerlessReads sync.Map

	// evicting makes one step of deciding that no database retains an SST, and evicting it. It is locked after a
	// policy's own mutex, and before mu.
	evicting sync.Mutex

	mu sync.RWMutex // never held across a call of the mirror
	// databases has the known databases by their root. A named one is there for each of its possible roots.
	databases map[objectstore.Path]*database
	// encodedTwice has the same databases by slateformat.EncodedTwice of those roots, where that is another path.
	encodedTwice map[objectstore.Path]*database
	// borrowers has, by SST root, the other databases that have referenced SSTs under that root. The slices are
	// immutable.
	borrowers map[objectstore.Path][]*database
	// startPolls starts a database's polls, and returns a function that ends them and waits for that. It is nil
	// except during Run.
	startPolls func(*database) (stop func())
}

var (
	_ mirror.Policy         = (*MultiPolicy)(nil)
	_ mirror.LocalWatcher   = (*MultiPolicy)(nil)
	_ mirror.ImmutableNamer = (*MultiPolicy)(nil)
	_ mirror.Grouper        = (*MultiPolicy)(nil)
	_ mirror.Admitter       = (*MultiPolicy)(nil)
	_ mirror.PathLimiter    = (*MultiPolicy)(nil)
	_ mirror.SpaceMaker     = (*MultiPolicy)(nil)
)

// database is what a MultiPolicy knows of one database.
type database struct {
	policy  *Policy
	root    objectstore.Path // of a named database, the likeliest
	isNamed bool
	tenancy

	idle atomic.Bool
	// wasUsed says that there was a call since the last look of Run's loop.
	wasUsed atomic.Bool
	// isOpened says that a caller has asked for the database's metadata. Until then, only its SSTs have been used,
	// perhaps by a clone that is not known yet, and the database is neither polled nor listed.
	isOpened atomic.Bool
	// hasLostCopy says that the copy of one of its own SSTs was removed while the database was idle.
	hasLostCopy atomic.Bool

	// These are guarded by MultiPolicy.mu.
	observers      int    // calls that are processing its metadata
	stopPolls      func() // nil while it is not polled
	idleManifestID uint64 // the newest manifest when it became idle

	// lenderCount is how many of the owners' SST roots are entered in MultiPolicy.borrowers. It is guarded by
	// MultiPolicy.evicting.
	lenderCount int

	// Only Run's loop uses these. They are times of MultiPolicy.now.
	lastUse   time.Duration // of the last look that found wasUsed
	nextCheck time.Duration // see MultiPolicy.isGone
}

func (d *database) isIdle() bool { return d.idle.Load() }

// NewMultiPolicy returns a policy for one mirror. Each database gets the options, which may be nil; their Root is
// ignored, and PathTags is always on. The only errors are those of [Selection.Check].
func NewMultiPolicy(selection Selection, options *PolicyOptions) (*MultiPolicy, error) {
	err := selection.Check()
	if err != nil {
		return nil, err
	}
	selection.Roots = slices.Clone(selection.Roots)
	selection.IdleAfter = cmp.Or(max(selection.IdleAfter, 0), DefaultIdleAfter)
	m := &MultiPolicy{
		selection: selection, options: options.normalize(),
		databases: map[objectstore.Path]*database{}, encodedTwice: map[objectstore.Path]*database{},
		borrowers: map[objectstore.Path][]*database{},
	}
	m.options.Root, m.options.PathTags = nil, true
	m.began = m.options.Clock.Now()
	m.initCache()
	for _, name := range selection.Roots {
		if !IsPattern(name) {
			m.addNamed(objectstore.Path(name))
		}
	}
	return m, nil
}

func (m *MultiPolicy) addNamed(name objectstore.Path) {
	roots := slateformat.PossibleRoots(name)
	d := m.newDatabase(roots[0], &name)
	d.isNamed = true
	d.isOpened.Store(true)
	for _, root := range roots {
		if m.databases[root] == nil {
			m.enter(root, d)
		}
	}
}

// enter makes a database known under a root. m.mu is held.
func (m *MultiPolicy) enter(root objectstore.Path, d *database) {
	m.databases[root] = d
	if twice := slateformat.EncodedTwice(root); twice != root {
		m.encodedTwice[twice] = d
	}
}

// remove undoes enter for a database that is not named. m.mu is held.
func (m *MultiPolicy) remove(d *database) {
	delete(m.databases, d.root)
	delete(m.encodedTwice, slateformat.EncodedTwice(d.root))
}

// newDatabase returns a database at root. If name is not nil, its policy finds the root from that name instead.
func (m *MultiPolicy) newDatabase(root objectstore.Path, name *objectstore.Path) *database {
	options := m.options
	options.Root, options.Logger = name, options.Logger.With(slog.String("database", string(root)))
	d := &database{policy: NewPolicy(&options), root: root}
	d.isLimited = name == nil && m.selection.Limit > 0
	d.needs.Store(new(map[objectstore.Path]int64))
	if d.isLimited {
		d.policy.onlyTracks, d.policy.readsCheckpoints = true, d.isInUse.Load
	}
	if name == nil {
		d.policy.state.setRoot(root)
	}
	d.policy.evict = func(handle mirror.Handle, paths ...objectstore.Path) {
		m.handle.CompareAndSwap(nil, &handle)
		m.enterBorrower(d)
		m.evictUnretained(handle, paths)
		m.updateNeeds(d)
	}
	return d
}

// all returns the known databases, each once, in the order of their roots.
func (m *MultiPolicy) all() []*database {
	m.mu.RLock()
	all := slices.Collect(maps.Values(m.databases))
	m.mu.RUnlock()
	slices.SortFunc(all, func(a, b *database) int { return cmp.Compare(a.root, b.root) })
	return slices.Compact(all)
}

// at returns the database with a root, or nil.
func (m *MultiPolicy) at(root objectstore.Path) *database {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.databases[root]
}

// find returns the database that owns an SST root, or nil, and the others that may use SSTs under that root. The caller
// must not change the slice.
func (m *MultiPolicy) find(sstRoot objectstore.Path) (owner *database, borrowers []*database) {
	m.mu.RLock()
	owner, other, borrowers := m.databases[sstRoot], m.encodedTwice[sstRoot], m.borrowers[sstRoot]
	m.mu.RUnlock()
	if owner == nil || other == nil || other == owner {
		return cmp.Or(owner, other), borrowers
	}
	// One database's root is the other's, encoded twice. The one that is less likely to be meant counts as a borrower.
	if !owner.isOpened.Load() || other.isOpened.Load() && other.policy.state.owners.of(other.root).sstRoot() == sstRoot {
		owner, other = other, owner
	}
	return owner, append(slices.Clip(borrowers), other)
}

// now returns the time since the policy was made.
func (m *MultiPolicy) now() time.Duration { return m.options.Clock.Now().Sub(m.began) }

// use records a call for the named object, and returns its database. It returns nil if that is not selected.
func (m *MultiPolicy) use(name slateformat.Name) *database {
	var d *database
	opens := name.Kind == slateformat.KindManifest || name.Kind == slateformat.KindCompactions
	if opens {
		d = m.at(name.Root)
	} else {
		d, _ = m.find(name.Root)
	}
	if d.useIfActive() && (d.isOpened.Load() || !opens) {
		return d
	}
	if d != nil {
		return m.wake(d.root, opens)
	}
	roots := []objectstore.Path{name.Root}
	if !opens {
		roots = slateformat.RootsOf(name.Root)
	}
	if i := slices.IndexFunc(roots, m.selection.matches); i >= 0 {
		return m.wake(roots[i], opens)
	}
	return nil
}

// wake is activate for a caller that does not hold m.mu.
func (m *MultiPolicy) wake(root objectstore.Path, opens bool) *database {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.activate(root, opens)
}

// useIfActive records a call and returns true, unless the database is nil or idle.
func (d *database) useIfActive() bool {
	if d == nil || d.isIdle() {
		return false
	}
	if !d.wasUsed.Load() { // concurrent reads then share the cache line
		d.wasUsed.Store(true)
	}
	return true
}

// activate makes a selected database known and not idle, and starts its polls once it is opened. m.mu is held.
func (m *MultiPolicy) activate(root objectstore.Path, opens bool) *database {
	d := m.databases[root]
	if d == nil {
		d = m.newDatabase(root, nil)
		m.enter(root, d)
	}
	d.wasUsed.Store(true)
	d.idle.Store(false)
	if opens {
		d.isOpened.Store(true)
	}
	m.pollIfActive(d)
	return d
}

// hold activates and opens a selected database. It neither becomes idle nor is forgotten until release is called.
func (m *MultiPolicy) hold(root objectstore.Path) (d *database, release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d = m.activate(root, true)
	d.observers++
	return d, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		d.observers--
		d.wasUsed.Store(true)
	}
}

// isHeld reports whether a call of hold has not been released yet.
func (m *MultiPolicy) isHeld(d *database) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return d.observers > 0
}

// usePath is use for any path. It counts the metadata of a database that is not selected.
func (m *MultiPolicy) usePath(path objectstore.Path) *database {
	name, ok := slateformat.ParseName(path)
	if !ok {
		return nil
	}
	d := m.use(name)
	m.recordCall(d)
	if d == nil && isMetadata(path) && m.otherRoots.Add(1) == 1 {
		m.options.Logger.Info("passing on a call for a database that no root selects", slog.String("path", string(path)))
	}
	return d
}

// ReadRoute implements mirror.Policy.
func (m *MultiPolicy) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (mirror.ReadRoute, error) {
	name, ok := slateformat.ParseName(path)
	if ok && name.Kind == slateformat.KindCompacted {
		return m.routeSSTRead(path, name), nil
	}
	d := m.usePath(path)
	if d == nil {
		return mirror.ReadRemote, nil
	}
	return d.policy.ReadRoute(path, &objectstore.GetOptions{})
}

// routeSSTRead is ReadRoute for a compacted SST. The read of a shared SST is no call for any database, since it does
// not show which of them is read.
func (m *MultiPolicy) routeSSTRead(path objectstore.Path, name slateformat.Name) mirror.ReadRoute {
	m.cache.Read(path, 1, 0)
	owner, borrowers := m.find(name.Root)
	isMisplaced := owner != nil && owner.policy.noteMisplaced(path)
	for _, d := range borrowers {
		isMisplaced = d.policy.noteMisplaced(path) || isMisplaced
	}
	for _, d := range borrowers {
		if d.retains(name) {
			if owner == nil {
				m.recordOwnerlessRead(name.Root)
			}
			if m.selection.Limit > 0 {
				m.recordSharedUse(name)
			}
			return d.policy.routeUntaggedRead(path, name)
		}
	}
	if !owner.useIfActive() {
		owner = m.use(name)
	}
	route := mirror.ReadRemote
	if owner != nil {
		m.recordUse(owner)
		route = owner.policy.routeUntaggedRead(path, name)
	}
	// After a restart, a copy may be needed by a database whose manifest has not been read yet. A misplaced
	// SST may be about to be retained.
	handle := m.handle.Load()
	if route == mirror.ReadRemote && (isMisplaced || handle != nil && handle.Contains(path)) {
		m.recordOwnerlessRead(name.Root)
		return mirror.ReadThrough
	}
	return route
}

// IsImmutable implements mirror.ImmutableNamer, so that the read of an SST costs no request.
func (*MultiPolicy) IsImmutable(path objectstore.Path) bool { return slateformat.IsImmutable(path) }

// PutRoute implements mirror.Policy.
func (m *MultiPolicy) PutRoute(path objectstore.Path, options *objectstore.PutOptions) (mirror.WriteRoute, error) {
	d := m.usePath(path)
	if d == nil {
		return mirror.WriteRemote, nil
	}
	m.recordUse(d)
	return d.policy.PutRoute(path, &objectstore.PutOptions{Mode: options.Mode})
}

// MultipartRoute implements mirror.Policy.
func (m *MultiPolicy) MultipartRoute(path objectstore.Path, options *objectstore.MultipartOptions) (mirror.MultipartRoute, error) {
	d := m.usePath(path)
	if d == nil {
		return mirror.MultipartRemote, nil
	}
	m.recordUse(d)
	return d.policy.MultipartRoute(path, &objectstore.MultipartOptions{Mode: options.Mode})
}

// Observe implements mirror.Policy. Its errors are those of [Policy.Observe].
func (m *MultiPolicy) Observe(ctx context.Context, path objectstore.Path, data []byte, handle mirror.Handle) error {
	name, ok := metadataName(path)
	if !ok || m.use(name) == nil {
		return nil
	}
	d, release := m.hold(name.Root)
	defer release()
	return d.policy.Observe(ctx, path, data, handle)
}

// Group implements mirror.Grouper: the databases take turns at downloading.
func (*MultiPolicy) Group(path objectstore.Path) string { return path.Parent() }

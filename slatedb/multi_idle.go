package slatedb

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// A database that matches a pattern is active, idle or forgotten. Any call for it makes it active, and it is then
// polled, unless it is limited. Only the loop in Run takes it the other way:
//
//   - Without a call for Selection.IdleAfter it becomes idle. Its polls end, and it keeps only the set of its
//     retained SSTs. With Selection.EvictIdle it is forgotten instead.
//   - It is forgotten if a poll finds no manifest, or if it is idle and has lost all its copies.
//
// A forgotten database takes no memory, and its SSTs are evicted unless another database retains them.
//
// A reader at a checkpoint of a clone may read nothing but the parent's SSTs, so the clone is forgotten while it is
// read. If the parent is not selected, nothing would download those SSTs again. The copies under an SST root without
// a known owner therefore stay until none of them has been read for Selection.IdleAfter.

const (
	// maxTidyInterval bounds the time between two looks for databases that are idle or gone.
	maxTidyInterval = 5 * time.Second
	// borrowerCheckInterval is how often the store is asked whether an idle clone still exists, if all its copies
	// are of borrowed SSTs. The mirror's scan cannot notice the deletion of such a clone.
	borrowerCheckInterval = time.Hour
)

// Run implements mirror.Policy. It runs [Policy.Run] for each database that is not idle, and returns when ctx ends.
// With Selection.Limit, it does so only for the named databases.
func (m *MultiPolicy) Run(ctx context.Context, handle mirror.Handle) error {
	m.handle.CompareAndSwap(nil, &handle)
	var polls sync.WaitGroup
	defer polls.Wait()
	defer m.setStartPolls(nil)
	m.setStartPolls(func(d *database) (stop func()) {
		ctx, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		polls.Go(func() {
			defer close(ended)
			if d.isLimited {
				m.lookWhenInDoubt(ctx, handle, d)
				return
			}
			if !d.isNamed && m.options.FollowInterval > 0 {
				// A client that outlived the last mirror asks only for the next manifest, which may never come.
				_ = d.policy.Warm(ctx, handle) // Policy.Err has the error, and the next poll tries again
			}
			_ = d.policy.Run(ctx, handle) // its only error is that of ctx
		})
		return func() {
			cancel()
			<-ended
		}
	})
	nextSweep := m.selection.IdleAfter
	for {
		handle.Evict(m.cache.Surplus(0)...) // as after a run with a higher limit
		err := m.options.Clock.Sleep(ctx, min(max(m.selection.IdleAfter/4, time.Millisecond), maxTidyInterval))
		if err != nil {
			return err
		}
		downloadErrs := m.downloadErrs()
		for _, d := range slices.SortedStableFunc(slices.Values(m.all()), byLastRead) { // the copies become spare in this order
			d.hasFailingSSTs.Store(downloadErrs[d] != nil)
			m.tidy(ctx, handle, d)
		}
		if m.selection.EvictIdle && m.now() >= nextSweep {
			m.evictOwnerless(handle)
			nextSweep = m.now() + m.selection.IdleAfter
		}
	}
}

func (m *MultiPolicy) setStartPolls(start func(*database) (stop func())) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.startPolls = start
	for _, d := range m.databases {
		m.pollIfActive(d)
	}
}

// pollIfActive starts the polls of a database that should have them, and has none. m.mu is held.
func (m *MultiPolicy) pollIfActive(d *database) {
	if m.startPolls != nil && d.stopPolls == nil && d.isOpened.Load() && !d.isIdle() {
		d.stopPolls = m.startPolls(d)
	}
}

// tidy makes a database idle, or forgets it, if the time for that has come.
func (m *MultiPolicy) tidy(ctx context.Context, handle mirror.Handle, d *database) {
	if d.wasUsed.Swap(false) {
		d.lastUse = m.now()
	}
	isUnused := func() bool { return !d.wasUsed.Load() && !m.isRecent(d.lastUse) }
	isAbsent := func() bool { return d.policy.foundNoDatabase.Load() && d.policy.state.view().newest == nil }
	switch {
	case d.isNamed:
	case d.isIdle():
		if m.isGone(ctx, handle, d) {
			m.forgetIf(handle, d, d.isIdle)
		}
	case isAbsent():
		m.forgetIf(handle, d, isAbsent)
	case !isUnused():
		m.endUseIfUnread(d)
	case m.selection.EvictIdle || !d.isOpened.Load():
		m.forgetIf(handle, d, isUnused)
	default:
		m.makeIdleIf(d, isUnused)
	}
}

// stopIf makes a database idle and calls change under m.mu, and then ends its polls and its use. It does so if a
// condition still holds and no call is processing the database's metadata, and reports whether it did.
func (m *MultiPolicy) stopIf(d *database, condition func() bool, change func()) bool {
	m.mu.Lock()
	if d.observers > 0 || !condition() {
		m.mu.Unlock()
		return false
	}
	d.idle.Store(true)
	change()
	stop := d.stopPolls
	d.stopPolls = nil
	m.mu.Unlock()
	if stop != nil {
		stop()
	}
	m.endUse(d)
	return true
}

func (m *MultiPolicy) makeIdleIf(d *database, condition func() bool) {
	p := d.policy
	stopped := m.stopIf(d, condition, func() {
		newest := p.state.view().newest
		if newest != nil {
			d.idleManifestID = newest.ID
		}
	})
	if !stopped {
		return
	}
	// The next manifest is then processed in full, even if the database was made anew meanwhile.
	p.state.forgetManifest()
	p.lost.clear()
	p.passed.forget()
	p.followErr.Store(nil)
	p.foundNoDatabase.Store(false)
	d.nextCheck = m.now() + borrowerCheckInterval
	if d.isLimited {
		d.nextCheck = m.now() // it may never have had a copy
	}
}

func (m *MultiPolicy) forgetIf(handle mirror.Handle, d *database, condition func() bool) {
	if m.stopIf(d, condition, func() { m.remove(d) }) {
		m.removeBorrower(d)
		paths := d.policy.state.owners.everyPath(d.policy.state.view().retained.minus(nil))
		m.evictUnretained(handle, slices.DeleteFunc(paths, m.isRootBeingRead))
	}
}

func (d *database) retainedPaths() []objectstore.Path {
	return d.policy.state.owners.paths(d.policy.state.view().retained.minus(nil))
}

// isGone reports whether an idle database has no copies left, or has only borrowed ones and was deleted.
func (m *MultiPolicy) isGone(ctx context.Context, handle mirror.Handle, d *database) bool {
	if !d.hasLostCopy.Swap(false) && m.now() < d.nextCheck {
		return false
	}
	d.nextCheck = m.now() + borrowerCheckInterval
	hasCopies := false
	for _, path := range d.retainedPaths() {
		if !handle.Contains(path) {
			continue
		}
		name, _ := slateformat.ParseName(path)
		if d.policy.state.view().isHome(name.Root) {
			return false
		}
		hasCopies = true
	}
	if !hasCopies {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, maxTidyInterval) // other databases wait for their turn
	defer cancel()
	_, err := slateformat.FirstWithManifest(ctx, handle.ListRemote, []objectstore.Path{d.policy.state.view().root})
	return errors.Is(err, ErrNoDatabase)
}

// isRecent reports whether less than Selection.IdleAfter has passed since a time of MultiPolicy.now.
func (m *MultiPolicy) isRecent(t time.Duration) bool { return m.now()-t < m.selection.IdleAfter }

func (m *MultiPolicy) recordOwnerlessRead(sstRoot objectstore.Path) {
	if m.selection.EvictIdle {
		m.ownerlessReads.Store(sstRoot, m.now())
	}
}

// isRootBeingRead reports whether recordOwnerlessRead was called recently for the root of an SST.
func (m *MultiPolicy) isRootBeingRead(path objectstore.Path) bool {
	name, _ := slateformat.ParseName(path)
	lastRead, ok := m.ownerlessReads.Load(name.Root)
	return ok && m.isRecent(lastRead.(time.Duration))
}

// evictOwnerless evicts the copies of SSTs whose database is not known, unless a clone retains them or their root is
// being read.
func (m *MultiPolicy) evictOwnerless(handle mirror.Handle) {
	for sstRoot, lastRead := range m.ownerlessReads.Range {
		if !m.isRecent(lastRead.(time.Duration)) {
			m.ownerlessReads.CompareAndDelete(sstRoot, lastRead)
		}
	}
	for meta := range handle.Entries() {
		name, ok := slateformat.ParseName(meta.Path)
		owner, _ := m.find(name.Root)
		if ok && name.Kind == slateformat.KindCompacted && owner == nil && !m.isRootBeingRead(meta.Path) {
			m.evictUnretained(handle, []objectstore.Path{meta.Path})
		}
	}
}

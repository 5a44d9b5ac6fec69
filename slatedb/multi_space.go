package slatedb

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb/internal/space"
)

// Package space decides which SSTs have room. This file tells it which databases are in use, and acts on its answers.
//
// A database is limited if it only matches a pattern, and Selection.Limit is set. Its Policy then only tracks the
// manifests that pass, and downloads nothing. A limited database is in use from a write, or the read of a compacted SST.
// That ends when it is idle, or when its clients have only polled it for its patience. Any other database is in use
// unless it is idle, and its SSTs are exempt meanwhile.

const (
	// minPatience is the least time for which a database that is open keeps its room without being used.
	minPatience = 30 * time.Second
	// roomRetryInterval is how often a database that lacks room asks again, while it is used.
	roomRetryInterval = 250 * time.Millisecond
	// manifestGrace is how long a client has to read a manifest, before the policy looks for one itself.
	manifestGrace = 500 * time.Millisecond
	// maxSSTSection bounds the offsets and lengths that a manifest is believed, so that their sums cannot overflow.
	maxSSTSection = 1 << 40
)

// tenancy is the part of a database that concerns its room.
type tenancy struct {
	// tenant has an allocation of its own, since the ledger may keep it after the database is forgotten.
	tenant    *space.Tenant
	isLimited bool

	// The rest is only for a limited database. Times are those of MultiPolicy.now.
	isInUse        atomic.Bool
	lastCall       atomic.Int64
	lastClaim      atomic.Int64
	comebacks      atomic.Int32 // see MultiPolicy.endUseIfUnread
	hasFailingSSTs atomic.Bool

	// claiming makes one step of reading the database's state, and telling the ledger.
	claiming sync.Mutex
}

// claim tells the ledger what a database needs now, and downloads what has got room. m.mu is not held.
func (m *MultiPolicy) claim(d *database) {
	d.claiming.Lock()
	defer d.claiming.Unlock()
	d.lastClaim.Store(int64(m.now()))
	if d.isIdle() || d.isLimited && !d.isInUse.Load() {
		m.ledger.Leave(d.tenant)
		return
	}
	pinned := m.ledger.Need(d.tenant, d.liveSSTs())
	if d.isLimited && len(pinned) > 0 {
		m.handle.Load().Prefetch(pinned...)
	}
}

// liveSSTs returns the selected SSTs of the newest manifest, with their sizes up to the end of their indexes.
func (d *database) liveSSTs() map[objectstore.Path]int64 {
	v := d.policy.state.view()
	if v.newest == nil {
		return nil
	}
	sizes, resolver := map[objectstore.Path]int64{}, v.newest.Resolver(v.root)
	for view := range v.newest.AllSSTViews() {
		name, info := Name{Root: resolver.Root(view.SST.ID), Kind: KindCompacted, SST: view.SST.ID}, &view.SST.Info
		if d.policy.retains(v, name) {
			sizes[name.Path()] = int64(min(info.IndexOffset, maxSSTSection) + min(info.IndexLen, maxSSTSection))
		}
	}
	return sizes
}

// recordCall notes the time of any call for a database, which may be nil.
func (m *MultiPolicy) recordCall(d *database) {
	switch {
	case d == nil:
	case d.isLimited:
		d.lastCall.Store(int64(m.now()))
	default:
		d.tenant.LastUse.Store(int64(m.now()))
	}
}

// recordUse notes a write, or the read of a compacted SST. A limited database asks for room only then, so nothing is
// downloaded for one whose clients have left.
func (m *MultiPolicy) recordUse(d *database) {
	now := m.now()
	d.tenant.LastUse.Store(int64(now))
	switch {
	case !d.isLimited:
	case !d.isInUse.Swap(true):
		evicted := d.tenant.LastEviction()
		if evicted > 0 && now-evicted < minPatience {
			d.comebacks.Add(1)
		} else {
			d.comebacks.Store(0)
		}
		m.claim(d)
	case d.tenant.LacksRoom() && now-time.Duration(d.lastClaim.Load()) >= roomRetryInterval:
		m.claim(d)
	}
}

// recordSharedUse is recordUse for an SST that clones retain. The read does not show which of them is read. If none is
// in use, the one that was called last is taken for the reader.
func (m *MultiPolicy) recordSharedUse(name Name) {
	var reader *database
	m.anyUser(name.Root, func(d *database) (isSettled bool) {
		if !d.retains(name) {
			return false
		}
		isSettled = !d.isLimited || d.isInUse.Load() && !d.tenant.LacksRoom()
		if isSettled || reader == nil || d.lastCall.Load() > reader.lastCall.Load() {
			reader = d
		}
		return isSettled
	})
	if reader != nil && reader.isIdle() {
		reader = m.use(Name{Root: reader.sstRoot, Kind: KindCompacted})
	}
	if reader != nil {
		m.recordUse(reader)
	}
}

// endUseIfUnread takes a limited database out of use once its patience is over.
//
// A program that reads the copies' files itself looks like one that only polls, but misses them as soon as they are
// evicted. Each such comeback doubles the patience, so that such programs do not keep displacing each other.
func (m *MultiPolicy) endUseIfUnread(d *database) {
	unread := m.now() - time.Duration(d.tenant.LastUse.Load())
	isOver := unread>>d.comebacks.Load() >= max(m.selection.IdleAfter, minPatience)
	if isOver && d.isInUse.Load() && !m.isHeld(d) {
		m.endUse(d)
	}
}

func (m *MultiPolicy) endUse(d *database) {
	d.isInUse.Store(false)
	m.claim(d)
}

// lookWhenInDoubt stands in for the polls of a limited database, until ctx ends. It asks for the newest manifest only
// if the clients have shown none, or if something fails, as it does once the known manifest is outdated.
func (m *MultiPolicy) lookWhenInDoubt(ctx context.Context, handle mirror.Handle, d *database) {
	p := d.policy
	for pause := manifestGrace; m.options.Clock.Sleep(ctx, pause) == nil; pause = maxTidyInterval {
		if d.awaitsManifest() || p.followErr.Load() != nil || d.hasFailingSSTs.Load() {
			err := p.observeLatest(ctx, handle, p.state.view())
			if p.recordPollResult(ctx, err) {
				p.options.Logger.Warn("cannot read the newest manifest; will try again", slog.Any("error", err))
			}
		}
	}
}

// awaitsManifest reports whether the database's manifest is about to be known.
func (d *database) awaitsManifest() bool {
	return d.isOpened.Load() && d.policy.state.view().newest == nil && d.policy.Err() == nil
}

// uses reports whether an SST is the database's own, or one that it retains.
func (d *database) uses(name Name) bool {
	return d.policy.state.view().sstRoot == name.Root || d.retains(name)
}

// isExempt implements space.Config.IsExempt.
func (m *MultiPolicy) isExempt(path objectstore.Path) bool {
	name, ok := ParseName(path)
	return ok && m.anyUser(name.Root, func(d *database) bool { return !d.isLimited && !d.isIdle() && d.uses(name) })
}

// roomErr says that a database lacks room, or is nil.
func (m *MultiPolicy) roomErr(d *database) error {
	if !d.tenant.LacksRoom() {
		return nil
	}
	return fmt.Errorf("no room: the active databases do not fit the limit of %s, so this one reads from the bucket", humanize.IBytes(uint64(m.selection.Limit)))
}

// Admit implements mirror.Admitter. It refuses an SST that has no room under Selection.Limit.
func (m *MultiPolicy) Admit(path objectstore.Path, size int64) bool {
	name, _ := ParseName(path)
	mayBeLoose := m.anyUser(name.Root, func(d *database) bool {
		return d.isInUse.Load() && !d.tenant.LacksRoom() && !d.awaitsManifest() && d.uses(name)
	})
	return m.ledger.Admit(path, size, mayBeLoose)
}

// ReserveFor implements mirror.PathLimiter.
func (m *MultiPolicy) ReserveFor(path objectstore.Path, size int64, evict func(objectstore.Path) bool) bool {
	return m.ledger.Reserve(path, size, func(victim objectstore.Path) { evict(victim) })
}

// ReleaseFor implements mirror.PathLimiter.
func (m *MultiPolicy) ReleaseFor(path objectstore.Path, size int64) { m.ledger.Release(path, size) }

// MakeSpace implements mirror.SpaceMaker. With Selection.Limit or PolicyOptions.PassThrough, it evicts the SSTs of the
// databases that were unused longest.
func (m *MultiPolicy) MakeSpace(size int64, handle mirror.Handle) {
	if m.selection.hasPattern() && (m.selection.Limit > 0 || m.options.PassThrough) {
		m.ledger.DiskIsFull(size, func(victim objectstore.Path) { handle.Evict(victim) })
	}
}

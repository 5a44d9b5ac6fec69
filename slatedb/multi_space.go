package slatedb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// Package eviction decides which SSTs have room. This file tells it which databases are in use, and acts on its answers.
//
// A database is limited if it only matches a pattern, and Selection.Limit is set. Its Policy then only tracks the
// manifests that pass, and downloads nothing. A limited database is in use from a write, or the read of a compacted SST.
// That ends when it is idle, or when its clients have only polled it for its patience. Any other database is in use
// unless it is idle, and its SSTs are exempt meanwhile.

const (
	// minPatience is the least time for which a database that is open keeps its room without being used.
	minPatience = 30 * time.Second
	// bookingInterval is how often a database that is used asks for the room that it lacks.
	bookingInterval = time.Second
	// requestCost is what a request costs, in the bytes that S3 delivers in the time of one.
	requestCost = 1 << 20
	// fullDiskEcho is how long after a full disk further failures count as the same event.
	fullDiskEcho = 500 * time.Millisecond
	// manifestGrace is how long a client has to read a manifest, before the policy looks for one itself.
	manifestGrace = 500 * time.Millisecond
	// maxSSTSection bounds the offsets and lengths that a manifest is believed, so that their sums cannot overflow.
	maxSSTSection = 1 << 40
)

// ErrNoRoom says that some SSTs of a database do not fit under Selection.Limit, and are read from the store. It is no
// failure, since the limit is meant to have that effect.
var ErrNoRoom = errors.New("no room")

type cacheOwner = eviction.Owner

func (m *MultiPolicy) initCache() {
	m.cache = eviction.New(eviction.Config{
		Limit: cmp.Or(m.selection.Limit, eviction.NoLimit), NeedOf: m.needOf, RequestCost: requestCost, Now: m.now,
		MinPeriod: min(time.Minute, m.patience()), // longer than a visit, and than the time between the crate's reports
		Memory:    2 * m.patience(),               // two databases that take turns look equal
	})
	m.cacheOwner = m.cache.Owner()
	m.lastFullDisk.Store(int64(-fullDiskEcho))
}

// patience returns how long a database that is open keeps its room without being used.
func (m *MultiPolicy) patience() time.Duration { return max(m.selection.IdleAfter, minPatience) }

// tenancy is the part of a database that concerns its room. Its times are those of MultiPolicy.now.
type tenancy struct {
	isLimited bool
	lastRead  atomic.Int64 // or write; any call counts unless the database is limited
	// needs has the result of liveSSTs while the database is in use. The map is immutable.
	needs atomic.Pointer[map[objectstore.Path]int64]
	// updating makes one step of reading the database's state, and setting needs.
	updating sync.Mutex

	// The rest is only for a limited database.
	isInUse        atomic.Bool
	lastCall       atomic.Int64
	lastBooking    atomic.Int64
	lastLoss       atomic.Int64 // when it lost a copy while it was open, but not in use
	comebacks      atomic.Int32 // see MultiPolicy.endUseIfUnread
	hasFailingSSTs atomic.Bool
}

func byLastRead(a, b *database) int { return cmp.Compare(a.lastRead.Load(), b.lastRead.Load()) }

// needOf implements eviction.Config.NeedOf.
func (m *MultiPolicy) needOf(path objectstore.Path) eviction.Need {
	name, ok := slateformat.ParseName(path)
	isExempt := func(d *database) bool {
		return !d.isLimited && !d.isIdle() && (d.policy.state.view().isHome(name.Root) || d.retains(name))
	}
	isNeeded := func(d *database) bool {
		_, isLive := (*d.needs.Load())[path]
		return isLive
	}
	switch {
	case ok && m.anyUser(name.Root, isExempt):
		return eviction.Exempt
	case ok && m.anyUser(name.Root, isNeeded):
		return eviction.Needed
	}
	return eviction.Unneeded
}

// updateNeeds tells the cache what a database needs now, after a new manifest or a change of its use. m.mu is not held.
func (m *MultiPolicy) updateNeeds(d *database) {
	d.updating.Lock()
	defer d.updating.Unlock()
	var needs map[objectstore.Path]int64
	if !d.isIdle() && (!d.isLimited || d.isInUse.Load()) {
		needs = d.liveSSTs()
	}
	m.book(d, *d.needs.Swap(&needs))
}

// book asks for the room that a database lacks, and downloads the SSTs that get it. d.updating is held.
func (m *MultiPolicy) book(d *database, neededBefore map[objectstore.Path]int64) {
	d.lastBooking.Store(int64(m.now()))
	booked := m.cache.Need(neededBefore, *d.needs.Load())
	if d.isLimited && len(booked) > 0 {
		m.handle.Load().Prefetch(booked...)
	}
}

// liveSSTs returns the selected SSTs of the newest manifest, with their sizes up to the end of their indexes. Unless the
// database is limited, it adds those of the checkpoints, without sizes.
func (d *database) liveSSTs() map[objectstore.Path]int64 {
	v := d.policy.state.view()
	if v.newest == nil {
		return nil
	}
	sizes, resolver := map[objectstore.Path]int64{}, v.newest.Resolver(v.root)
	if !d.isLimited {
		for _, path := range d.retainedPaths() {
			sizes[path] = 0
		}
	}
	for view := range v.newest.AllSSTViews() {
		sstRoot := d.policy.state.owners.of(resolver.Root(view.SST.ID)).sstRoot()
		name, info := slateformat.Name{Root: sstRoot, Kind: slateformat.KindCompacted, SST: view.SST.ID}, &view.SST.Info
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
		d.lastRead.Store(int64(m.now()))
	}
}

// recordUse notes a write, or the read of a compacted SST. A limited database asks for room only then, so nothing is
// downloaded for one whose clients have left.
func (m *MultiPolicy) recordUse(d *database) {
	now := m.now()
	d.lastRead.Store(int64(now))
	switch {
	case !d.isLimited:
	case !d.isInUse.Swap(true):
		evicted := time.Duration(d.lastLoss.Load())
		if evicted > 0 && now-evicted < minPatience {
			d.comebacks.Add(1)
		} else {
			d.comebacks.Store(0)
		}
		m.updateNeeds(d)
	case now-time.Duration(d.lastBooking.Load()) >= bookingInterval && d.updating.TryLock():
		defer d.updating.Unlock()
		m.book(d, *d.needs.Load())
	}
}

// recordSharedUse is recordUse for an SST that clones retain. The read does not show which of them is read. If none is
// in use, the one that was called last is taken for the reader.
func (m *MultiPolicy) recordSharedUse(name slateformat.Name) {
	var reader *database
	m.anyUser(name.Root, func(d *database) (isSettled bool) {
		if !d.retains(name) {
			return false
		}
		isSettled = !d.isLimited || d.isInUse.Load()
		if isSettled || reader == nil || d.lastCall.Load() > reader.lastCall.Load() {
			reader = d
		}
		return isSettled
	})
	if reader != nil && reader.isIdle() {
		reader = m.wake(reader.root, false)
	}
	if reader != nil {
		m.recordUse(reader)
	}
}

// endUseIfUnread takes a limited database out of use once its patience is over.
//
// A program that reads the copies' files, and does not report that, looks like one that only polls. But it misses them
// as soon as they are evicted. Each such comeback doubles the patience, so that such programs rarely displace each other.
func (m *MultiPolicy) endUseIfUnread(d *database) {
	unread := m.now() - time.Duration(d.lastRead.Load())
	isOver := unread>>d.comebacks.Load() >= m.patience()
	if isOver && d.isInUse.Load() && !m.isHeld(d) {
		m.endUse(d)
	}
}

func (m *MultiPolicy) endUse(d *database) {
	d.isInUse.Store(false)
	m.updateNeeds(d)
}

// lookWhenInDoubt stands in for the polls of a limited database, until ctx ends. It asks for the newest manifest only
// if the clients have shown none, or if something fails, as it does once the known manifest is outdated
// or its SSTs were moved.
func (m *MultiPolicy) lookWhenInDoubt(ctx context.Context, handle mirror.Handle, d *database) {
	p := d.policy
	for pause := manifestGrace; m.options.Clock.Sleep(ctx, pause) == nil; pause = maxTidyInterval {
		if d.awaitsManifest() || p.followErr.Load() != nil || d.hasFailingSSTs.Load() || p.doubtsLayout() {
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

func (m *MultiPolicy) lacksRoom(path objectstore.Path) bool {
	_, isKept := m.cache.Lookup(path)
	return !isKept
}

// roomErr says that a database lacks room for some of its SSTs, or is nil.
func (m *MultiPolicy) roomErr(d *database) error {
	if !d.isLimited || !slices.ContainsFunc(slices.Collect(maps.Keys(*d.needs.Load())), m.lacksRoom) {
		return nil
	}
	return fmt.Errorf("%w: the active databases do not fit the limit of %s, so this one reads SSTs from the bucket", ErrNoRoom, humanize.IBytes(uint64(m.selection.Limit)))
}

// Admit implements mirror.Admitter. It refuses an SST that has no room under Selection.Limit.
func (m *MultiPolicy) Admit(path objectstore.Path, size int64) bool { return m.cache.Admit(path, size) }

// ReserveFor implements mirror.PathLimiter.
func (m *MultiPolicy) ReserveFor(path objectstore.Path, size int64, evict func(objectstore.Path) bool) bool {
	return m.cache.Reserve(path, size, evict)
}

// ReleaseFor implements mirror.PathLimiter.
func (m *MultiPolicy) ReleaseFor(path objectstore.Path, size int64) { m.cache.Release(path, size) }

// MakeSpace implements mirror.SpaceMaker. With Selection.Limit or PolicyOptions.PassThrough, it evicts SSTs that no
// database in use needs, until all that are needed can be local.
func (m *MultiPolicy) MakeSpace(size int64, handle mirror.Handle) {
	mayEvict := m.selection.hasPattern() && (m.selection.Limit > 0 || m.options.PassThrough)
	last, now := m.lastFullDisk.Load(), int64(m.now())
	if mayEvict && time.Duration(now-last) >= fullDiskEcho && m.lastFullDisk.CompareAndSwap(last, now) {
		handle.Evict(m.cache.Spare(size)...)
	}
}

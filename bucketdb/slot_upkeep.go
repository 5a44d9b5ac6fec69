package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// The slots of a cache share one size limit, and an erase must reach all of them. A slot in use looks after itself: it
// takes what the other slots in use leave of the limit, but at least an equal part. Nobody would look after an idle slot,
// so whoever has a slot also shrinks and wipes the idle ones.

const (
	// defaultCacheSize is the limit in bytes of a cache that was never given one.
	defaultCacheSize = 64 << 20
	// upkeepInterval is the pause between two looks at the other slots. A look makes no request, unless there is work.
	upkeepInterval = time.Second
	// looksPerMinute times what may be slow: a retry after a failure, and the closing of unused siblings.
	looksPerMinute = int(time.Minute / upkeepInterval)
	// upkeepPatience is how long the upkeep of an idle slot waits for a bucket that sends nothing.
	upkeepPatience = 5 * time.Second
)

// sizeLimit returns the cache's limit in bytes. A given size is remembered for those who give none, so that a command does
// not evict what a program has cached.
func (c *Cache) sizeLimit(given int64) int64 {
	path := filepath.Join(c.dir(), "size")
	if given > 0 {
		writeNumber(path, given)
		return given
	}
	if remembered := readNumber(path); remembered > 0 {
		return remembered
	}
	return defaultCacheSize
}

// slotUpkeep connects the live replica in a slot with the other slots of its cache.
type slotUpkeep struct {
	cache    *Cache
	own      slot
	live     *DB
	store    objectstore.Store
	identity string // of the database
	limit    int64  // bytes for all slots together
	siblings *siblingFiles

	stop context.CancelFunc
	work sync.WaitGroup
	// leftBytes is the cache's size after the idle slots were last shrunk, if that was still too large.
	leftBytes int64
	// obeyedMark is the last value of the machine's mark of purges for which the slot has caught up.
	obeyedMark int64
}

// startUpkeep makes the replica read from the other slots, and share the limit with them. The caller calls close, in place of
// closing the replica.
func startUpkeep(ctx context.Context, r *Replica, store objectstore.Store, identity string) *slotUpkeep {
	u := &slotUpkeep{cache: &r.options.Cache, own: r.slot, live: r.live.Load(), store: store, identity: identity, limit: r.cacheLimit}
	reading := cachedReplicaOptions(stardust.Options{ReadOnly: true}, store)
	u.siblings = &siblingFiles{cache: u.cache, own: u.own, options: reading, bySlot: make(map[slot]siblingFile)}
	share := &replica.Share{Bound: u.ownBound}
	if r.options.Database.ReadOnly && r.options.CacheSize <= 0 {
		share.MostKept = u.limit
	}
	u.live.live.fetcher.PreferNearby(u.siblings)
	u.live.live.fetcher.Keeper().SetShare(share)
	(*core.DB)(r.DB).Engine().WipeCopies.Store(new(u.wipeCopies))
	ctx, u.stop = context.WithCancel(context.WithoutCancel(ctx))
	u.work.Go(func() { u.run(ctx) })
	return u
}

func (u *slotUpkeep) run(ctx context.Context) {
	for look, pausedUntil := 1, 0; clock.Sleep(ctx, upkeepInterval) == nil; look++ {
		u.siblings.closeOutdated()
		if look%looksPerMinute == 0 {
			u.siblings.closeIfUnused()
		}
		if look < pausedUntil {
			continue
		}
		if u.excessBytes() > 0 {
			u.live.live.fetcher.Keeper().Wake() // another slot may have grown
		}
		if err := errors.Join(u.obeyMark(ctx), u.tidyIdleSlots(ctx, u.noteOwnWipe(ctx))); err != nil && ctx.Err() == nil {
			u.live.live.bucket.ReportProblem(err)
			pausedUntil = look + looksPerMinute
		}
	}
}

// close wipes the slot, calls closeFile, and leaves the cache within its limit and without erased bytes.
func (u *slotUpkeep) close(closeFile func()) {
	ctx := context.Background()
	u.stop()
	u.work.Wait()
	if u.live.live.IsReachable() {
		_ = u.obeyMark(ctx) // after a failure, whoever next uses the cache wipes this slot
	}
	wipeIfNeeded(ctx, u.live.DB)
	lastPurge := u.noteOwnWipe(ctx)
	closeFile()
	u.siblings.closeAll()
	if !u.live.live.IsReachable() {
		return
	}
	if err := u.tidyIdleSlots(ctx, lastPurge); err != nil {
		u.live.live.bucket.ReportProblem(err) // the next user of the cache tries again
	}
}

// noteWipe returns the revision of a replica's last purge. If the file has none of those bytes, it records that in the slot.
func noteWipe(ctx context.Context, s slot, db *stardust.DB) (lastPurge int64) {
	lastPurge, err := (*core.DB)(db).LastPurge()
	if err == nil && lastPurge > 0 && !needsWipe(ctx, db) {
		writeNumber(s.wipedPath(), lastPurge)
	}
	return lastPurge
}

// excessBytes returns by how much all slots together exceed the limit, which may be negative.
func (u *slotUpkeep) excessBytes() int64 {
	excess := -u.limit
	for _, s := range u.cache.slots() {
		excess += s.storedBytes()
	}
	return excess
}

// ownBound returns how many bytes of content this slot may have. Idle slots do not count, since they go first.
func (u *slotUpkeep) ownBound() int64 {
	if u.excessBytes() <= 0 {
		return u.limit // and no lock is tried, which could send an opening process to another slot
	}
	left, sharers := u.limit, int64(1)
	for _, s := range u.cache.siblingsOf(u.own) {
		if !s.isIdle() {
			left, sharers = left-s.storedBytes(), sharers+1
		}
	}
	return max(left, u.limit/sharers, 1)
}

// tidyIdleSlots wipes the idle slots that may have bytes of the purges up to a revision, and shrinks them as far as the
// limit needs. It begins with the slot that would be taken last.
func (u *slotUpkeep) tidyIdleSlots(ctx context.Context, lastPurge int64) error {
	excess := u.excessBytes()
	shrinks := excess > 0 && u.limit+excess > u.leftBytes+u.limit/16
	hasShrunk := false
	for _, s := range slices.Backward(u.cache.siblingsOf(u.own)) {
		if !shrinks {
			excess = 0
		}
		if excess <= 0 && readNumber(s.wipedPath()) >= lastPurge {
			continue
		}
		unlock, err := s.tryLock()
		if err != nil {
			continue
		}
		before := s.storedBytes()
		err = u.tidy(ctx, s, excess)
		unlock()
		if err != nil {
			return fmt.Errorf("tidy the cache in %s: %w", s.dir, err)
		}
		excess, hasShrunk = excess-before+s.storedBytes(), hasShrunk || excess > 0
	}
	if hasShrunk {
		u.leftBytes = 0
		if excess > 0 {
			u.leftBytes = u.limit + excess
		}
	}
	return nil
}

// errNothingWorthKeeping means that an idle slot would have to lose all its content.
var errNothingWorthKeeping = errors.New("the slot has less content than the cache has too much")

// tidy brings an idle slot up to date, wipes it, and evicts excess bytes if that is positive. It deletes the slot
// instead if that is simpler, unless the slot has commits that the bucket has lost. The caller holds the slot's lock.
func (u *slotUpkeep) tidy(ctx context.Context, s slot, excess int64) error {
	err := errUnusableReplica
	if s.isTrusted() {
		err = u.updateIdle(ctx, s, excess)
	}
	isTooSlow := errors.Is(err, context.DeadlineExceeded) // if the bucket is silent, the deletion fails too
	if err == nil || ctx.Err() != nil || !isTooSlow && !mayBeCausedByReplica(err) {
		return err
	}
	limited := silence.WithLimit(ctx, upkeepPatience)
	defer limited.Stop()
	_, err = u.cache.deleteOrArchiveReplica(limited, u.store, s, lostCommitsDirPrefix, func(error) {})
	return err
}

func (u *slotUpkeep) updateIdle(ctx context.Context, s slot, excess int64) (err error) {
	s.stampOpen()
	db, err := stardust.Open(s.replicaPath(), cachedReplicaOptions(stardust.Options{}, u.store))
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, db.Close()); err == nil {
			s.stampClosed()
		}
	}()
	options := &PullOptions{isCacheReplica: true}
	if excess > 0 {
		content, err := (*core.DB)(db).Replica().ContentBytes()
		if err != nil || content <= excess {
			return errors.Join(errNothingWorthKeeping, err)
		}
		options.Keep = Keep(content - excess)
	}
	limited := silence.WithLimit(ctx, upkeepPatience)
	defer limited.Stop()
	if _, err := Pull(limited, db, u.store, options); err != nil {
		return err
	}
	wipeIfNeeded(ctx, db)
	if noteWipe(ctx, s, db) > readNumber(s.wipedPath()) {
		return errUnusableReplica // deleting the slot ends its erased bytes too
	}
	return nil
}

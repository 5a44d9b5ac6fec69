package bucketdb

import (
	"cmp"
	"context"
	"os"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/packcache"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// A purge must reach every copy of its database on the machine, or say which ones it has missed. They may be in use, in the
// cache of another URL, or the last copy of commits that the bucket has lost.
//
// Copies are recognized by the database's identity, never by a URL. Whoever makes or applies a purge sweeps the machine:
//
//  1. It raises the machine's mark. Until they have caught up, other processes then store nothing more, and withdraw what they
//     were storing.
//  2. It deletes every base and slot from before the purge, also those in use, and its own. Their processes go on with files
//     that have no name. Windows keeps such files, so there the last process that closes one deletes it.
//  3. It deletes the cached packs that have other chunks than the database's.
//
// The next base is made without the purged bytes.

// sweep rids the machine of the bytes of the purges that the live replica has had, and returns the copies that are left.
func (u *slotUpkeep) sweep(ctx context.Context) (left []engine.Copy, err error) {
	u.sweeping.Lock()
	defer u.sweeping.Unlock()
	purge, err := (*core.DB)(u.live.DB).LastPurge()
	if err != nil || purge == 0 {
		return nil, err
	}
	content, copies := u.place.Content(u.identity), u.copiesBefore(ctx, purge)
	isInService := func(r cachedir.Replica) bool { return slices.Contains(inService(), r.Kind) }
	isNews := packcache.LastPurge(content) != purge || slices.ContainsFunc(copies, isInService)
	if isNews {
		packcache.ForgetPurge(content) // so that another process finishes an interrupted sweep
		if err := u.mark.Raise(); err != nil {
			return nil, err
		}
		u.obeyedMark.Add(1)
		copies = u.copiesBefore(ctx, purge) // with what was stored before the mark
	}
	left = u.removeCopies(ctx, copies)
	if isNews {
		err = u.sweepContent(ctx, purge)
	}
	if err == nil {
		u.sweptPurge.Store(purge)
	}
	return left, cmp.Or(err, ctx.Err())
}

// copiesBefore returns the machine's replicas of the database that may have bytes of the purge with a revision.
func (u *slotUpkeep) copiesBefore(ctx context.Context, purge int64) (copies []cachedir.Replica) {
	for _, place := range u.cache.allLocations() {
		place.RemoveAbandoned()
		for _, r := range place.Replicas(append(inService(), cachedir.Lost, cachedir.OtherCopy, cachedir.Removed)...) {
			if r.Purge == purge {
				continue
			}
			identity := u.identityOf(ctx, r)
			if identity == u.identity || identity == "" && place == u.place && !r.IsSetAside() {
				copies = append(copies, r)
			}
		}
	}
	return copies
}

// mayRemove reports whether a replica is in service, and on a disk whose locks can be trusted. Release 0.13 also has replicas
// on network file systems.
func mayRemove(r cachedir.Replica) bool {
	return !r.IsSetAside() && (r.Kind != cachedir.Whole || system.IsLocalDisk(r.Dir))
}

// removeCopies deletes the replicas whose commits the bucket has, and returns the others.
func (u *slotUpkeep) removeCopies(ctx context.Context, copies []cachedir.Replica) (left []engine.Copy) {
	remove := func(r cachedir.Replica) {
		isOwn := r.Dir == u.own.Dir || u.own.IsOver(r) // what stays of those goes when this process closes them
		if r.Remove() != nil && !isOwn {
			left = append(left, engine.Copy{Path: r.Dir, IsInUse: true})
		}
	}
	var removable []cachedir.Replica
	for _, r := range copies {
		if r.Kind == cachedir.Removed {
			remove(r)
			continue
		}
		if !mayRemove(r) {
			left = append(left, engine.Copy{Path: r.Dir})
			continue
		}
		if unlock, err := r.TryLock(); err == nil {
			defer unlock()
		} else if r.Kind == cachedir.Whole { // its process would fail without it, and wipes it itself
			left = append(left, engine.Copy{Path: r.Dir, IsInUse: true})
			continue
		}
		removable = append(removable, r)
	}
	limited := silence.WithLimit(ctx, upkeepPatience)
	defer limited.Stop()
	others := slices.DeleteFunc(slices.Clone(removable), func(r cachedir.Replica) bool { return r == u.own })
	verdicts := u.judge(limited, u.live.DB, others)
	if len(others) < len(removable) {
		verdicts = append(verdicts, verdict{Replica: u.own})
	}
	for _, v := range verdicts {
		if v.isLastCopy || v.err != nil {
			keepContent(v.Replica)
			left = append(left, engine.Copy{Path: v.Dir})
		} else {
			remove(v.Replica)
		}
	}
	return left
}

// sweepContent deletes the cached content that a purge may have taken. Another URL may lead to another copy of the bucket,
// whose packs this replica does not know, so it loses all.
func (u *slotUpkeep) sweepContent(ctx context.Context, purge int64) (err error) {
	for _, place := range u.cache.allLocations() {
		if other := place.Content(u.identity); place != u.place && packcache.LastPurge(other) != purge {
			err = cmp.Or(err, os.RemoveAll(other))
		}
	}
	return cmp.Or(err, u.content.RemoveUnlisted(purge, func(listed func(bucketformat.PackName, int64, int64)) error {
		return (*core.DB)(u.live.DB).Replica().EachLocations(ctx, func(run *replica.PackLocations) {
			for _, c := range run.Chunks {
				listed(run.Pack, c.Offset, c.StoredSize)
			}
		})
	}))
}

// wipeCopies implements [engine.Engine.WipeCopies].
func (u *slotUpkeep) wipeCopies(ctx context.Context, onlyLists bool) (left []engine.Copy, _ error) {
	if !onlyLists {
		return u.sweep(ctx)
	}
	for _, r := range u.copiesBefore(ctx, -1) { // no copy has had the purge in question
		if !mayRemove(r) {
			left = append(left, engine.Copy{Path: r.Dir})
		}
	}
	return left, ctx.Err()
}

// followPurges catches up if another process has raised the mark, and sweeps if the replica has had a new purge.
func (u *slotUpkeep) followPurges(ctx context.Context) (err error) {
	if count := u.mark.Count(); count != u.obeyedMark.Load() && u.live.live.IsReachable() {
		limited := silence.WithLimit(ctx, upkeepPatience)
		defer limited.Stop()
		if err = u.live.live.follower.catchUp(limited); err == nil {
			u.obeyedMark.Store(count) // also if the purge was made in another copy of the bucket, and so has not come
		}
	}
	purge, failed := (*core.DB)(u.live.DB).LastPurge()
	if failed == nil && purge != u.sweptPurge.Load() {
		_, failed = u.sweep(ctx)
	}
	return cmp.Or(err, failed)
}

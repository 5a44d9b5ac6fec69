package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

// openCached opens a replica in a slot of the cache. It waits for no other process, except for one that is making a base.
func (r *Replica) openCached(ctx context.Context) error {
	o := &r.options
	store, err := r.openCheckedStore(ctx, nil)
	if err != nil {
		return err
	}
	r.openStore = func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return withErrorHint(err, pullPermissionsHint)
	}
	if r.hasTemporaryCache, err = o.Cache.makeDirAnywhere(); err != nil {
		return err
	}
	isSmaller := 0 < o.CacheSize && o.CacheSize < cmp.Or(o.Cache.location().SizeLimit(0), defaultCacheSize)
	o.Database, r.slot = *cachedReplicaOptions(o.Database, store), newSlot(b, o)
	if err := r.openSlot(ctx); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	r.upkeep = startUpkeep(ctx, r)
	r.abandonCopies = r.upkeep.abandonCopies
	if isSmaller {
		r.slot.content.Trim()
	}
	if o.Cache.stillHasLostCommits(ctx, store, r.slot.identity) {
		o.Warning(ErrLostCommits)
	}
	return nil
}

// openSlot takes a slot and brings it up to date. If the machine has no base, or one that is of no use, it makes another.
func (r *Replica) openSlot(ctx context.Context) error {
	s := r.slot
	for tries := 1; ; tries++ {
		tried := s.newestBase()
		isTrusted, err := s.take(ctx)
		if err == nil {
			err = r.update(ctx, isTrusted)
		}
		if status.HasCode(err, stardust.CodeInUse) && tries == 1 { // a program has opened the file by its path
			defer s.unlock()
			s.unlock = nil
			continue
		}
		if !needsAnotherReplica(ctx, err) {
			return err
		}
		s.release()
		unlock, _ := s.place.TryLock(ctx)
		now := s.newestBase()
		if now != tried && now.Dir != "" && tries < maxOpenTries { // another process has made a base during the wait
			unlock()
			continue
		}
		err = r.rebuild(ctx)
		unlock()
		if tries >= maxOpenTries || !needsAnotherReplica(ctx, err) || !mayMeanDeletion(err) {
			return err
		}
	}
}

// maxOpenTries is how often an open begins again, because others have made or deleted bases meanwhile.
const maxOpenTries = 4

// mayMeanDeletion reports whether err may come from a file or a directory that was deleted while a base was being made.
func mayMeanDeletion(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || errors.Is(err, stardust.StatusIO) || errors.Is(err, stardust.StatusNotFound)
}

// needsAnotherReplica reports whether another replica might avoid an error of opening.
func needsAnotherReplica(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && mayBeCausedByReplica(err)
}

// mayBeCausedByReplica reports whether err may be caused by the cached replica itself, so that a new clone might avoid
// it.
func mayBeCausedByReplica(err error) bool {
	_, ofStore := errors.AsType[*objectstore.Error](err)
	isTimeout := errors.Is(err, context.DeadlineExceeded)
	return errors.Is(err, ErrDamaged) || !ofStore && !isTimeout && !objectstore.IsTransient(err) && !status.HasCode(err, stardust.CodeInUse) && !isDiskFull(err)
}

// update opens the slot that was taken, and makes it live, after a full check unless isTrusted. After an error, the file is
// closed.
func (r *Replica) update(ctx context.Context, isTrusted bool) error {
	s := r.slot
	r.Path = s.own.Path()
	if isTrusted {
		s.own.StampOpen()
	}
	if err := r.openForWriting(); err != nil {
		s.hasSeenDamage = s.hasSeenDamage || errors.Is(err, stardust.StatusEvaluationFailed) && s.own.Exists()
		return err
	}
	if !isTrusted {
		if report, err := r.Check(ctx, nil); err != nil || report.Damaged > 0 {
			s.hasSeenDamage = true
			return errors.Join(errUnusableReplica, err, r.closeFile())
		}
		s.own.StampOpen()
		if base, found := s.baseOfOwn(); found {
			base.StampBase()
		}
	}
	err := r.sync(ctx)
	if err != nil {
		r.closeSlotFile()
	}
	return err
}

// closeSlotFile closes the slot's replica, and stamps it. The bucket has every commit, so a failure to close loses nothing:
// the next user checks the file.
func (r *Replica) closeSlotFile() {
	s := r.slot
	hasSeenDamage := (*core.DB)(r.DB).Engine().Container.LastPageDamage() != nil
	if base, found := s.baseOfOwn(); found && (hasSeenDamage || r.needsFullCheck) {
		base.Distrust()
	}
	if err := r.closeFile(); err != nil || hasSeenDamage || r.needsFullCheck {
		s.own.Distrust()
	} else {
		s.own.StampClosed()
	}
	s.hasSeenDamage = s.hasSeenDamage || hasSeenDamage
}

// closeCached closes the cached replica, and frees its slot.
func (r *Replica) closeCached() error {
	if r.upkeep != nil {
		r.upkeep.close(!r.hasTemporaryCache && !r.needsFullCheck)
		r.closeSlotFile()
		r.upkeep = nil
	}
	if r.slot != nil {
		r.slot.release()
		r.slot.place.RemoveAbandoned()
	}
	if r.hasTemporaryCache {
		return os.RemoveAll(r.options.Cache.root())
	}
	return nil
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

// openCached opens the replica in the first free slot of the cache. It waits for no other process, except for one whose
// clone of the database makes progress.
func (r *Replica) openCached(ctx context.Context) error {
	o, cache := &r.options, &r.options.Cache
	store, err := r.openCheckedStore(ctx, nil)
	if err != nil {
		return err
	}
	r.openStore = func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	if r.hasTemporaryCache, err = cache.makeDirAnywhere(); err != nil {
		return err
	}
	o.Database, r.cacheLimit = *cachedReplicaOptions(o.Database, store), cache.sizeLimit(o.CacheSize)
	for number := 0; r.unlockSlot == nil && err == nil; number++ {
		err = r.trySlot(ctx, store, cache.slot(number))
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	identity, err := identityOf(ctx, r.DB)
	r.upkeep = startUpkeep(ctx, r, store, identity)
	if err == nil && cache.stillHasLostCommits(ctx, store, identity) {
		o.Warning(ErrLostCommits)
	}
	return err
}

// trySlot opens the replica in a slot, and sets r.unlockSlot. It does neither, without an error, if the slot is in use.
func (r *Replica) trySlot(ctx context.Context, store objectstore.Store, s slot) error {
	unlock, err := s.tryLock()
	if errors.Is(err, system.ErrLocked) {
		return nil
	}
	if err != nil {
		return err
	}
	_ = os.RemoveAll(s.cloneDir()) // a killed process may have left it
	r.slot, r.Path = s, s.replicaPath()
	err = r.openSlot(ctx, store)
	if err == nil {
		r.unlockSlot = unlock
		return nil
	}
	unlock()
	if status.HasCode(err, stardust.CodeInUse) && exists(r.Path) { // a program has opened the file by its path
		return nil
	}
	return err
}

// openSlot updates and opens the replica in r.slot. A missing replica is copied from another slot. If that fails, or the
// replica is unusable, it tries an archived replica, and then a new clone.
func (r *Replica) openSlot(ctx context.Context, store objectstore.Store) error {
	cache := &r.options.Cache
	needsAnother := func(err error) bool { return err != nil && ctx.Err() == nil && mayBeCausedByReplica(err) }
	sibling := newestReplica(cache.siblingsOf(r.slot))
	err := errUnusableReplica
	switch {
	case exists(r.Path):
		err = r.update(ctx, r.slot.isTrusted())
	case sibling != "" && copyTables(ctx, store, sibling, r.slot) == nil:
		if err = r.update(ctx, true); needsAnother(err) {
			_ = os.RemoveAll(r.slot.dir) // the sibling has any lost commits, with their content
		}
	}
	if !needsAnother(err) {
		return err
	}
	lock, err := cache.lockUnlessStalled(ctx)
	if errors.Is(err, errLockStalled) {
		return r.cloneSlot(ctx, store)
	}
	if err != nil {
		return err
	}
	if sibling == "" && !exists(r.Path) && newestReplica(cache.siblingsOf(r.slot)) != "" { // its clone ended during the wait
		_ = lock.Close()
		return r.openSlot(ctx, store)
	}
	defer lock.Close()
	reused, err := cache.reuseArchivedReplica(ctx, store, r.slot, r.options.Warning)
	if err != nil {
		return err
	}
	if reused {
		if err := r.update(ctx, r.slot.isTrusted()); !needsAnother(err) {
			return err
		}
	}
	return r.cloneSlot(ctx, store)
}

// cloneSlot replaces the replica in r.slot with a new clone, and opens it.
func (r *Replica) cloneSlot(ctx context.Context, store objectstore.Store) error {
	if err := r.options.Cache.recloneReplica(ctx, store, r.slot, r.cacheLimit, &r.options); err != nil {
		return err
	}
	r.Cloned = true
	return r.update(ctx, true)
}

// copyTables gives a slot a replica with the tables of the one at path, and no content.
func copyTables(ctx context.Context, store objectstore.Store, path string, to slot) error {
	db, err := stardust.Open(path, cachedReplicaOptions(stardust.Options{ReadOnly: true}, store))
	if err != nil {
		return err
	}
	defer db.Close()
	if err := errors.Join(os.RemoveAll(to.dir), os.Mkdir(to.dir, 0o700)); err != nil {
		return err
	}
	return (*core.DB)(db).Replica().CopyTables(ctx, to.replicaPath())
}

// mayBeCausedByReplica reports whether err may be caused by the cached replica itself, so that a new clone might avoid
// it.
func mayBeCausedByReplica(err error) bool {
	_, ofStore := errors.AsType[*objectstore.Error](err)
	isTimeout := errors.Is(err, context.DeadlineExceeded)
	return errors.Is(err, ErrDamaged) || !ofStore && !isTimeout && !objectstore.IsTransient(err) && !status.HasCode(err, stardust.CodeInUse) && !isDiskFull(err)
}

// update opens the slot's replica, and makes it live, after a full check unless trusted is true. After an error, the file
// is closed.
func (r *Replica) update(ctx context.Context, trusted bool) error {
	if trusted {
		r.slot.stampOpen()
	}
	if err := r.openForWriting(); err != nil {
		return err
	}
	if !trusted {
		report, err := r.Check(ctx, nil)
		if err != nil || report.Damaged > 0 {
			return errors.Join(errUnusableReplica, err, r.closeFile())
		}
		r.slot.stampOpen()
	}
	err := r.sync(ctx)
	if err != nil {
		wipeIfNeeded(context.WithoutCancel(ctx), r.DB)
		r.closeSlotFile()
	}
	return err
}

// closeSlotFile closes the slot's replica, and stamps it. The bucket has every commit, so a failure to close loses nothing:
// the next user checks the file.
func (r *Replica) closeSlotFile() {
	hasSeenDamage := (*core.DB)(r.DB).Engine().Container.LastPageDamage() != nil
	isInPlace := (*core.DB)(r.DB).Replica().CheckAtPath() == nil
	err := r.closeFile()
	switch {
	case !isInPlace: // the path may lead to another process's replica by now
	case err != nil || hasSeenDamage || r.needsFullCheck:
		r.slot.distrust()
	default:
		r.slot.stampClosed()
	}
}

// closeCached closes the cached replica, and frees its slot.
func (r *Replica) closeCached() error {
	if r.unlockSlot != nil {
		r.upkeep.close(r.closeSlotFile)
		r.unlockSlot()
		r.unlockSlot = nil
	}
	if r.hasTemporaryCache {
		return os.RemoveAll(r.options.Cache.root())
	}
	return nil
}

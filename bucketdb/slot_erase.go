package bucketdb

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/objectstore"
)

// A purge must reach every replica of its database on the machine, or say which ones it has missed. They may be in use, in
// the cache of another spelling of the URL, or set aside with commits that exist nowhere else.
//
// Replicas are recognized by the database's identity, never by a URL. Whoever makes or applies a purge does this:
//
//  1. It writes the purge's revision into the machine's mark for that identity.
//  2. Each slot in use sees the mark within a second, or when it closes. It then catches up and wipes itself.
//  3. Idle slots of the same URL are wiped. Those of other URLs are deleted, if the bucket has all their commits.
//  4. A purge that was made here waits briefly for step 2, and reports what is left.

// wipePatience is how long a purge waits for the slots that other processes use.
const wipePatience = 3 * upkeepInterval

// identityOf returns the identity of the database of which a file is a replica.
func identityOf(ctx context.Context, db *stardust.DB) (string, error) {
	origin, _, err := (*core.DB)(db).Replica().Origin(ctx)
	return bucketformat.Identity(origin.Identity).String(), err
}

// identityOfReplica is like identityOf for the replica in dir. It returns nothing if that does not open with the keys of store.
func identityOfReplica(ctx context.Context, store objectstore.Store, dir string) string {
	db, err := stardust.Open(replicaPathIn(dir), cachedReplicaOptions(stardust.Options{ReadOnly: true}, store))
	if err != nil {
		return ""
	}
	defer db.Close()
	identity, err := identityOf(ctx, db)
	if err != nil {
		return ""
	}
	return identity
}

func (u *slotUpkeep) markPath() string { return filepath.Join(u.cache.root(), ".purged-"+u.identity) }

// obeyMark catches up and wipes the slot if the mark names a purge whose bytes the slot may have.
func (u *slotUpkeep) obeyMark(ctx context.Context) error {
	mark := readNumber(u.markPath())
	if mark == u.obeyedMark || mark <= readNumber(u.own.wipedPath()) {
		return nil
	}
	lastPurge, err := (*core.DB)(u.live.DB).LastPurge()
	if err == nil && lastPurge < mark {
		limited := silence.WithLimit(ctx, upkeepPatience)
		defer limited.Stop()
		err = u.live.live.follower.catchUp(limited)
	}
	if err == nil {
		u.obeyedMark = mark // also if the purge was made in another copy of the bucket, and so has not come
		wipeIfNeeded(ctx, u.live.DB)
	}
	return err
}

// noteOwnWipe is like noteWipe for the slot in use. If this is the machine's first slot to have wiped a purge, it passes the
// purge on to the caches of other URLs.
func (u *slotUpkeep) noteOwnWipe(ctx context.Context) (lastPurge int64) {
	before := readNumber(u.own.wipedPath())
	lastPurge = noteWipe(ctx, u.own, u.live.DB)
	if readNumber(u.own.wipedPath()) == before || readNumber(u.markPath()) == lastPurge {
		return lastPurge
	}
	writeNumber(u.markPath(), lastPurge)
	for _, dir := range u.findCopies(ctx, lastPurge) {
		if u.mayWipe(dir) && filepath.Dir(dir) != u.cache.dir() {
			_ = u.wipeIdle(ctx, slot{dir}, lastPurge) // its next user wipes it otherwise
		}
	}
	return lastPurge
}

// mayWipe reports whether dir is a slot whose lock can be trusted. Release 0.13 also has slots on network file systems.
func (u *slotUpkeep) mayWipe(dir string) bool {
	return isSlotDir(dir) && (strings.HasPrefix(dir, u.cache.root()) || system.IsLocalDisk(dir))
}

// wipeCopies implements [engine.Engine.WipeCopies].
func (u *slotUpkeep) wipeCopies(ctx context.Context, onlyLists bool) (left []engine.Copy, _ error) {
	lastPurge, err := (*core.DB)(u.live.DB).LastPurge()
	if err != nil {
		return nil, err
	}
	if onlyLists {
		lastPurge++ // no copy has had the purge in question
	} else {
		writeNumber(u.markPath(), lastPurge)
	}
	giveUpAt := time.Now().Add(wipePatience) //nolint:forbidigo // measures a wait, so it needs the real clock
	for _, dir := range u.findCopies(ctx, lastPurge) {
		switch {
		case !u.mayWipe(dir):
			left = append(left, engine.Copy{Path: dir})
		case !onlyLists:
			err := u.wipeIdle(ctx, slot{dir}, lastPurge)
			for errors.Is(err, system.ErrLocked) && time.Until(giveUpAt) > 0 && clock.Sleep(ctx, lockPollInterval) == nil {
				err = u.wipeIdle(ctx, slot{dir}, lastPurge)
			}
			if err != nil {
				left = append(left, engine.Copy{Path: dir, IsInUse: errors.Is(err, system.ErrLocked)})
			}
		}
	}
	return left, ctx.Err()
}

// findCopies returns the directories of the machine's other replicas of this database that may have bytes of the purges up
// to a revision. On its way, it deletes the clones that killed processes have left.
func (u *slotUpkeep) findCopies(ctx context.Context, lastPurge int64) (dirs []string) {
	roots := []string{u.cache.root(), u.cache.Dir}
	if exists(system.UserTempDir()) {
		roots = append(roots, temporaryRoot())
	}
	slices.Sort(roots)
	for _, root := range slices.Compact(roots) {
		for _, cache := range pathsWithPrefix(root, "") {
			for _, dir := range pathsWithPrefix(cache, "") {
				if name, isClone := strings.CutPrefix(filepath.Base(dir), cloneDirPrefix); isClone {
					slot{filepath.Join(cache, name)}.removeAbandonedClone()
				} else if u.isUnwipedCopy(ctx, dir, lastPurge) {
					dirs = append(dirs, dir)
				}
			}
		}
	}
	return dirs
}

func (u *slotUpkeep) isUnwipedCopy(ctx context.Context, dir string, lastPurge int64) bool {
	if _, err := os.Stat(replicaPathIn(dir)); err != nil || dir == u.own.dir {
		return false
	}
	if isSlotDir(dir) && readNumber(slot{dir}.wipedPath()) >= lastPurge {
		return false
	}
	identity := identityOfReplica(ctx, u.store, dir)
	isDamagedSibling := identity == "" && isSlotDir(dir) && filepath.Dir(dir) == u.cache.dir()
	return identity == u.identity || isDamagedSibling
}

func (s slot) removeAbandonedClone() {
	if unlock, err := s.tryLock(); err == nil {
		_ = os.RemoveAll(s.cloneDir()) // the slot's next user tries again
		unlock()
	}
}

// errHasOwnCommits means that a replica was neither wiped nor deleted, since it has commits that the bucket lacks.
var errHasOwnCommits = errors.New("the replica has commits that the bucket lacks")

// wipeIdle rids a slot of the bytes of the purges up to a revision. It returns system.ErrLocked if the slot is in use and may
// still have some.
func (u *slotUpkeep) wipeIdle(ctx context.Context, s slot, lastPurge int64) error {
	if readNumber(s.wipedPath()) >= lastPurge {
		return nil
	}
	unlock, err := s.tryLock()
	if err != nil {
		return err
	}
	defer unlock()
	limited := silence.WithLimit(ctx, upkeepPatience)
	defer limited.Stop()
	switch compared, err := compareCachedReplica(limited, u.store, s.dir); {
	case compared.hasDataMissingFromBucket():
		return errHasOwnCommits
	case err != nil && !errors.Is(err, errUnusableReplica):
		return err
	case filepath.Dir(s.dir) == u.cache.dir():
		return u.tidy(ctx, s, 0)
	}
	return os.RemoveAll(s.dir) // its URL may lead to another copy of the bucket, so it must not pull from this one
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/packcache"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/db/core"
)

// Each OpenReplica of a URL works in a slot of its own, which is a sparse file over the machine's base. So the processes of
// one machine share their tables, but coordinate through the bucket, exactly as machines do.
// docs/design/decisions/cache-slots.md says why.

const (
	// defaultCacheSize is the limit in bytes of a cache that was never given one.
	defaultCacheSize = 64 << 20
	// defaultStagedBytes bounds the content of the writes that are under way, in such a cache.
	defaultStagedBytes = 1 << 30
	// rowsPerBatch is how many rows take as long to replay as one more batch does.
	rowsPerBatch = 10
	// A new base is made from the newest slot if that is ahead of the base by one row in newSlotLagDivisor, since every further
	// slot would replay those rows. If an idle slot is to be had, it may lag by one row in idleSlotLagDivisor.
	newSlotLagDivisor, idleSlotLagDivisor = 1000, 40
)

// slot is what one open database has of a Cache.
type slot struct {
	cache    *Cache
	place    cachedir.Location
	bucket   *bucket.Bucket // as it was opened
	identity string         // of the database
	warn     func(error)

	content     *packcache.Dir
	stagedBytes int64
	mark        cachedir.Mark
	// obeyedMark is the mark's count as of the beginning of a catch-up.
	obeyedMark atomic.Int64

	own    cachedir.Replica
	unlock func() // nil unless own is locked

	appends       atomic.Int64 // counts the batches that this process has written
	appendedRows  atomic.Int64 // counts their nodes, commits and chunks
	mayNeedImage  atomic.Bool
	hasSeenDamage bool // in a base or a slot, while opening
}

func newSlot(b *bucket.Bucket, o *ReplicaOptions) *slot {
	s := &slot{cache: &o.Cache, place: o.Cache.location(), bucket: b, identity: b.Identity.String(), warn: o.Warning}
	s.mark = cachedir.MarkOf(o.Cache.root(), s.identity)
	s.obeyedMark.Store(s.mark.Count())
	last := s.place.SizeLimit(o.CacheSize)
	limit := cmp.Or(max(o.CacheSize, 0), last)
	options := packcache.Options{Limit: cmp.Or(limit, defaultCacheSize), Cipher: contentCipher(sealingOf(b.Store), b.Identity), IsCurrent: s.hasObeyedMark}
	if o.Database.ReadOnly && o.CacheSize <= 0 {
		options.MostStored = options.Limit
	}
	s.content, s.stagedBytes = packcache.New(s.place.Content(s.identity), options), cmp.Or(limit, defaultStagedBytes)
	return s
}

func (s *slot) hasObeyedMark() bool { return s.mark.Count() == s.obeyedMark.Load() }

// url returns the origin of the cache's replicas.
func (s *slot) url() string { return redact.Text(s.cache.URL) }

// progressAfter returns the [cachedir.Replica.Progress] of a replica that ends with batch b, which may be nil.
func progressAfter(b *batchlog.Batch) int64 {
	at := batchEndPosition(b)
	return at.Transaction + at.Chunk + rowsPerBatch*batchlog.NumberOf(b)
}

// noteProgress tells the machine's other processes that the slot has come to batch b. s may be nil.
func (s *slot) noteProgress(b *batchlog.Batch) {
	if s != nil {
		s.own.SetProgress(progressAfter(b))
	}
}

// noteAppend is called with each batch that this process has written. s may be nil.
func (s *slot) noteAppend(b *batchlog.Batch) {
	if s == nil {
		return
	}
	s.appends.Add(1)
	s.appendedRows.Add(b.After.Transaction - b.Before.Transaction + b.After.Chunk - b.Before.Chunk)
	if mayMakeImageDue(b) {
		s.mayNeedImage.Store(true)
	}
}

// replicas returns the database's replicas of some kinds, those that have come furthest first.
func (s *slot) replicas(kinds ...cachedir.Kind) []cachedir.Replica {
	return ofDatabase(s.place.Replicas(kinds...), s.identity)
}

// newestBase returns the base that has come furthest, or the zero value.
func (s *slot) newestBase() cachedir.Replica {
	for _, base := range s.replicas(cachedir.Base) {
		return base
	}
	return cachedir.Replica{}
}

// take locks the slot from which the open has least to replay: an idle one, or a new one. isTrusted is false if that must be
// checked in full. It returns errUnusableReplica if the machine has no base.
func (s *slot) take(ctx context.Context) (isTrusted bool, err error) {
	for range 3 { // another process may delete a base that it has replaced
		base := s.newestBase()
		if base.Dir == "" {
			break
		}
		isTrusted := s.takeIdle(base)
		if s.freezeSiblingIfAhead(ctx, base) {
			s.release()
			base = s.newestBase()
		}
		if s.unlock != nil {
			return isTrusted, nil
		}
		isTrusted = base.IsTrusted()
		if s.own, s.unlock, err = base.NewSlot(); !errors.Is(err, os.ErrNotExist) {
			return isTrusted, err
		}
	}
	return false, errUnusableReplica
}

// takeIdle locks an idle slot that is not behind base, if there is one.
func (s *slot) takeIdle(base cachedir.Replica) (isTrusted bool) {
	for _, r := range s.replicas(cachedir.Slot) {
		unlock, err := r.TryLock()
		if err != nil {
			continue
		}
		if r.Exists() && isWorthKeeping(r, base) {
			s.own, s.unlock = r, unlock
			return r.IsTrusted()
		}
		unlock()
	}
	return false
}

// isWorthKeeping reports whether a slot serves an open better than a new one over the newest base.
func isWorthKeeping(slot, base cachedir.Replica) bool {
	lead := slot.Progress() - base.Progress()
	return lead > 0 || lead == 0 && slot.IsOver(base) && slot.IsTrusted()
}

// freezeSiblingIfAhead makes a new base from a slot in use, if that saves time. It reports whether there is a newer base now.
func (s *slot) freezeSiblingIfAhead(ctx context.Context, base cachedir.Replica) bool {
	have, divisor := base.Progress(), int64(newSlotLagDivisor)
	if s.unlock != nil {
		have, divisor = s.own.Progress(), idleSlotLagDivisor
	}
	siblings := s.replicas(cachedir.Slot)
	if len(siblings) == 0 {
		return false
	}
	newest, progress := siblings[0], siblings[0].Progress()
	if progress-have <= progress/divisor || !newest.IsTrusted() {
		return false
	}
	unlock, _ := s.place.TryLock(ctx)
	defer unlock()
	if s.newestBase().Progress() > have { // another process has done it during the wait
		return true
	}
	db, err := openToRead(newest, s.bucket.Store)
	if err != nil {
		return false
	}
	defer db.Close()
	return s.freeze(ctx, db, progress, nil) == nil
}

// freeze makes a base from an open replica, which has at least the given progress. If copyTo is not nil, it makes the file.
func (s *slot) freeze(ctx context.Context, db *stardust.DB, progress int64, copyTo func(path string) error) error {
	purge, err := (*core.DB)(db).LastPurge()
	if err != nil {
		return err
	}
	next, end, err := s.place.NewUnfinished()
	if err != nil {
		return err
	}
	defer end()
	if copyTo == nil {
		copyTo = func(path string) error { return copyTables(ctx, db, path, s.url(), nil) }
	}
	if err := copyTo(next.Path()); err != nil {
		return err
	}
	base, err := next.Publish(s.identity, purge, progress)
	if err == nil && !s.hasObeyedMark() { // the purge has not seen this base
		return cmp.Or(base.Remove(), errUnusableReplica)
	}
	return err
}

// release unlocks the slot, if one is locked.
func (s *slot) release() {
	if s.unlock != nil {
		s.unlock()
		s.unlock = nil
	}
}

// baseOfOwn returns the base under the slot, and whether that still has its name.
func (s *slot) baseOfOwn() (cachedir.Replica, bool) {
	for _, base := range s.replicas(cachedir.Base) {
		if s.own.IsOver(base) {
			return base, true
		}
	}
	return cachedir.Replica{}, false
}

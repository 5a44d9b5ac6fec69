package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/packcache"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// A machine without a usable base makes one from the first of these that works:
//
//  1. A replica that it has outside of the slots, if the bucket has all its commits.
//  2. The bucket's newest image.
//  3. The log.
//
// The replicas that it had are retired only once a slot over the new base is up to date, since they may be needed to repair a
// damaged bucket.

// rebuild makes a base, and opens a slot over it. The caller has tried to lock the location.
func (r *Replica) rebuild(ctx context.Context) error {
	s := r.slot
	before, setAsideAs := s.place.Replicas(inService()...), cachedir.Lost
	spare, err := s.findSpare(ctx), errUnusableReplica
	if spare.IsSetAside() {
		setAsideAs = cachedir.OtherCopy
	}
	if spare.Kind == cachedir.Lost {
		s.warn(errors.New("copies of the bucket seem to take turns at this URL, so this machine now keeps a replica for each"))
	}
	if spare.Dir != "" && spare.IsTrusted() {
		err = r.openOverNewBase(ctx, func(path string) (madeBase, error) { return s.copySpare(ctx, spare, path) })
	}
	if needsAnotherReplica(ctx, err) {
		err = r.download(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.retire(ctx, nil, before, setAsideAs); err != nil {
		r.closeSlotFile()
		return err
	}
	s.place.RemoveOtherContent(s.identity)
	if spare.IsSetAside() {
		packcache.Link(spare.OwnContent(), s.place.Content(s.identity))
		_ = spare.Remove() // otherwise it only takes space
	}
	packcache.ForgetPurge(s.place.Content(s.identity))
	return nil
}

// findSpare returns a replica that was set aside, or that an earlier release has left, of which the bucket has all commits. It
// is the zero value if there is none.
func (s *slot) findSpare(ctx context.Context) cachedir.Replica {
	for _, r := range append(s.replicas(cachedir.Lost, cachedir.OtherCopy), s.place.Replicas(cachedir.Whole)...) {
		compared, err := compareCachedReplica(ctx, s.bucket.Store, r)
		if err == nil && !compared.hasDataMissingFromBucket() && !compared.hasExtraForgets {
			return r
		}
	}
	return cachedir.Replica{} // what follows reports any error of the bucket
}

// madeBase describes a file that is to become a base.
type madeBase struct {
	purge, progress int64 // see cachedir.Replica
	isFreshClone    bool
}

func (s *slot) copySpare(ctx context.Context, spare cachedir.Replica, path string) (madeBase, error) {
	db, err := openToRead(spare, s.bucket.Store)
	if err != nil {
		return madeBase{}, err
	}
	defer db.Close()
	purge, err := (*core.DB)(db).LastPurge()
	return madeBase{purge: purge, progress: spare.Progress()}, cmp.Or(err, copyTables(ctx, db, path, s.url(), nil))
}

// download opens a slot over a base from the bucket.
func (r *Replica) download(ctx context.Context) error {
	s := r.slot
	snapshots, err := s.bucket.SnapshotsAndHeadHint(ctx)
	if err != nil {
		return withErrorHint(err, pullPermissionsHint)
	}
	if images := bucket.Images(snapshots); len(images) > 0 && !s.hasSeenDamage {
		err := r.openOverNewBase(ctx, func(path string) (madeBase, error) {
			return s.copyImage(ctx, images[len(images)-1], path, r.options.Timeout)
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return r.openOverNewBase(ctx, func(path string) (madeBase, error) {
		options := &PullOptions{URL: s.url(), Keep: KeepRead, Problem: r.options.Problem, isCacheReplica: true, content: s.content}
		p := newPuller(nil, options.normalize())
		p.bucket, p.listedSnapshots = s.bucket, &snapshots
		err := p.clone(ctx, s.bucket.Store, path)
		return madeBase{progress: progressAfter(p.head), isFreshClone: true}, withErrorHint(err, pullPermissionsHint)
	})
}

func (s *slot) copyImage(ctx context.Context, listed bucket.Snapshot, path string, timeout time.Duration) (madeBase, error) {
	limited := silence.WithLimit(ctx, cmp.Or(max(timeout, 0), time.Minute))
	defer limited.Stop()
	image, err := s.bucket.OpenImage(limited, listed)
	if err == nil {
		err = downloadImage(limited, s.bucket, image, path)
	}
	if err != nil {
		return madeBase{}, err
	}
	purge, err := s.recordURL(ctx, path)
	return madeBase{purge: purge, progress: progressAfter(image.After)}, err
}

// recordURL gives the tables of an image their origin, and returns their last purge.
func (s *slot) recordURL(ctx context.Context, path string) (purge int64, _ error) {
	db, err := stardust.Open(path, cachedReplicaOptions(stardust.Options{}, s.bucket.Store))
	if err != nil {
		return 0, err
	}
	purge, err = (*core.DB)(db).LastPurge()
	return purge, cmp.Or(err, (*core.DB)(db).Replica().SetOrigin(ctx, replica.Origin{URL: s.url(), Identity: s.bucket.Identity}), db.Close())
}

// openOverNewBase calls fill to make the file of a base, and opens a slot over that. After a failure it leaves neither, unless
// the bucket is to blame.
func (r *Replica) openOverNewBase(ctx context.Context, fill func(path string) (madeBase, error)) error {
	s := r.slot
	next, end, err := s.place.NewUnfinished()
	if err != nil {
		return err
	}
	defer end()
	made, err := fill(next.Path())
	if err != nil {
		return err
	}
	base, err := next.Publish(s.identity, made.purge, made.progress)
	if err != nil {
		return err
	}
	if s.own, s.unlock, err = base.NewSlot(); err == nil {
		r.Cloned, r.isFreshClone = true, made.isFreshClone
		err = r.update(ctx, true)
	}
	if needsAnotherReplica(ctx, err) {
		_, _ = s.own.Remove(), base.Remove() // the next open that works retires them
		s.release()
	}
	return err
}

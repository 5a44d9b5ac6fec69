package check

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// Inventory is a hash of the names and sizes of a bucket's regular snapshots, and of its packs up to a timestamp.
// If the hash is unchanged, none of those objects is lost, and the batches that refer to them need not be read
// again.
type Inventory struct {
	Time int64 // timestamp in the newest pack's name, in Unix milliseconds
	Sum  uint64
}

func (v *Inventory) add(path objectstore.Path, size int64) {
	if name, ok := bucket.ParsePackPath(path); ok {
		v.Time = max(v.Time, bucket.PackTimestamp(name))
	}
	v.Sum += catalog.ShortHash(sha256.Sum256(fmt.Appendf(nil, "%s %d", path, size)))
}

// AddBatch adds to the inventory the packs of a batch that was just written.
func (v *Inventory) AddBatch(l *batchlog.Batch) {
	for _, p := range l.Packs {
		if !p.Name.IsEmbedded() {
			v.add(bucket.PackPath(p.Name), p.Size)
		}
	}
}

// Audit is the quick check that a push runs. It returns a damage error if an object that a clone would need is
// missing or has the wrong size. It reads only listings, and the batches after the bookmark or else after the base.
// head may be nil.
func Audit(ctx context.Context, b *bucket.Bucket, head *batchlog.Batch, bookmark replica.Bookmark) (now Inventory, err error) {
	if head == nil {
		return now, nil
	}
	// A clone starts its search for the head at the base's own batch, so no batch from there on may be missing.
	if err := b.Log.CheckNoGaps(ctx, max(0, head.Base.Number-1), head.Number); err != nil {
		return now, err
	}
	listed, err := listObjects(ctx, b)
	if err != nil {
		return now, err
	}
	now, then := inventoryOf(listed, math.MaxInt64), inventoryOf(listed, bookmark.PacksCheckedAt)
	since := head.Base.Number
	if then == (Inventory{bookmark.PacksCheckedAt, bookmark.PacksHash}) && since < bookmark.Batch && bookmark.Batch <= head.Number {
		since = bookmark.Batch
	}
	if there, err := areNeededObjectsListed(ctx, b, head, since, listed); err != nil || there {
		return now, err
	}
	s, err := b.Load(ctx, head)
	if err != nil {
		return now, err
	}
	return Inventory{}, RequirePacks(ctx, b, s.State, listed)
}

// TakeInventory returns the bucket's inventory without checking anything. It is for a caller that has just read
// everything that a clone needs.
func TakeInventory(ctx context.Context, b *bucket.Bucket) (Inventory, error) {
	listed, err := listObjects(ctx, b)
	return inventoryOf(listed, math.MaxInt64), err
}

// listObjects returns the sizes of all packs and regular snapshots.
func listObjects(ctx context.Context, b *bucket.Bucket) (map[objectstore.Path]int64, error) {
	listed, err := b.ListSizes(ctx, bucket.PackPrefix)
	if err != nil {
		return nil, err
	}
	snapshots, err := b.Snapshots(ctx)
	for _, s := range snapshots {
		if s.Kind == bucket.SnapshotRegular {
			listed[s.Path()] = s.Size
		}
	}
	return listed, err
}

// inventoryOf hashes the listed snapshots, and the listed packs whose timestamps are at most upTo.
func inventoryOf(listed map[objectstore.Path]int64, upTo int64) Inventory {
	v := Inventory{Time: 1} // never the zero value, which means "no inventory"
	for path, size := range listed {
		name, isPack := bucket.ParsePackPath(path)
		if !isPack || bucket.PackTimestamp(name) <= upTo {
			v.add(path, size)
		}
	}
	return v
}

// areNeededObjectsListed reports whether listed has all packs and snapshots that the batches after since refer to.
// If since is the base, the base's packs are included. False does not prove damage: the objects may not be needed
// any more, or the listing may be stale.
func areNeededObjectsListed(ctx context.Context, b *bucket.Bucket, head *batchlog.Batch, since int64, listed map[objectstore.Path]int64) (there bool, err error) {
	s := bucketformat.NewState()
	if since > 0 && since == head.Base.Number {
		if s.Packs, err = b.ReadBasePacks(ctx, head.Base); err != nil {
			return false, err
		}
	}
	there = true
	track := func(l *batchlog.Batch) {
		if l.Snapshot != (digest.Digest{}) && listed[bucket.Snapshot{Number: l.Number, Sum: l.Snapshot}.Path()] == 0 {
			there = false
		}
		_ = s.ApplyMoves(l.Batch) // the state has no chunks, so no move can be invalid
	}
	for l, err := range b.Log.Range(ctx, since+1, head.Number-1) {
		if err != nil {
			return false, err
		}
		track(l)
	}
	if since < head.Number {
		track(head)
	}
	for name, size := range s.Packs {
		if !name.IsEmbedded() && listed[bucket.PackPath(name)] != size {
			return false, nil
		}
	}
	return there, nil
}

// RequirePacks returns a damage error if a pack that holds a chunk of state s is missing or has the wrong size. It
// asks the store about each pack that listed lacks, since the listing may be stale.
//
// Rule 11: a push, a live job and a GC all rely on this check, so that the database can be restored after a job has
// succeeded.
func RequirePacks(ctx context.Context, b *bucket.Bucket, s *bucketformat.State, listed map[objectstore.Path]int64) error {
	seen := make(map[bucketformat.PackName]bool)
	for c := range s.AllChunks() {
		if c.IsForgotten || c.Pack.IsEmbedded() || seen[c.Pack] {
			continue
		}
		seen[c.Pack] = true
		path, want := bucket.PackPath(c.Pack), s.Packs[c.Pack]
		if listed[path] == want {
			continue
		}
		meta, err := objectstore.Head(ctx, b.Store, path)
		switch {
		case errors.Is(err, objectstore.ErrNotFound):
			return b.MissingError(path)
		case err != nil:
			return err
		case meta.Size != want:
			return b.WrongSizeError(path, meta.Size, want)
		}
	}
	return nil
}

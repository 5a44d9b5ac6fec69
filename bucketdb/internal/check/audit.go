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

// Inventory is a hash of the snapshots that the log may name, and of the packs up to a time. While
// it stays the same, none of them is lost, and the batches that name them need not be read again.
type Inventory struct {
	Time int64 // of the newest pack's name, in milliseconds
	Sum  uint64
}

func (v *Inventory) add(path objectstore.Path, size int64) {
	if name, ok := bucket.PackName(path); ok {
		v.Time = max(v.Time, bucket.TimeOf(name))
	}
	v.Sum += catalog.ShortSum(sha256.Sum256(fmt.Appendf(nil, "%s %d", path, size)))
}

// AddBatch adds the packs of a batch that was just written.
func (v *Inventory) AddBatch(l *batchlog.Batch) {
	for _, p := range l.Packs {
		if !p.Name.InLog() {
			v.add(bucket.PackPath(p.Name), p.Size)
		}
	}
}

// Audit is the quick check of a push. It returns damage if an object that a clone would need is
// missing or has another size. It reads listings, and the batches after the bookmark or else after
// the base. head may be nil.
func Audit(ctx context.Context, b *bucket.Bucket, head *batchlog.Batch, mark replica.Bookmark) (now Inventory, err error) {
	if head == nil {
		return now, nil
	}
	// A clone looks for the head from the base's own batch on.
	if err := b.Log.CheckBetween(ctx, max(0, head.Base.Number-1), head.Number); err != nil {
		return now, err
	}
	listed, err := listObjects(ctx, b)
	if err != nil {
		return now, err
	}
	now, then := inventoryOf(listed, math.MaxInt64), inventoryOf(listed, mark.PackTime)
	since := head.Base.Number
	if then == (Inventory{mark.PackTime, mark.PackSum}) && since < mark.Batch && mark.Batch <= head.Number {
		since = mark.Batch
	}
	if there, err := allListed(ctx, b, head, since, listed); err != nil || there {
		return now, err
	}
	s, err := b.Load(ctx, head)
	if err != nil {
		return now, err
	}
	return Inventory{}, RequirePacks(ctx, b, s.State, listed)
}

// TakeInventory is Audit for a caller that has just read all that a clone needs.
func TakeInventory(ctx context.Context, b *bucket.Bucket) (Inventory, error) {
	listed, err := listObjects(ctx, b)
	return inventoryOf(listed, math.MaxInt64), err
}

// listObjects returns the sizes of the packs, and of the snapshots that the log may name.
func listObjects(ctx context.Context, b *bucket.Bucket) (map[objectstore.Path]int64, error) {
	listed, err := b.Sizes(ctx, bucket.PackPrefix)
	if err != nil {
		return nil, err
	}
	snapshots, err := b.Snapshots(ctx)
	for _, s := range snapshots {
		if s.Kind == bucket.Named {
			listed[s.Path()] = s.Size
		}
	}
	return listed, err
}

func inventoryOf(listed map[objectstore.Path]int64, upTo int64) Inventory {
	v := Inventory{Time: 1} // the zero value says that there is none
	for path, size := range listed {
		name, isPack := bucket.PackName(path)
		if !isPack || bucket.TimeOf(name) <= upTo {
			v.add(path, size)
		}
	}
	return v
}

// allListed reports whether the objects are listed that the batches after one name. After the base,
// they include the base's. If not, they may still not be needed, or the listing may be stale.
func allListed(ctx context.Context, b *bucket.Bucket, head *batchlog.Batch, since int64, listed map[objectstore.Path]int64) (there bool, err error) {
	s := bucketformat.NewState()
	if since > 0 && since == head.Base.Number {
		if s.Packs, err = b.PacksOf(ctx, head.Base); err != nil {
			return false, err
		}
	}
	there = true
	note := func(l *batchlog.Batch) {
		if l.Snapshot != (digest.Digest{}) && listed[bucket.Snapshot{Number: l.Number, Sum: l.Snapshot}.Path()] == 0 {
			there = false
		}
		_ = s.ApplyMoves(l.Batch) // it has no chunks that could be wrong
	}
	for l, err := range b.Log.Range(ctx, since+1, head.Number-1) {
		if err != nil {
			return false, err
		}
		note(l)
	}
	if since < head.Number {
		note(head)
	}
	for name, size := range s.Packs {
		if !name.InLog() && listed[bucket.PackPath(name)] != size {
			return false, nil
		}
	}
	return there, nil
}

// RequirePacks returns damage if a pack with a chunk of a state is missing or has another size. It
// asks the store about those that a listing lacks, since that may be stale.
//
// Rule 11: a push, a live job and a GC end here, so that a job that succeeds can be restored.
func RequirePacks(ctx context.Context, b *bucket.Bucket, s *bucketformat.State, listed map[objectstore.Path]int64) error {
	seen := make(map[bucketformat.Name]bool)
	for c := range s.AllChunks() {
		if c.Forgotten || c.Pack.InLog() || seen[c.Pack] {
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
			return b.Missing(path)
		case err != nil:
			return err
		case meta.Size != want:
			return b.WrongSize(path, meta.Size, want)
		}
	}
	return nil
}

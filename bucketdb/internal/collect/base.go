package collect

import (
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// expiry is what replaying the log finds out about its base.
type expiry struct {
	trusted  bucketformat.Base // that the log was read from
	base     bucketformat.Base // that the GC leaves
	snapshot *bucket.Encoded   // of a new base, or nil
	// expiring says that the log is of format 3, or may become so. Only then may it have a base or
	// moves: otherwise it stays readable for every release.
	expiring bool

	// held has the packs that recent batches have emptied, which stay as they are.
	held map[bucketformat.Name]bool
	// ever has the packs that the log has named since the trusted base.
	ever map[bucketformat.Name]bool
	// purged says that something was purged up to the base.
	purged bool
	// replaced has the snapshots of the batches after the trusted base.
	replaced map[objectstore.Path]bool

	sweptBefore int64                             // a batch up to which all are known to be tombstones, or trimmed
	listed      map[int64]objectstore.ObjectMeta  // the objects of the log that may not be tombstones yet
	tombstones  map[int64]*bucketformat.Tombstone // of the batches that were read
	batches     []int64                           // that become tombstones, the base's own first
}

// replay reads the log up to its head, and chooses the base.
//
// Rule 10: any writer can commit a forget, a move or a base. So the replay begins at the last base
// that a GC has vouched for, the new base is a batch older than the grace period, and the log's own
// base counts only if the replay makes the same snapshot.
func (c *collection) replay(ctx context.Context, head *batchlog.Batch) (err error) {
	c.expiry = expiry{
		expiring: head.Expiring || c.Merge, held: make(map[bucketformat.Name]bool), ever: make(map[bucketformat.Name]bool),
		replaced: make(map[objectstore.Path]bool), tombstones: make(map[int64]*bucketformat.Tombstone),
	}
	if c.trusted, err = c.bucket.TrustedBase(ctx, head); err != nil {
		return err
	}
	c.base = c.trusted
	c.sweptBefore = c.trusted.Swept
	trim := c.bucket.Log.SeenTrim()
	if trim.Covers(trim.UpTo) && trim.UpTo < c.trusted.Number {
		c.sweptBefore = max(c.sweptBefore, trim.UpTo)
	}
	cut, err := c.lastOld(ctx, head)
	if err != nil {
		return err
	}
	if c.state, err = c.firstState(ctx, head, cut); err != nil {
		return err
	}
	for name := range c.state.Packs {
		c.ever[name] = true
	}
	removes, purges := false, false // since c.base, and since the trusted one
	err = c.state.Each(ctx, head, func(l *batchlog.Batch) error {
		for _, p := range l.Packs {
			c.ever[p.Name] = true
		}
		if l.Number > cut {
			c.hold(l)
		} else {
			c.tombstones[l.Number] = l.Summary()
		}
		hasSnapshot := l.Snapshot != digest.Digest{}
		if hasSnapshot {
			c.replaced[bucket.Snapshot{Number: l.Number, Sum: l.Snapshot}.Path()] = true
		}
		if err := c.state.Take(ctx, l); err != nil || l.Number > cut {
			return err
		}
		if c.Final != nil && l.Forgets() {
			c.Final(l)
		}
		removes = removes || l.Removes()
		purges = purges || hasSnapshot || l.Rows.Removal != nil && l.Rows.Removal.Purge
		due := l.Number == cut && cut > head.Base.Number && (removes || c.isLong(cut))
		if l.Number != head.Base.Number && !due {
			return nil
		}
		c.purged, removes = purges, false
		return c.takeBase(ctx, l.Number, head.Base)
	})
	if err != nil {
		return err
	}
	// A clone begins with the log's base, which the replay need not have read.
	if path := bucket.SnapshotOf(head.Base).Path(); head.Base != c.trusted {
		if _, err := objectstore.Head(ctx, c.bucket.Store, path); errors.Is(err, objectstore.ErrNotFound) {
			return c.bucket.Missing(path)
		} else if err != nil {
			return err
		}
	}
	return c.state.Verify(ctx)
}

// isLong reports whether the batches from the base up to one are worth a new base.
func (c *collection) isLong(cut int64) bool {
	return cut-c.base.Number >= c.bucket.Log.BundleSizes[0]/4+2
}

// lastOld returns the last batch that may become the base: all up to it are older than the grace
// period. It returns zero if the log may have no base.
func (c *collection) lastOld(ctx context.Context, head *batchlog.Batch) (int64, error) {
	c.listed = make(map[int64]objectstore.ObjectMeta)
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(c.sweptBefore))}) {
		if err != nil {
			return 0, err
		}
		if n, ok := batchlog.Number(meta.Path); ok {
			c.listed[n] = meta
		}
	}
	if !c.expiring {
		return 0, nil
	}
	if c.Grace < 0 {
		return head.Number, nil
	}
	now, err := c.now(ctx)
	isOld := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) >= c.Grace }
	cut := c.trusted.Number
	for cut < head.Number && isOld(c.listed[cut+1].LastModified) {
		cut++
	}
	return cut, err
}

// hold keeps the packs that a recent batch is about to empty.
func (c *collection) hold(l *batchlog.Batch) {
	for _, m := range l.Moves {
		if chunk, found := c.state.Chunk(m.Row); found {
			c.held[chunk.Pack] = true
		}
	}
	for _, name := range l.Retired {
		c.held[name] = true
	}
	if l.Abandons {
		for chunk := range c.state.AllChunks() {
			if chunk.Row > l.Before.Chunk {
				c.held[chunk.Pack] = true
			}
		}
	}
	if l.Removes() && !l.OnlyAdds() {
		c.plan.Spared++
	}
}

// takeBase makes the state, which is that after batch n, the base: the log's own if that is of this
// batch, and otherwise a new one.
func (c *collection) takeBase(ctx context.Context, n int64, own bucketformat.Base) (err error) {
	if err := c.state.Verify(ctx); err != nil {
		return err
	}
	c.state.DropForgotten()
	if n == own.Number {
		sum, err := c.state.WriteSnapshot(ctx, nil, c.bucket.Identity, n)
		if err == nil && sum != own.Snapshot {
			return damage.Objectf("%q in %s is not the state that the log has at that batch", bucket.SnapshotOf(own).Path(), c.bucket.Store)
		}
		c.base = own
		return err
	}
	if c.snapshot, err = c.bucket.Encode(ctx, c.state.State, bucket.Named, n); err != nil {
		return err
	}
	c.base = bucketformat.Base{Number: n, Snapshot: c.snapshot.Sum, Packs: int64(len(c.state.Packs)), Swept: c.swept()}
	c.plan.Written += c.snapshot.Size
	return nil
}

// swept returns a batch up to which all are tombstones.
func (c *collection) swept() int64 {
	n := c.sweptBefore
	for n < c.trusted.Number && c.listed[n+1].Size == bucketformat.TombstoneSize {
		n++
	}
	return n
}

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

// basePlan holds what a GC learns from replaying the log, and the base that it chooses.
type basePlan struct {
	trustedBase bucketformat.Base       // the verified base from which the replay started
	base        bucketformat.Base       // the base that the log will have after this GC
	snapshot    *bucket.EncodedSnapshot // the snapshot of a new base, or nil if there is no new base

	// retainedPacks holds the packs that batches within the grace period have emptied. They are neither deleted nor
	// rewritten.
	retainedPacks map[bucketformat.PackName]bool
	// everReferenced holds every pack that the log has referred to since the trusted base.
	everReferenced map[bucketformat.PackName]bool
	// hasPurge is true if a batch between the trusted base and the chosen base may have purged something.
	hasPurge bool
	// batchSnapshots holds the paths of the snapshots that the batches after the trusted base refer to.
	batchSnapshots map[objectstore.Path]bool

	tombstonedUpTo int64                             // all batches up to this number are known to be tombstones, or trimmed
	logObjects     map[int64]objectstore.ObjectMeta  // the listing of the log after tombstonedUpTo, by batch number
	tombstones     map[int64]*bucketformat.Tombstone // computed for the batches that the replay has read
	toTombstone    []int64                           // numbers of the batches to overwrite, the base's own first
}

// replay reads the log up to head into c.state, and chooses the base.
//
// Rule 10: any writer can commit a forget, a move or a base. So the replay begins at the last base that a GC has
// verified. A new base must be a batch older than the grace period. And the log's current base is accepted only if
// the replay produces the same snapshot.
func (c *gcAttempt) replay(ctx context.Context, head *batchlog.Batch) (err error) {
	c.basePlan = basePlan{
		retainedPacks: make(map[bucketformat.PackName]bool), everReferenced: make(map[bucketformat.PackName]bool),
		batchSnapshots: make(map[objectstore.Path]bool), tombstones: make(map[int64]*bucketformat.Tombstone),
	}
	if c.trustedBase, err = c.bucket.TrustedBase(ctx, head); err != nil {
		return err
	}
	c.base = c.trustedBase
	c.tombstonedUpTo = c.trustedBase.TombstonedUpTo
	trim := c.bucket.Log.CachedTrim()
	if trim.Covers(trim.UpTo) && trim.UpTo < c.trustedBase.Number {
		c.tombstonedUpTo = max(c.tombstonedUpTo, trim.UpTo)
	}
	lastOld, err := c.lastBatchPastGrace(ctx, head)
	if err != nil {
		return err
	}
	if c.state, err = c.initialState(ctx, head, lastOld); err != nil {
		return err
	}
	for name := range c.state.Packs {
		c.everReferenced[name] = true
	}
	removes, purges := false, false // seen since c.base, and since the trusted base, respectively
	err = c.state.EachLaterBatch(ctx, head, func(l *batchlog.Batch) error {
		for _, p := range l.Packs {
			c.everReferenced[p.Name] = true
		}
		if l.Number > lastOld {
			c.retainEmptiedPacks(l)
		} else {
			c.tombstones[l.Number] = l.AsTombstone()
		}
		hasSnapshot := l.Snapshot != digest.Digest{}
		if hasSnapshot {
			c.batchSnapshots[bucket.Snapshot{Number: l.Number, Sum: l.Snapshot}.Path()] = true
		}
		if err := c.state.ApplyBatch(ctx, l); err != nil || l.Number > lastOld {
			return err
		}
		if c.OnFinalForget != nil && l.ForgetsHistory() {
			c.OnFinalForget(l)
		}
		removes = removes || l.RemovesRows()
		purges = purges || hasSnapshot || l.Rows.Removal != nil && l.Rows.Removal.Purge
		due := l.Number == lastOld && lastOld > head.Base.Number && (removes || c.isWorthNewBase(lastOld))
		if l.Number != head.Base.Number && !due {
			return nil
		}
		c.hasPurge, removes = purges, false
		return c.adoptBase(ctx, l.Number, head.Base)
	})
	if err != nil {
		return err
	}
	// A clone starts from the log's current base, so that snapshot must exist even if the replay did not read it.
	if path := bucket.SnapshotOf(head.Base).Path(); head.Base != c.trustedBase {
		if _, err := objectstore.Head(ctx, c.bucket.Store, path); errors.Is(err, objectstore.ErrNotFound) {
			return c.bucket.MissingError(path)
		} else if err != nil {
			return err
		}
	}
	return c.state.Verify(ctx)
}

// isWorthNewBase reports whether there are enough batches between the base and batch lastOld to justify a new base.
func (c *gcAttempt) isWorthNewBase(lastOld int64) bool {
	return lastOld-c.base.Number >= c.bucket.Log.BundleSizes[0]/4+2
}

// lastBatchPastGrace lists the log, and returns the last batch that may become the base: all batches up to it are
// older than the grace period.
func (c *gcAttempt) lastBatchPastGrace(ctx context.Context, head *batchlog.Batch) (int64, error) {
	c.logObjects = make(map[int64]objectstore.ObjectMeta)
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(c.tombstonedUpTo))}) {
		if err != nil {
			return 0, err
		}
		if n, ok := batchlog.ParsePath(meta.Path); ok {
			c.logObjects[n] = meta
		}
	}
	if c.Grace < 0 {
		return head.Number, nil
	}
	now, err := c.now(ctx)
	isOld := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) >= c.Grace }
	lastOld := c.trustedBase.Number
	for lastOld < head.Number && isOld(c.logObjects[lastOld+1].LastModified) {
		lastOld++
	}
	return lastOld, err
}

// retainEmptiedPacks protects the packs that batch l empties or retires, because l is still within the grace
// period. Call it before l is applied to the state.
func (c *gcAttempt) retainEmptiedPacks(l *batchlog.Batch) {
	for _, m := range l.Moves {
		if chunk, found := c.state.Chunk(m.Row); found {
			c.retainedPacks[chunk.Pack] = true
		}
	}
	for _, name := range l.RetiredPacks {
		c.retainedPacks[name] = true
	}
	if l.AbandonsChunks {
		for chunk := range c.state.AllChunks() {
			if chunk.Row > l.Before.Chunk {
				c.retainedPacks[chunk.Pack] = true
			}
		}
	}
	if l.RemovesRows() && !l.OnlyAdds() {
		c.plan.Spared++
	}
}

// adoptBase makes batch n the base; c.state must be the state after that batch. If own, the log's current base, is
// at batch n, adoptBase verifies and reuses it. Otherwise it encodes a new snapshot.
func (c *gcAttempt) adoptBase(ctx context.Context, n int64, own bucketformat.Base) (err error) {
	if err := c.state.Verify(ctx); err != nil {
		return err
	}
	c.state.DropForgotten()
	if n == own.Number {
		sum, err := c.state.WriteSnapshot(ctx, nil, c.bucket.Identity, n)
		if err == nil && sum != own.Snapshot {
			return damage.ObjectErrorf("%q in %s is not the state that the log has at that batch", bucket.SnapshotOf(own).Path(), c.bucket.Store)
		}
		c.base = own
		return err
	}
	if c.snapshot, err = c.bucket.EncodeSnapshot(ctx, c.state.State, bucket.SnapshotRegular, n); err != nil {
		return err
	}
	c.base = bucketformat.Base{Number: n, Snapshot: c.snapshot.Sum, PackCount: int64(len(c.state.Packs)), TombstonedUpTo: c.lastTombstoned()}
	c.plan.Written += c.snapshot.Size
	return nil
}

// lastTombstoned returns a batch number up to which all batches are known to be tombstones.
func (c *gcAttempt) lastTombstoned() int64 {
	n := c.tombstonedUpTo
	for n < c.trustedBase.Number && c.logObjects[n+1].Size == bucketformat.TombstoneSize {
		n++
	}
	return n
}

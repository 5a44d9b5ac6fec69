package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// readTrim reads the trim, which says which tombstones may be missing without that being damage.
func (c *checker) readTrim(ctx context.Context) error {
	_, err := c.Bucket.Log.ReadTrim(ctx)
	return c.recordTrimDamage(err)
}

// recordTrimDamage is like recordDamage, for an error about the trim object. After damage, the rest of the check
// ignores the trim. err may be nil.
func (c *checker) recordTrimDamage(err error) error {
	if errors.Is(err, damage.Err) {
		c.HasBadTrim = true
		c.Bucket.Log.IgnoreTrim()
	}
	return c.recordDamage(err)
}

// findHead lists the log and reads its last readable batch, even if there are gaps.
func (c *checker) findHead(ctx context.Context) error {
	sizes, err := c.Bucket.ListSizes(ctx, batchlog.Prefix)
	if err != nil {
		return err
	}
	c.logSizes = make(map[int64]int64, len(sizes))
	for path, size := range sizes {
		if n, ok := batchlog.ParsePath(path); ok {
			c.logSizes[n] = size
			c.LastNumber = max(c.LastNumber, n)
		}
	}
	trim := c.Bucket.Log.CachedTrim()
	if trim.UpTo > c.LastNumber || trim.Covers(c.LastNumber) {
		_ = c.recordTrimDamage(c.Bucket.Log.EndsInTrimError()) // returns nil for a damage error
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(c.logSizes))) {
		l, err := c.Bucket.Log.GetRequired(ctx, n)
		switch err := c.damageIfFalselyNewer(n, err); {
		case errors.Is(err, damage.Err):
		case err != nil:
			return err
		case l.Expired == nil:
			c.Head = l
			return nil
		case n == c.LastNumber && l.IsTrimmed:
			return errConcurrentGC
		case n == c.LastNumber:
			if more, err := c.Bucket.Log.HasBatchAfter(ctx, l); err != nil || more {
				return cmp.Or(err, errConcurrentGC)
			}
		}
	}
	return nil
}

// damageIfFalselyNewer converts ErrNewer from reading batch n into a damage error if a spare snapshot covers that
// batch. The GC that wrote the snapshot could read the batch, so its format is not really newer. Other errors are
// returned unchanged.
func (c *checker) damageIfFalselyNewer(n int64, err error) error {
	if errors.Is(err, bucketformat.ErrNewer) && len(c.spareSnapshots) > 0 && n <= c.spareSnapshots[len(c.spareSnapshots)-1].Number {
		return damage.Errorf("%q in %s does not begin as it was written", batchlog.Path(n), c.Bucket.Store)
	}
	return err
}

func (c *checker) base() bucketformat.Base {
	if c.Head == nil {
		return bucketformat.Base{}
	}
	return c.Head.Base
}

// checkTombstones checks that every batch number up to the base has an object, except within the trim. With
// Options.Read, it also reads and validates those objects.
func (c *checker) checkTombstones(ctx context.Context) error {
	for n := int64(1); n <= c.base().Number; n++ {
		trim := c.Bucket.Log.CachedTrim()
		if trim.Covers(n) {
			n = trim.UpTo
			continue
		}
		if !c.options.Read && c.logSizes[n] >= bucketformat.TombstoneSize {
			continue
		}
		if _, err := c.Bucket.Log.GetRequired(ctx, n); err != nil {
			c.BrokenBatches = append(c.BrokenBatches, n)
			if err := c.recordDamage(c.damageIfFalselyNewer(n, err)); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyBatches builds c.State from the base's snapshot and the readable batches after it.
func (c *checker) applyBatches(ctx context.Context) (err error) {
	c.IsLogIntact = true
	if c.State, err = c.Bucket.StateAt(ctx, c.base()); err != nil {
		c.State, c.IsLogIntact, c.LacksRows = c.Bucket.EmptyState(), false, true
		if err := c.recordDamageUnlessGC(ctx, err); err != nil {
			return err
		}
	}
	n, hasPrevious, expired := c.base().Number, c.IsLogIntact, false
	c.Batches, c.IsGapless = n, c.IsLogIntact
	for l, err := range c.Bucket.Log.Scan(ctx, n+1, c.LastNumber) {
		n++
		if batchlog.IsExpired(err) && expired {
			// The batch that introduced the base for these tombstones is lost, which was already reported.
			c.LacksRows = true
			if err := c.recoverFromSnapshot(ctx, n); err != nil {
				return err
			}
			continue
		}
		expired = expired || batchlog.IsExpired(err)
		if err != nil {
			c.BrokenBatches = append(c.BrokenBatches, n)
			l, err = c.batchFromBundle(ctx, n), c.damageIfFalselyNewer(n, err)
		} else if hasPrevious {
			err = c.Bucket.CheckFollows(c.State.Last, l)
			c.IsGapless = c.IsGapless && err == nil // two different histories can have equal positions
		}
		hasPrevious = l != nil
		if l != nil {
			err = cmp.Or(c.applyBatch(ctx, l), err)
		}
		c.LacksRows = c.LacksRows || l == nil
		if err != nil {
			c.IsLogIntact = false
			if err := c.recordDamageUnlessGC(ctx, err); err != nil {
				return err
			}
		}
		if err := c.recoverFromSnapshot(ctx, n); err != nil {
			return err
		}
	}
	if err := c.checkEndOfLog(ctx); err != nil {
		return err
	}
	c.countState()
	return nil
}

// recoverFromSnapshot replaces c.State with a snapshot of batch n, if the state lacks rows and such a snapshot
// exists.
func (c *checker) recoverFromSnapshot(ctx context.Context, n int64) error {
	for _, s := range slices.Concat(c.spareSnapshots, c.regularSnapshots) {
		if s.Number != n || !c.LacksRows {
			continue
		}
		state, err := c.Bucket.ReadSnapshot(ctx, s)
		if s.Kind == bucket.SnapshotSpare {
			err = c.recordSpareDamage(ctx, s, err)
		} else if errors.Is(err, damage.Err) || err == nil && !hasChunkLocations(state) {
			continue // not recorded as damage, since no readable batch relies on this snapshot
		}
		if err != nil {
			return err
		}
		// If the log once lost its end and was then continued, the snapshot may be of a different batch with that
		// number.
		if state != nil && (c.State.Number() != n || c.State.Last.After == state.Position) {
			c.State, c.LacksRows, c.IsGapless = state, false, true
		}
	}
	return nil
}

// hasChunkLocations reports whether a state knows the pack of each chunk. A snapshot written by a push does not:
// only the batches have the locations.
func hasChunkLocations(s *bucket.State) bool {
	for chunk := range s.AllChunks() {
		if chunk.Pack == (bucketformat.PackName{}) {
			return false
		}
	}
	return true
}

// checkEndOfLog verifies the final state, and checks whether a spare snapshot shows that the log once had more
// batches.
func (c *checker) checkEndOfLog(ctx context.Context) error {
	if c.IsLogIntact && c.Head != nil {
		err := c.State.Verify(ctx)
		c.IsLogIntact = err == nil
		if err := c.recordDamage(err); err != nil {
			return err
		}
	}
	for _, s := range c.spareSnapshots {
		if s.Number <= c.LastNumber {
			continue
		}
		c.BadSpareSnapshots = append(c.BadSpareSnapshots, s)
		_ = c.recordDamage(c.Bucket.LostEndError(s)) // returns nil for a damage error
		state, err := c.Bucket.ReadSnapshot(ctx, s)
		if errors.Is(err, damage.Err) {
			c.LacksRows = true
			continue
		}
		if err != nil {
			return err
		}
		c.LostEnd = state.Position
		if state.Position.IsAtLeast(c.State.Position.WithoutChunks()) {
			c.State, c.IsLogIntact, c.LacksRows = state, false, false
			c.IsGapless = true
		}
	}
	return nil
}

// batchFromBundle recovers the lost batch n from a bundle. It returns nil if no bundle has it, or the bundle's copy
// does not follow the previous batch.
func (c *checker) batchFromBundle(ctx context.Context, n int64) *batchlog.Batch {
	size := c.Bucket.Log.BundleSizes[0]
	span := batchlog.Span{First: (n-1)/size*size + 1, Last: (n + size - 1) / size * size}
	if span.Last > c.LastNumber {
		return nil
	}
	u, err := c.Bucket.Log.GetBundle(ctx, span)
	if err != nil {
		return nil
	}
	data := u.Batches[n-span.First]
	b, err := bucketformat.Decode(data)
	if err != nil || b.Number != n || c.Bucket.CheckFollows(c.State.Last, batchlog.NewBatch(b, data)) != nil {
		return nil
	}
	c.PacksFromBundles[n] = b.EmbeddedPack
	return batchlog.NewBatch(b, data)
}

// applyBatch applies the next batch to c.State, and updates the counts.
func (c *checker) applyBatch(ctx context.Context, l *batchlog.Batch) error {
	s := c.State
	if r := l.Rows.Removal; r != nil && !c.IsLogIntact { // the transactions that the removal edits may be lost
		r.Edits = slices.DeleteFunc(r.Edits, func(e catalog.TransactionEdit) bool { return !s.HasRecord(e.Transaction) })
	}
	follows := s.Position == l.Before || l.AbandonsChunks && !c.LacksRows
	err := s.ApplyBatch(ctx, l)
	c.IsGapless = c.IsGapless && follows && err == nil
	c.LacksRows = c.LacksRows || err != nil
	if c.options.Read {
		c.batchDigests[l.Number] = digest.Of(l.Data)
	}
	for _, p := range l.Packs {
		c.batchOfPack[p.Name] = l.Number
	}
	c.Batches++
	c.Transactions += int64(len(l.Rows.Records))
	for _, chunk := range l.Rows.Chunks {
		c.Chunks++
		c.Bytes += chunk.Size
	}
	if c.options.Progress != nil {
		c.options.Progress(c.Counts)
	}
	return cmp.Or(err, c.checkManifests(l))
}

// checkManifests returns a damage error if the chunk list of a payload in batch l contradicts the state's chunks.
// It skips chunks that the state lacks, since their batches may be unreadable.
func (c *checker) checkManifests(l *batchlog.Batch) error {
	for _, p := range l.Rows.Payloads {
		for _, e := range p.Entries {
			chunk, known := c.State.Chunk(e.Chunk)
			if known && (chunk.Size != e.Size || len(p.Entries) == 1 && chunk.Digest != p.Digest) {
				return damage.Errorf("%q in %s: payload %v lists chunk number %d, which is another chunk in the log", batchlog.Path(l.Number), c.Bucket.Store, p.Digest, e.Chunk)
			}
		}
	}
	return nil
}

// countState sets the result's totals from the final state.
func (c *checker) countState() {
	c.Payloads, c.Transactions = c.State.CountAfter(replica.Position{})
	c.Chunks, c.Bytes, c.Revision = 0, 0, c.State.Position.Transaction
	for chunk := range c.State.AllChunks() {
		if !chunk.IsForgotten {
			c.Chunks++
			c.Bytes += chunk.Size
		}
	}
}

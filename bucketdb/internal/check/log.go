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

// readTrim reads which tombstones may be missing.
func (c *checker) readTrim(ctx context.Context) error {
	_, err := c.Bucket.Log.ReadTrim(ctx)
	return c.foundInTrim(err)
}

// foundInTrim is found for an error of the trim, which may be nil.
func (c *checker) foundInTrim(err error) error {
	if errors.Is(err, damage.Err) {
		c.BadTrim = true
		c.Bucket.Log.IgnoreTrim()
	}
	return c.found(err)
}

// findHead lists the log, and reads its last batch, even if there are gaps.
func (c *checker) findHead(ctx context.Context) error {
	sizes, err := c.Bucket.Sizes(ctx, batchlog.Prefix)
	if err != nil {
		return err
	}
	c.log = make(map[int64]int64, len(sizes))
	for path, size := range sizes {
		if n, ok := batchlog.Number(path); ok {
			c.log[n] = size
			c.LastNumber = max(c.LastNumber, n)
		}
	}
	trim := c.Bucket.Log.SeenTrim()
	if trim.UpTo > c.LastNumber || trim.Covers(c.LastNumber) {
		_ = c.foundInTrim(c.Bucket.Log.EndsInTrim()) // damage is noted, not returned
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(c.log))) {
		l, err := c.Bucket.Log.MustGet(ctx, n)
		switch err := c.orDamage(n, err); {
		case errors.Is(err, damage.Err):
		case err != nil:
			return err
		case l.Expired == nil:
			c.Head = l
			return nil
		case n == c.LastNumber && l.Trimmed:
			return errCollected
		case n == c.LastNumber:
			if more, err := c.Bucket.Log.GoesOn(ctx, l); err != nil || more {
				return cmp.Or(err, errCollected)
			}
		}
	}
	return nil
}

// orDamage returns the error of reading batch n, or damage if the batch cannot be a newer version's
// as it claims: this version has read the log beyond it, when it wrote a spare.
func (c *checker) orDamage(n int64, err error) error {
	if errors.Is(err, bucketformat.ErrNewer) && len(c.spares) > 0 && n <= c.spares[len(c.spares)-1].Number {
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

// tombstones checks that no name up to the base is free, except in the trim, and with Read what is there.
func (c *checker) tombstones(ctx context.Context) error {
	for n := int64(1); n <= c.base().Number; n++ {
		trim := c.Bucket.Log.SeenTrim()
		if trim.Covers(n) {
			n = trim.UpTo
			continue
		}
		if !c.options.Read && c.log[n] >= bucketformat.TombstoneSize {
			continue
		}
		if _, err := c.Bucket.Log.MustGet(ctx, n); err != nil {
			c.Broken = append(c.Broken, n)
			if err := c.found(c.orDamage(n, err)); err != nil {
				return err
			}
		}
	}
	return nil
}

// batches makes the state from the base and the batches after it that can be read.
func (c *checker) batches(ctx context.Context) (err error) {
	c.Whole = true
	if c.State, err = c.Bucket.StateAt(ctx, c.base()); err != nil {
		c.State, c.Whole, c.Partial = c.Bucket.Empty(), false, true
		if err := c.foundBesideGC(ctx, err); err != nil {
			return err
		}
	}
	n, hasPrevious, expired := c.base().Number, c.Whole, false
	c.Batches, c.Gapless = n, c.Whole
	for l, err := range c.Bucket.Log.Scan(ctx, n+1, c.LastNumber) {
		n++
		if batchlog.IsExpired(err) && expired {
			// The batch with their base is lost, and that was said.
			c.Partial = true
			if err := c.useSnapshot(ctx, n); err != nil {
				return err
			}
			continue
		}
		expired = expired || batchlog.IsExpired(err)
		if err != nil {
			c.Broken = append(c.Broken, n)
			l, err = c.fromBundle(ctx, n), c.orDamage(n, err)
		} else if hasPrevious {
			err = c.Bucket.Follows(c.State.Last, l)
			c.Gapless = c.Gapless && err == nil // equal positions do not join two histories
		}
		hasPrevious = l != nil
		if l != nil {
			err = cmp.Or(c.batch(ctx, l), err)
		}
		c.Partial = c.Partial || l == nil
		if err != nil {
			c.Whole = false
			if err := c.foundBesideGC(ctx, err); err != nil {
				return err
			}
		}
		if err := c.useSnapshot(ctx, n); err != nil {
			return err
		}
	}
	if err := c.endOfLog(ctx); err != nil {
		return err
	}
	c.count()
	return nil
}

// useSnapshot takes the state from a snapshot of batch n, if there is one and rows are lost.
func (c *checker) useSnapshot(ctx context.Context, n int64) error {
	for _, s := range slices.Concat(c.spares, c.named) {
		if s.Number != n || !c.Partial {
			continue
		}
		state, err := c.Bucket.ReadSnapshot(ctx, s)
		if s.Kind == bucket.Spare {
			err = c.foundInSpare(ctx, s, err)
		} else if errors.Is(err, damage.Err) || err == nil && !isPlaced(state) {
			continue // no batch that can be read relies on it
		}
		if err != nil {
			return err
		}
		// If the log once lost its end and went on, the snapshot is of another batch of that number.
		if state != nil && (c.State.Number() != n || c.State.Last.After == state.Position) {
			c.State, c.Partial, c.Gapless = state, false, true
		}
	}
	return nil
}

// isPlaced reports whether a state says where its chunks are. That of a push leaves this to the batches.
func isPlaced(s *bucket.State) bool {
	for chunk := range s.AllChunks() {
		if chunk.Pack == (bucketformat.Name{}) {
			return false
		}
	}
	return true
}

// endOfLog checks the state that the log leads to, and whether a spare shows that the log was longer.
func (c *checker) endOfLog(ctx context.Context) error {
	if c.Whole && c.Head != nil {
		err := c.State.Verify(ctx)
		c.Whole = err == nil
		if err := c.found(err); err != nil {
			return err
		}
	}
	for _, s := range c.spares {
		if s.Number <= c.LastNumber {
			continue
		}
		c.BadSpares = append(c.BadSpares, s)
		_ = c.found(c.Bucket.EndsBefore(s)) // damage is noted, not returned
		state, err := c.Bucket.ReadSnapshot(ctx, s)
		if errors.Is(err, damage.Err) {
			c.Partial = true
			continue
		}
		if err != nil {
			return err
		}
		c.Beyond = state.Position
		if state.Position.Reaches(c.State.Position.WithoutChunks()) {
			c.State, c.Whole, c.Partial = state, false, false
			c.Gapless = true
		}
	}
	return nil
}

// fromBundle returns a lost batch from a bundle that has it after the one before, or nil.
func (c *checker) fromBundle(ctx context.Context, n int64) *batchlog.Batch {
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
	if err != nil || b.Number != n || c.Bucket.Follows(c.State.Last, batchlog.NewBatch(b, data)) != nil {
		return nil
	}
	c.Bundled[n] = b.Pack
	return batchlog.NewBatch(b, data)
}

// batch applies the next batch.
func (c *checker) batch(ctx context.Context, l *batchlog.Batch) error {
	s := c.State
	if r := l.Rows.Removal; r != nil && !c.Whole { // what it edits may be lost
		r.Edits = slices.DeleteFunc(r.Edits, func(e catalog.Edit) bool { return !s.HasRecord(e.Transaction) })
	}
	follows := s.Position == l.Before || l.Abandons && !c.Partial
	err := s.Take(ctx, l)
	c.Gapless = c.Gapless && follows && err == nil
	c.Partial = c.Partial || err != nil
	if c.options.Read {
		c.objects[l.Number] = digest.Of(l.Data)
	}
	for _, p := range l.Packs {
		c.introduced[p.Name] = l.Number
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
	return cmp.Or(err, c.manifests(l))
}

// manifests returns an error if a batch's manifest contradicts the chunks. Those of batches that
// could not be read are given the benefit of the doubt.
func (c *checker) manifests(l *batchlog.Batch) error {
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

// count reports what the state has.
func (c *checker) count() {
	c.Payloads, c.Transactions = c.State.Count(replica.Position{})
	c.Chunks, c.Bytes, c.Revision = 0, 0, c.State.Position.Transaction
	for chunk := range c.State.AllChunks() {
		if !chunk.Forgotten {
			c.Chunks++
			c.Bytes += chunk.Size
		}
	}
}

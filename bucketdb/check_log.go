package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// findHead lists the log, and reads its last batch, even if there are gaps.
func (c *check) findHead(ctx context.Context) error {
	c.log = make(map[int64]int64)
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil {
			return err
		}
		if n, ok := batchlog.Number(meta.Path); ok {
			c.log[n] = meta.Size
		}
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(c.log))) {
		l, err := c.bucket.log.MustGet(ctx, n)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		if err == nil && l.Expired != nil && c.lastNumber() == n {
			if more, err := c.bucket.log.Has(ctx, n+1); err != nil || more {
				return cmp.Or(err, errOtherGC)
			}
		}
		if err == nil && l.Expired == nil {
			c.head = l
			return nil
		}
	}
	return nil
}

// lastNumber returns the largest number in the log.
func (c *check) lastNumber() (last int64) {
	for n := range c.log {
		last = max(last, n)
	}
	return last
}

func (c *check) base() batch.Base {
	if c.head == nil {
		return batch.Base{}
	}
	return c.head.Base
}

// tombstones checks that no name up to the base is free, and with Read what is there.
func (c *check) tombstones(ctx context.Context) error {
	for n := int64(1); n <= c.base().Number; n++ {
		if size := c.log[n]; !c.options.Read && size >= batch.TombstoneSize {
			continue
		}
		if _, err := c.bucket.log.MustGet(ctx, n); err != nil {
			if c.broken = append(c.broken, n); c.found(err) != nil {
				return err
			}
		}
	}
	return nil
}

// batches applies the batches after the base that can be read.
func (c *check) batches(ctx context.Context) (err error) {
	c.state, err = c.bucket.stateAt(ctx, c.base())
	if c.whole = err == nil; !c.whole {
		if err := c.foundBesideGC(ctx, err); err != nil {
			return err
		}
		c.state, c.partial = &logState{State: batch.NewState(), bucket: c.bucket}, true
	}
	n, follows := c.base().Number, c.whole
	c.report.Batches = n
	for l, err := range c.bucket.log.Scan(ctx, n+1, c.lastNumber()) {
		if n++; err != nil {
			c.broken = append(c.broken, n)
			l = c.fromBundle(ctx, n)
		} else if follows {
			err = c.bucket.follows(c.state.last, l)
		}
		if follows = l != nil; follows {
			err = cmp.Or(c.batch(ctx, l), err)
		} else {
			c.partial = true
		}
		if err != nil {
			c.whole = false
			if err := c.foundBesideGC(ctx, err); err != nil {
				return err
			}
		}
	}
	if c.whole && c.head != nil {
		if err := c.state.about(c.head, c.state.Check()); err != nil {
			c.whole = false
			_ = c.found(err) // damage is noted, not returned
		}
	}
	c.count()
	return nil
}

// fromBundle returns a lost batch from a bundle that has it after the one before, or nil.
func (c *check) fromBundle(ctx context.Context, n int64) *batchlog.Batch {
	size := c.bucket.log.BundleSizes[0]
	span := batchlog.Span{First: (n-1)/size*size + 1, Last: (n + size - 1) / size * size}
	if span.Last > c.lastNumber() {
		return nil
	}
	u, err := c.bucket.log.GetBundle(ctx, span)
	if err != nil {
		return nil
	}
	data := u.Batches[n-span.First]
	b, err := batch.Decode(data)
	if err != nil || b.Number != n || c.bucket.follows(c.state.last, batchlog.NewBatch(b, data)) != nil {
		return nil
	}
	c.bundled[n] = b.Pack
	return batchlog.NewBatch(b, data)
}

// batch applies the next batch.
func (c *check) batch(ctx context.Context, l *batchlog.Batch) error {
	s := c.state
	if r := l.Rows.Removal; r != nil && !c.whole { // what it edits may be lost
		r.Edits = slices.DeleteFunc(r.Edits, func(e catalog.Edit) bool { return s.Records[e.Transaction] == nil })
	}
	err := s.apply(ctx, l)
	s.last, c.partial = l, c.partial || err != nil
	c.copies[l.Number] = batchSums{l.Sum, digest.Of(l.Data)}
	for _, p := range l.Packs {
		c.introduced[p.Name] = l.Number
	}
	c.report.Batches++
	c.report.Transactions += int64(len(l.Rows.Records))
	for _, chunk := range l.Rows.Chunks {
		c.report.Chunks++
		c.report.Bytes += chunk.Size
	}
	c.tell()
	return cmp.Or(err, c.manifests(l))
}

// manifests returns an error if a batch's manifest contradicts the chunks. Those of batches that
// could not be read are given the benefit of the doubt.
func (c *check) manifests(l *batchlog.Batch) error {
	for _, p := range l.Rows.Payloads {
		for _, e := range p.Entries {
			if chunk := c.state.Chunks[e.Chunk]; chunk != nil && (chunk.Size != e.Size || len(p.Entries) == 1 && chunk.Digest != p.Digest) {
				return damage.Errorf("%q in %s: payload %v lists chunk number %d, which is another chunk in the log", batchlog.Path(l.Number), c.bucket.store, p.Digest, e.Chunk)
			}
		}
	}
	return nil
}

// count reports what the state has.
func (c *check) count() {
	r, s := c.report, c.state
	r.Chunks, r.Bytes, r.Payloads, r.Transactions, r.Revision = 0, 0, int64(len(s.Payloads)), int64(len(s.Records)), s.Position.Transaction
	for _, chunk := range s.Chunks {
		if !chunk.Forgotten {
			r.Chunks++
			r.Bytes += chunk.Size
		}
	}
}

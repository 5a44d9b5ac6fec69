package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/objectstore"
)

// planCopies chooses the snapshots and bundles to delete. Those after the base stay: one may be
// about to become the next.
func (c *collection) planCopies(ctx context.Context, snapshots []objectstore.ObjectMeta) error {
	var base batch.Base
	if c.expiry != nil {
		base = c.expiry.base
	}
	for _, meta := range slices.Backward(snapshots) {
		n, _ := snapshotNumber(meta.Path)
		if n <= base.Number && meta.Path != statePath(base.Number, base.Snapshot) || meta.Path == snapshotPath(n) {
			c.copies = append(c.copies, meta)
			c.plan.Snapshots++
			c.plan.LogBytes += meta.Size
		}
	}
	if base.Number == 0 {
		return nil
	}
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		if s, ok := batchlog.SpanOf(meta.Path); ok && s.First <= base.Number {
			c.copies = append(c.copies, meta)
			c.plan.Bundles++
			c.plan.LogBytes += meta.Size
		}
	}
	return nil
}

// sweep turns the batches up to the base into tombstones. The base's own goes first: that says
// that the base can be trusted, and from then on the log before it is not read.
func (c *collection) sweep(ctx context.Context) error {
	e := c.expiry
	if e == nil || len(e.batches) == 0 {
		return nil
	}
	var mu sync.Mutex
	expire := func(ctx context.Context, n int64) (err error) {
		if t := e.tombstones[n]; t != nil {
			err = c.bucket.log.PutTombstone(ctx, t)
		} else {
			err = c.bucket.log.Expire(ctx, n)
		}
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		c.report.Batches++
		c.report.LogBytes += max(0, e.log[n].Size-batch.TombstoneSize)
		return nil
	}
	before := c.report.Batches
	err := expire(ctx, e.batches[0])
	if err == nil {
		e.trusted = e.base
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(c.options.Workers)
		for _, n := range e.batches[1:] {
			if ctx.Err() == nil {
				group.Go(func() error { return expire(ctx, n) })
			}
		}
		err = group.Wait()
	}
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		c.report.Stay = int64(len(e.batches)) - (c.report.Batches - before)
		c.bucket.tell(fmt.Errorf("%d batches of the log stay, with their names and small files, since they may not be overwritten: %w", c.report.Stay, err))
		return nil
	}
	if err == nil {
		err = ctx.Err()
	}
	return err
}

// removeCopies deletes the snapshots and bundles, but for those that the next GC needs to trust
// the base.
func (c *collection) removeCopies(ctx context.Context) error {
	e := c.expiry
	for _, meta := range c.copies {
		if e != nil && e.trusted.Number != e.base.Number && (e.replaced[meta.Path] || meta.Path == statePath(e.trusted.Number, e.trusted.Snapshot)) {
			continue
		}
		if err := c.delete(ctx, meta.Path); err != nil {
			return fmt.Errorf("delete an old snapshot or bundle: %w", err)
		}
		if _, ok := snapshotNumber(meta.Path); ok {
			c.report.Snapshots++
		} else {
			c.report.Bundles++
		}
		c.report.LogBytes += meta.Size
	}
	return nil
}

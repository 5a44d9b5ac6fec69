package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/objectstore"
)

// delete deletes an object, and reports whether it is gone. One that the store refuses to delete is
// counted and stays, so that a bucket with a retention rule still frees what it may.
func (c *collection) delete(ctx context.Context, path objectstore.Path) (gone bool, err error) {
	err = c.bucket.Store.Delete(ctx, path)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil, errors.Is(err, objectstore.ErrNotFound):
		c.deleted = true
		return true, nil
	case errors.Is(err, objectstore.ErrPermissionDenied):
		c.report.Locked++
		c.refusal = err
		return false, nil
	}
	return false, err
}

// explainRefusal tells of the objects that stayed. It returns an error if the credentials seem to
// be at fault: there was space to free, and the store deleted nothing and named no lock.
func (c *collection) explainRefusal() error {
	switch {
	case c.refusal == nil:
	case c.deleted || errors.Is(c.refusal, objectstore.ErrLocked) || c.plan.Packs+c.plan.Snapshots+c.plan.Bundles == 0:
		c.bucket.Tell(fmt.Errorf("the store keeps %d of the objects that are no longer needed; a later gc deletes them once it may: %w", c.report.Locked, c.refusal))
	default:
		return fmt.Errorf("delete unreferenced objects: %w", c.refusal)
	}
	return nil
}

// deletePacks deletes the garbage and the packs that were rewritten, oldest first.
func (c *collection) deletePacks(ctx context.Context) error {
	c.report.Named = int64(len(c.named))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Workers)
	maps.Copy(c.garbage, c.emptied)
	for _, name := range slices.SortedFunc(maps.Keys(c.garbage), bucketformat.Name.Compare) {
		group.Go(func() error {
			gone, err := c.delete(ctx, bucket.PackPath(name))
			if err != nil {
				return fmt.Errorf("delete unreferenced objects: %w", err)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if gone {
				c.report.Packs++
				c.report.Bytes += c.garbage[name]
			}
			return nil
		})
	}
	return group.Wait()
}

// planSweep lists the batches up to the base that are not known to be tombstones.
func (c *collection) planSweep() {
	for n := c.base.Number; n > c.sweptBefore; n-- {
		if size := c.listed[n].Size; size != bucketformat.TombstoneSize {
			c.batches = append(c.batches, n)
			c.plan.LogBytes += max(0, size-bucketformat.TombstoneSize)
		}
	}
	c.plan.Batches = int64(len(c.batches))
}

// sweep turns the batches up to the base into tombstones. The base's own goes first: that says
// that the base can be trusted, and from then on the log before it is not read.
func (c *collection) sweep(ctx context.Context) error {
	if len(c.batches) == 0 {
		return nil
	}
	before := c.report.Batches
	err := c.expire(ctx, c.batches[0])
	if err == nil {
		c.trusted = c.base
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(c.Workers)
		for _, n := range c.batches[1:] {
			if ctx.Err() == nil {
				group.Go(func() error { return c.expire(ctx, n) })
			}
		}
		err = group.Wait()
	}
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		c.report.Stay = int64(len(c.batches)) - (c.report.Batches - before)
		c.bucket.Tell(fmt.Errorf("%d batches of the log stay, with their names and small files, since they may not be overwritten "+
			"(under a retention rule, give gc a --keep longer than its period): %w", c.report.Stay, err))
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

// expire turns one batch into its tombstone.
func (c *collection) expire(ctx context.Context, n int64) (err error) {
	if t := c.tombstones[n]; t != nil {
		err = c.bucket.Log.PutTombstone(ctx, t)
	} else {
		err = c.bucket.Log.Expire(ctx, n)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Batches++
	c.report.LogBytes += max(0, c.listed[n].Size-bucketformat.TombstoneSize)
	return nil
}

// planCopies chooses the snapshots and bundles to delete. Those after the base stay: one may be
// about to become the next.
func (c *collection) planCopies(ctx context.Context) error {
	for _, s := range c.snapshots {
		outdated := s.Kind == bucket.Named && s.Number <= c.base.Number && s.Path() != bucket.SnapshotOf(c.base).Path()
		if outdated || s.Kind == bucket.Image {
			c.copies = append(c.copies, objectstore.ObjectMeta{Path: s.Path(), Size: s.Size})
			c.plan.Snapshots++
			c.plan.LogBytes += s.Size
		}
	}
	if c.base.Number == 0 {
		return nil
	}
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		if s, ok := batchlog.SpanOf(meta.Path); ok && s.First <= c.base.Number {
			c.copies = append(c.copies, meta)
			c.plan.Bundles++
			c.plan.LogBytes += meta.Size
		}
	}
	return nil
}

// deleteCopies deletes the snapshots and bundles, but for those that the next GC needs to trust
// the base.
func (c *collection) deleteCopies(ctx context.Context) error {
	for _, meta := range c.copies {
		if c.trusted.Number != c.base.Number && (c.replaced[meta.Path] || meta.Path == bucket.SnapshotOf(c.trusted).Path()) {
			continue
		}
		gone, err := c.delete(ctx, meta.Path)
		if err != nil {
			return fmt.Errorf("delete an old snapshot or bundle: %w", err)
		}
		if !gone {
			continue
		}
		if _, isSnapshot := bucket.ParseSnapshot(meta.Path); isSnapshot {
			c.report.Snapshots++
		} else {
			c.report.Bundles++
		}
		c.report.LogBytes += meta.Size
	}
	return nil
}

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

// delete deletes an object, and reports whether it is gone. If the store denies permission, the object is counted
// as locked and no error is returned, so that a bucket with a retention rule still frees what it can.
func (c *gcAttempt) delete(ctx context.Context, path objectstore.Path) (gone bool, err error) {
	err = c.bucket.Store.Delete(ctx, path)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil, errors.Is(err, objectstore.ErrNotFound):
		c.hasDeletedAny = true
		return true, nil
	case errors.Is(err, objectstore.ErrPermissionDenied):
		c.report.Locked++
		c.deleteRefusal = err
		return false, nil
	}
	return false, err
}

// reportDeleteRefusal warns about the objects that the store refused to delete. It returns an error instead if the
// credentials seem to be at fault: there was space to free, and the store deleted nothing and cited no object lock.
func (c *gcAttempt) reportDeleteRefusal() error {
	switch {
	case c.deleteRefusal == nil:
	case c.hasDeletedAny || errors.Is(c.deleteRefusal, objectstore.ErrLocked) || c.plan.Packs+c.plan.Snapshots+c.plan.Bundles == 0:
		c.bucket.ReportProblem(fmt.Errorf("the store keeps %d of the objects that are no longer needed; a later gc deletes them once it may: %w", c.report.Locked, c.deleteRefusal))
	default:
		return fmt.Errorf("delete unreferenced objects: %w", c.deleteRefusal)
	}
	return nil
}

// deletePacks deletes the unreferenced packs and the packs that were rewritten, oldest first.
func (c *gcAttempt) deletePacks(ctx context.Context) error {
	c.report.Named = int64(len(c.referencedPacks))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Workers)
	maps.Copy(c.garbage, c.repackedPacks)
	for _, name := range slices.SortedFunc(maps.Keys(c.garbage), bucketformat.PackName.Compare) {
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

// planTombstones collects the batches up to the base that are not known to be tombstones yet.
func (c *gcAttempt) planTombstones() {
	for n := c.base.Number; n > c.tombstonedUpTo; n-- {
		if size := c.logObjects[n].Size; size != bucketformat.TombstoneSize {
			c.toTombstone = append(c.toTombstone, n)
			c.plan.LogBytes += max(0, size-bucketformat.TombstoneSize)
		}
	}
	c.plan.Batches = int64(len(c.toTombstone))
}

// writeTombstones turns the batches up to the base into tombstones. The base's own batch is first: its tombstone
// marks the base as trusted, and from then on nobody reads the earlier batches.
func (c *gcAttempt) writeTombstones(ctx context.Context) error {
	if len(c.toTombstone) == 0 {
		return nil
	}
	before := c.report.Batches
	err := c.writeTombstone(ctx, c.toTombstone[0])
	if err == nil {
		c.trustedBase = c.base
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(c.Workers)
		for _, n := range c.toTombstone[1:] {
			if ctx.Err() == nil {
				group.Go(func() error { return c.writeTombstone(ctx, n) })
			}
		}
		err = group.Wait()
	}
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		c.report.Stay = int64(len(c.toTombstone)) - (c.report.Batches - before)
		c.bucket.ReportProblem(fmt.Errorf("%d batches of the log stay, with their names and small files, since they may not be overwritten "+
			"(under a retention rule, give gc a --keep longer than its period): %w", c.report.Stay, err))
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

// writeTombstone overwrites batch n with its tombstone, and counts that in the report.
func (c *gcAttempt) writeTombstone(ctx context.Context, n int64) (err error) {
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
	c.report.LogBytes += max(0, c.logObjects[n].Size-bucketformat.TombstoneSize)
	return nil
}

// planObsoleteObjects chooses the snapshots and bundles to delete. Snapshots after the base are kept, since one may
// be about to become the next base.
func (c *gcAttempt) planObsoleteObjects(ctx context.Context) error {
	for _, s := range c.snapshots {
		outdated := s.Kind == bucket.SnapshotRegular && s.Number <= c.base.Number && s.Path() != bucket.SnapshotOf(c.base).Path()
		if outdated || s.Kind == bucket.SnapshotImage && !c.keepsImage(ctx, s) {
			c.obsoleteObjects = append(c.obsoleteObjects, objectstore.ObjectMeta{Path: s.Path(), Size: s.Size})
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
		if s, ok := batchlog.ParseBundlePath(meta.Path); ok && s.First <= c.base.Number {
			c.obsoleteObjects = append(c.obsoleteObjects, meta)
			c.plan.Bundles++
			c.plan.LogBytes += meta.Size
		}
	}
	return nil
}

// keepsImage reports whether an image is the newest, the log continues it, and it has no row that was forgotten since.
func (c *gcAttempt) keepsImage(ctx context.Context, s bucket.Snapshot) bool {
	images := bucket.Images(c.snapshots)
	if s != images[len(images)-1] || s.Number < c.base.Number || c.log.Last == nil {
		return false
	}
	image, err := c.bucket.OpenImage(ctx, s)
	return err == nil && image.After.After.Forgets == c.log.Last.After.Forgets
}

// deleteObsoleteObjects deletes the planned snapshots and bundles. If the new base is not trusted yet, it keeps the
// snapshots that the next GC needs to verify that base.
func (c *gcAttempt) deleteObsoleteObjects(ctx context.Context) error {
	for _, meta := range c.obsoleteObjects {
		if c.trustedBase.Number != c.base.Number && (c.batchSnapshots[meta.Path] || meta.Path == bucket.SnapshotOf(c.trustedBase).Path()) {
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

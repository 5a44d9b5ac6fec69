package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// trimPlan lists the old tombstones to delete. batchlog/trim.go has the invariants that make this safe.
type trimPlan struct {
	stored   *batchlog.StoredTrim // the trim as it was read; nil if the log has none
	upTo     int64                // the last batch number that the new trim will cover
	toDelete []objectstore.ObjectMeta
}

// planTrim plans to extend the trim over the tombstones that are old enough, and to delete every object within it.
// That includes objects that an interrupted GC or a late request has left there.
func (c *gcAttempt) planTrim(ctx context.Context) (err error) {
	if c.KeepTombstones == 0 {
		return nil
	}
	t := &c.trim
	t.stored, err = c.bucket.Log.ReadTrim(ctx)
	if err != nil || t.stored == nil || t.stored.After == 0 {
		return err
	}
	now, err := c.now(ctx)
	if err != nil {
		return err
	}
	t.upTo = t.stored.UpTo
	// Wait until all batches before the trim are tombstones, because no later GC examines the batches before a
	// trimmed number.
	if c.lastTombstoned() < t.stored.After {
		return nil
	}
	firstKept, err := c.firstKeptTombstone(ctx)
	if err != nil {
		return err
	}
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(t.stored.After))}) {
		if err != nil {
			return err
		}
		n, ok := batchlog.ParsePath(meta.Path)
		if !ok || n <= t.stored.After {
			continue
		}
		old := c.KeepTombstones < 0 || !meta.LastModified.IsZero() && now.Sub(meta.LastModified) >= c.KeepTombstones
		extends := n == t.upTo+1 && meta.Size == bucketformat.TombstoneSize && old
		if n >= firstKept || n > t.upTo && !extends {
			break
		}
		t.upTo = max(t.upTo, n)
		t.toDelete = append(t.toDelete, meta)
		c.plan.Tombstones++
		c.plan.LogBytes += meta.Size
	}
	return nil
}

// firstKeptTombstone returns the number before which the trim must end. The base's own tombstone is kept, since it
// marks the base as trusted. If the base lies within an unfinished push, the tombstone before that push is kept too.
// It shows where that push's chunks begin. Without it, a replica that lacks only those chunks would seem to have diverged.
func (c *gcAttempt) firstKeptTombstone(ctx context.Context) (int64, error) {
	if c.trustedBase.Number <= c.trim.upTo+1 {
		return c.trustedBase.Number, nil
	}
	base, err := c.bucket.Log.GetRequired(ctx, c.trustedBase.Number)
	if err != nil {
		return 0, err
	}
	finished, err := batchlog.BeforeUnfinishedPush(ctx, c.bucket.Log.GetRequired, base)
	if errors.Is(err, damage.Err) {
		return base.Number, nil // no clone needs an old tombstone, so its damage must not stop the GC
	}
	if err != nil || finished == nil || finished.Number <= c.trim.upTo {
		return base.Number, err
	}
	return finished.Number, nil
}

// announceTrim creates the trim object, if tombstones are to be deleted. That must happen before this GC commits a
// base.
func (c *gcAttempt) announceTrim(ctx context.Context) (err error) {
	if c.KeepTombstones == 0 || c.trim.stored != nil {
		return nil
	}
	err = c.bucket.Log.AnnounceTrim(ctx)
	if err != nil {
		return fmt.Errorf("announce that tombstones will be deleted: %w", err)
	}
	c.trim.stored, err = c.bucket.Log.ReadTrim(ctx)
	return err
}

// deleteTombstones grows the trim, and only then deletes the objects that the trim covers.
func (c *gcAttempt) deleteTombstones(ctx context.Context) error {
	t := &c.trim
	if t.stored == nil {
		return nil
	}
	to := bucketformat.Trim{After: t.stored.After, UpTo: max(t.stored.UpTo, t.upTo)}
	if to.After == 0 && c.snapshot != nil {
		// Start the trim after this GC's base: any process that has seen that base will find the trim object.
		to = bucketformat.Trim{After: c.log.Last.Number, UpTo: c.log.Last.Number}
	}
	if to != t.stored.Trim {
		err := c.bucket.Log.GrowTrim(ctx, t.stored, to)
		if errors.Is(err, objectstore.ErrPrecondition) {
			now, other := c.bucket.Log.ReadTrim(ctx)
			if other != nil || now == nil || now.Trim != t.stored.Trim {
				return other // another GC has changed the trim, and does the deleting
			}
			err = fmt.Errorf("%w: it refuses to update an object that has not changed", objectstore.ErrUnsupported)
		}
		if err != nil {
			return fmt.Errorf("record which tombstones are deleted: %w", err)
		}
	}
	group, deleting := errgroup.WithContext(ctx)
	group.SetLimit(c.Workers)
	for _, meta := range t.toDelete {
		if deleting.Err() == nil {
			group.Go(func() error { return c.deleteTombstone(deleting, meta) })
		}
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

func (c *gcAttempt) deleteTombstone(ctx context.Context, meta objectstore.ObjectMeta) error {
	gone, err := c.delete(ctx, meta.Path)
	if err != nil {
		return fmt.Errorf("delete an old tombstone: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if gone {
		c.report.Tombstones++
		c.report.LogBytes += meta.Size
	}
	return nil
}

package collect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/objectstore"
)

// writeSpare writes the snapshot of the head that stands in for any one lost object, and then
// deletes the spares that it has outdated.
//
// Rule 12: the base and the log are one copy of the rows, and this is the other. Nothing names it,
// so it needs no place in the order of the log. It is written before any batch becomes a tombstone,
// so an older spare can go on by the batches until then.
func (c *collection) writeSpare(ctx context.Context) error {
	if c.log.Last == nil {
		return nil
	}
	c.state.DropForgotten()
	spare, err := c.bucket.Encode(ctx, c.state.State, bucket.Spare, c.log.Last.Number)
	if err != nil {
		return err
	}
	defer spare.Close()
	isOwn := func(s bucket.Snapshot) bool { return s.Path() == spare.Path() }
	if !slices.ContainsFunc(c.snapshots, isOwn) {
		err := bucket.Create(ctx, c.bucket.Store, spare.Path(), spare.Body())
		if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) {
			return fmt.Errorf("write the spare snapshot: %w", err)
		}
	}
	// These were listed before the head was read, so none of them is newer.
	for _, old := range c.snapshots {
		if old.Kind != bucket.Spare || isOwn(old) {
			continue
		}
		if _, err := c.delete(ctx, old.Path()); err != nil {
			return fmt.Errorf("delete an old spare snapshot: %w", err)
		}
	}
	return nil
}

// firstState returns the state from which the log is replayed: the spare's if that may do, or else the trusted base's.
func (c *collection) firstState(ctx context.Context, head *batchlog.Batch, cut int64) (*bucket.State, error) {
	if c.maySkip && head.Base == c.trusted && !c.isLong(cut) {
		s, err := c.spareState(ctx, head)
		c.skipped = s != nil || err != nil
		if c.skipped {
			return s, err
		}
	}
	return c.bucket.StateAt(ctx, c.trusted)
}

// spareState returns the state in the newest spare, or nil if the batches up to it have more to tell:
// one of them is missing, or has forgotten.
func (c *collection) spareState(ctx context.Context, head *batchlog.Batch) (*bucket.State, error) {
	spare := bucket.NewestSpare(c.snapshots)
	if spare.Number <= c.trusted.Number || spare.Number > head.Number {
		return nil, nil
	}
	for n := c.trusted.Number + 1; n <= spare.Number; n++ {
		if c.listed[n].Size < bucketformat.MinSize {
			return nil, nil
		}
	}
	forgets, err := c.forgetsAtBase(ctx)
	if err != nil || forgets != head.After.Forgets {
		return nil, err
	}
	return c.bucket.ReadSpare(ctx, spare, head)
}

// forgetsAtBase returns how many forgets the trusted base has seen. Its snapshot must be whole, since a clone begins with it.
func (c *collection) forgetsAtBase(ctx context.Context) (int64, error) {
	s, err := c.bucket.StateAt(ctx, c.trusted)
	if err != nil {
		return 0, err
	}
	defer s.DropRows()
	return s.Position.Forgets, nil
}

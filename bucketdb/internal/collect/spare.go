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

// writeSpareSnapshot writes a snapshot of the head, from which the rows can be restored if any one object is lost.
// It then deletes the older spare snapshots.
//
// Rule 12: the base and the log are one copy of the rows, and the spare snapshot is the second. No batch refers to
// it, so it need not be ordered with the log. It is written before any batch becomes a tombstone, so that until
// then the older spare snapshot and the batches after it form a complete copy.
func (c *gcAttempt) writeSpareSnapshot(ctx context.Context) error {
	if c.log.Last == nil {
		return nil
	}
	c.state.DropForgotten()
	spare, err := c.bucket.EncodeSnapshot(ctx, c.state.State, bucket.SnapshotSpare, c.log.Last.Number)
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
	// c.snapshots was listed before the head was read, so none of them is newer than the new spare snapshot.
	for _, old := range c.snapshots {
		if old.Kind != bucket.SnapshotSpare || isOwn(old) {
			continue
		}
		if _, err := c.delete(ctx, old.Path()); err != nil {
			return fmt.Errorf("delete an old spare snapshot: %w", err)
		}
	}
	return nil
}

// initialState returns the state from which the log is replayed: the spare snapshot's if that is allowed and
// usable, or else the trusted base's.
func (c *gcAttempt) initialState(ctx context.Context, head *batchlog.Batch, lastOld int64) (*bucket.State, error) {
	if c.mayStartFromSpare && head.Base == c.trustedBase && !c.isWorthNewBase(lastOld) {
		s, err := c.readSpareState(ctx, head)
		c.startedFromSpare = s != nil || err != nil
		if c.startedFromSpare {
			return s, err
		}
	}
	return c.bucket.StateAt(ctx, c.trustedBase)
}

// readSpareState returns the state in the newest spare snapshot. It returns nil if the batches cannot be skipped:
// one up to that snapshot is missing or has a snapshot of its own, or there was a forget after the trusted base.
func (c *gcAttempt) readSpareState(ctx context.Context, head *batchlog.Batch) (*bucket.State, error) {
	spare := bucket.NewestSpare(c.snapshots)
	if spare.Number <= c.trustedBase.Number || spare.Number > head.Number {
		return nil, nil
	}
	for n := c.trustedBase.Number + 1; n <= spare.Number; n++ {
		if c.logObjects[n].Size < bucketformat.MinBatchSize {
			return nil, nil
		}
	}
	for _, s := range c.snapshots {
		if s.Kind == bucket.SnapshotRegular && c.trustedBase.Number < s.Number && s.Number <= spare.Number {
			return nil, nil // only a new base frees the snapshot
		}
	}
	forgets, err := c.forgetsAtBase(ctx)
	if err != nil || forgets != head.After.Forgets {
		return nil, err
	}
	return c.bucket.ReadSpare(ctx, spare, head)
}

// forgetsAtBase returns the number of forgets up to the trusted base. It reads the base's whole snapshot, which
// also verifies it, since a clone starts from it.
func (c *gcAttempt) forgetsAtBase(ctx context.Context) (int64, error) {
	s, err := c.bucket.StateAt(ctx, c.trustedBase)
	if err != nil {
		return 0, err
	}
	defer s.DropRows()
	return s.Position.Forgets, nil
}

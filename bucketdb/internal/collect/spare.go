package collect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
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

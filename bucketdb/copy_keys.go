package bucketdb

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// copyKeyChanges is [syncKeys] between two files: if they have the same file key, to gets the keys that were added to
// from, and loses those that were removed from it. It adds first, so that an interruption locks nobody out.
func copyKeyChanges(ctx context.Context, from, to *core.DB) error {
	source, target := from.Sealing(), to.Sealing()
	if source == nil || target == nil || source.Key != target.Key {
		return nil
	}
	removedFromSource, errSource := from.Replica().RemovedKeys(ctx)
	removedFromTarget, errTarget := to.Replica().RemovedKeys(ctx)
	if err := cmp.Or(errSource, errTarget); err != nil {
		return err
	}
	opensTarget := false // a key of the source does
	for _, slot := range source.Slots {
		if !hasSlot(target.Slots, &slot) {
			if slices.Contains(removedFromTarget, slot.Fingerprint()) {
				continue
			}
			err := to.ChangeKeys(core.OpAddKey, func(_ seal.Key, slots []seal.Slot) ([]seal.Slot, error) {
				return core.AddSlot(slots, func() (seal.Slot, error) { return slot, nil })
			})
			if err != nil {
				return fmt.Errorf("the commits were copied, but key %d was not: %w", slot.Number, err)
			}
		}
		opensTarget = true
	}
	for _, slot := range target.Slots {
		if hasSlot(source.Slots, &slot) || !slices.Contains(removedFromSource, slot.Fingerprint()) {
			continue
		}
		err := core.Conflict("", "all other keys of the source were removed there; add a new key to the source")
		if opensTarget {
			err = to.RemoveKey(int(slot.Number))
		}
		if err != nil {
			return fmt.Errorf("the commits were copied, but a removed key still opens the copy, as its key %d: %w", slot.Number, err)
		}
	}
	return nil
}

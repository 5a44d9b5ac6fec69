package core

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// RemoveKey implements stardust.DB.RemoveKey.
func (db *DB) RemoveKey(number int) error {
	if err := db.recordKeyRemoval(number); err != nil {
		return WithOp(OpRemoveKey, err)
	}
	return db.ChangeKeys(OpRemoveKey, func(_ seal.Key, slots []seal.Slot) ([]seal.Slot, error) {
		return RemoveSlot(slots, number)
	})
}

// recordKeyRemoval stores the fingerprint of the key slot that is about to be removed, so that later pushes remove
// the slot from remotes too.
func (db *DB) recordKeyRemoval(number int) error {
	if err := db.CheckWritable(); err != nil {
		return err
	}
	if s := db.Sealing(); s != nil && len(s.Slots) > 1 {
		if i := slices.IndexFunc(s.Slots, func(slot seal.Slot) bool { return int(slot.Number) == number }); i >= 0 {
			return db.Replica().RecordRemovedKeys(context.Background(), s.Slots[i].Fingerprint())
		}
	}
	return nil
}

// ChangeKeys replaces the file's key slots with the slots that change returns. The update happens between commits.
func (db *DB) ChangeKeys(op string, change func(seal.Key, []seal.Slot) ([]seal.Slot, error)) error {
	if err := db.CheckWritable(); err != nil {
		return WithOp(op, err)
	}
	if !db.Encrypted() {
		return WithOp(op, &status.Error{
			Status: status.InvalidArgument, Code: status.CodeNotEncrypted,
			Message: "the database is not encrypted; clone it to an encrypted one",
		})
	}
	if db.Engine().IsGuest() {
		return WithOp(op, &status.Error{
			Status: status.Conflict, Code: status.CodeInUse,
			Message: "another process holds the database, and keys cannot be changed through it; stop that process first",
		})
	}
	return db.RunCancelableCall(context.Background(), op, func(context.Context) error {
		if op == OpRemoveKey { // erase old copies of the key slots first, so that a crash cannot leave a removed key in the file
			if err := db.Engine().Heap.WithHoles(db.Engine().Container.EraseStrayTrailers); err != nil {
				return err
			}
		}
		return db.Engine().Container.UpdateKeySlots(change)
	})
}

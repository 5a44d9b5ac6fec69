package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// keySync brings a file's changes of keys to a bucket that has the same file key. Both sides
// record removals, so it neither removes what another machine added nor adds what one removed.
type keySync struct {
	store   *EncryptedStore
	bucket  *keyring
	own     []seal.Slot // the file's
	removed []string    // fingerprints of those that were removed from the file
	tell    func(error)
}

// syncKeys runs a keySync, unless the store is plain or has a key of its own. It fails when
// none of the file's keys opens the bucket afterward. problem may be nil.
func syncKeys(ctx context.Context, db *stardust.DB, store objectstore.Store, problem func(error)) (err error) {
	encrypted, ok := store.(*EncryptedStore)
	file := db.Sealing()
	if !ok || file == nil || file.Key != encrypted.key {
		return nil
	}
	k := keySync{store: encrypted, own: file.Slots, tell: func(error) {}}
	if problem != nil {
		k.tell = problem
	}
	if k.removed, err = db.Replica().RemovedKeys(ctx); err != nil {
		return err
	}
	if k.bucket, err = encrypted.listKeys(ctx); err != nil {
		return fmt.Errorf("read the bucket's keys: %w", err)
	}
	if err := encrypted.restoreKeys(ctx, k.bucket, k.tell); err != nil {
		return fmt.Errorf("put a lost key of the bucket back: %w", err)
	}
	if err := k.add(ctx); err != nil {
		return err
	}
	err = k.remove(ctx)
	encrypted.matchSpareKeys(ctx, k.bucket, k.tell)
	return err
}

func hasSlot(slots []seal.Slot, slot *seal.Slot) bool {
	return slices.ContainsFunc(slots, func(other seal.Slot) bool { return other.Fingerprint() == slot.Fingerprint() })
}

// opens reports whether one of the file's keys opens the bucket.
func (k *keySync) opens() bool {
	return slices.ContainsFunc(k.own, func(slot seal.Slot) bool { return hasSlot(k.bucket.slots, &slot) })
}

// givenUp reports whether a slot was removed from the file. The record is made first, so it
// means nothing while the slot is there.
func (k *keySync) givenUp(slot *seal.Slot) bool {
	return slices.Contains(k.removed, slot.Fingerprint()) && !hasSlot(k.own, slot)
}

// add writes the file's slots that the bucket lacks.
func (k *keySync) add(ctx context.Context) error {
	lost := len(k.bucket.slots) == 0
	staying := 0
	for i := range k.bucket.slots {
		if !k.givenUp(&k.bucket.slots[i]) {
			staying++
		}
	}
	for _, slot := range k.own {
		switch {
		case hasSlot(k.bucket.slots, &slot), k.bucket.removed[slot.Fingerprint()]:
			continue
		case staying >= seal.MaxSlots && k.opens():
			k.tell(fmt.Errorf("key %d of the file does not open %s, which has %d keys already; remove one there", slot.Number, k.store, staying))
			continue
		}
		number := slot.Number
		if err := k.store.writeKey(ctx, &slot); err != nil {
			return fmt.Errorf("key %d of the file does not open the bucket, and could not be added there: %w", number, err)
		}
		k.bucket.slots = append(k.bucket.slots, slot)
		staying++
	}
	if !k.opens() {
		return &stardust.Error{
			Status: stardust.StatusInvalidArgument, Code: stardust.CodeWrongKey,
			Message: fmt.Sprintf("no key of the file opens %s, since they were removed there; add a new key to the file, and push again", k.store),
		}
	}
	if lost {
		k.tell(fmt.Errorf("the keys of %s were missing, so that nobody could have cloned it; it has the file's keys again", k.store))
	}
	return nil
}

// remove deletes the bucket's slots that were removed from the file.
func (k *keySync) remove(ctx context.Context) error {
	for _, slot := range k.bucket.slots {
		if !k.givenUp(&slot) {
			continue
		}
		err := k.store.removeSlot(ctx, &slot, k.bucket.removed[slot.Fingerprint()])
		k.bucket.removed[slot.Fingerprint()] = true
		switch {
		case errors.Is(err, objectstore.ErrPermissionDenied):
			k.tell(fmt.Errorf("a key that was removed from the file still opens %s, as its key %d: these credentials may not delete it; push with some that may, or remove the key there",
				k.store, slot.Number))
		case err != nil:
			return fmt.Errorf("a key that was removed from the file may still open the bucket, as its key %d: %w", slot.Number, err)
		}
	}
	return nil
}

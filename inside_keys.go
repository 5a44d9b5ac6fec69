package stardust

import (
	"slices"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The functions in this file let a bucket have the keys that a file has. A key slot stores the database's encryption key,
// encrypted with one user's key.

// NewSealing returns the keys for a new database encrypted according to e, or nil for
// an unencrypted one.
func (dbInside) NewSealing(e *Encryption) (*container.Sealing, error) {
	return e.keysForNewFile(seal.DefaultCost())
}

// Unseal unlocks the key of the named encrypted database, as Open does for a file.
func (dbInside) Unseal(e *Encryption, name string, slots []seal.Slot) (seal.Key, error) {
	c, err := e.credentials()
	if err != nil {
		return seal.Key{}, err
	}
	key, err := c.Open(slots)
	if coded := keyError(name, err); coded != nil {
		err = coded
	}
	return key, err
}

// DescribeSlots returns a description of each slot. key is the database's encryption key, which decrypts the labels.
func (dbInside) DescribeSlots(s []seal.Slot, key seal.Key) []Key {
	keys := make([]Key, len(s))
	for i := range s {
		keys[i] = describeKey(&s[i], key)
	}
	return keys
}

// AddSlot returns the slots with a new one appended, which gets the first free number. It
// returns StatusConflict if there are already ten.
func (dbInside) AddSlot(s []seal.Slot, newSlot func() (seal.Slot, error)) ([]seal.Slot, error) {
	if len(s) >= seal.MaxSlots {
		return nil, withOp(opAddKey, conflictError("", "there are already %d keys, the maximum; remove one first", len(s)))
	}
	slot, err := newSlot()
	if err != nil {
		return nil, err
	}
	taken := make(map[byte]bool)
	for i := range s {
		taken[s[i].Number] = true
	}
	for slot.Number = 1; taken[slot.Number]; slot.Number++ {
	}
	return append(slices.Clip(s), slot), nil
}

// RemoveSlot returns the slots without the one that has the given number. It returns
// StatusNotFound if there is no such slot, and StatusConflict if it is the only one
// left.
func (dbInside) RemoveSlot(s []seal.Slot, number int) ([]seal.Slot, error) {
	var left []seal.Slot
	for _, slot := range s {
		if int(slot.Number) != number {
			left = append(left, slot)
		}
	}
	switch len(left) {
	case len(s):
		return nil, withOp(opRemoveKey, notFoundError("there is no key %d", number))
	case 0:
		return nil, withOp(opRemoveKey, conflictError("", "key %d is the last one; without it nobody could open the database", number))
	}
	return left, nil
}

package stardust

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/seal"
)

const (
	opAddKey    = "add key"
	opRemoveKey = "remove key"
)

// Key describes one of the keys of an encrypted database. It contains no secrets.
type Key struct {
	// Number names the key within the file.
	Number int `json:"number"`
	// Kind is "passphrase", or "age" for an age recipient.
	Kind string `json:"kind"`
	// Label is the name given to the key when it was added. For a recipient, it is the
	// recipient's first 32 characters.
	Label string `json:"label"`
}

// Keys returns the keys that open the database, none if it is not encrypted. It returns
// StatusClosed after Close.
func (db *DB) Keys() ([]Key, error) {
	if err := db.enter(); err != nil {
		return nil, withOp("keys", err)
	}
	defer db.calls.Done()
	s := db.engine.Container.Sealing()
	if s == nil {
		return nil, nil
	}
	return Slots(s.Slots).Keys(s.Key), nil
}

// AddPassphrase adds a passphrase that opens the database. The label describes its
// purpose and is truncated to 32 bytes. Only the list of keys is rewritten.
//
// It returns StatusInvalidArgument for an empty passphrase and with CodeNotEncrypted
// for a plain database, StatusConflict when there are ten keys or writes are held,
// StatusUnavailable on a read-only database, StatusIO, and StatusClosed.
func (db *DB) AddPassphrase(passphrase, label string) (Key, error) {
	return db.addKey(func(key seal.Key) (seal.Slot, error) {
		if passphrase == "" {
			return seal.Slot{}, invalid("the passphrase is empty")
		}
		return seal.NewPassphraseSlot(key, passphrase, label, db.options.passphraseCost())
	})
}

// AddRecipient adds an age recipient, "age1…", whose identity opens the database. It
// returns the errors of AddPassphrase.
func (db *DB) AddRecipient(recipient string) (Key, error) {
	return db.addKey(func(key seal.Key) (seal.Slot, error) {
		slot, err := seal.NewAgeSlot(key, recipient)
		if err != nil {
			err = invalid("%v", err)
		}
		return slot, err
	})
}

func (db *DB) addKey(newSlot func(seal.Key) (seal.Slot, error)) (added Key, err error) {
	err = db.changeKeys(opAddKey, func(key seal.Key, slots []seal.Slot) ([]seal.Slot, error) {
		more, err := Slots(slots).Add(func() (seal.Slot, error) { return newSlot(key) })
		if err == nil {
			added = describeKey(&more[len(more)-1], key)
		}
		return more, err
	})
	return added, err
}

// RemoveKey removes the key with the given number. Whoever knew it may have kept the
// file's own key, or an older copy of the file: only a clone with new keys locks them
// out.
//
// It returns StatusNotFound when there is no such key, StatusConflict when it is the last
// one, and the errors of AddPassphrase.
func (db *DB) RemoveKey(number int) error {
	return db.changeKeys(opRemoveKey, func(_ seal.Key, slots []seal.Slot) ([]seal.Slot, error) {
		return Slots(slots).Remove(number)
	})
}

// changeKeys replaces the list of keys between two commits.
func (db *DB) changeKeys(op string, change func(seal.Key, []seal.Slot) ([]seal.Slot, error)) error {
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	if !db.Encrypted() {
		return withOp(op, &Error{
			Status: StatusInvalidArgument, Code: CodeNotEncrypted,
			Message: "the database is not encrypted; clone it to an encrypted one",
		})
	}
	return db.run(context.Background(), op, func(context.Context) error { return db.engine.Container.SetSlots(change) })
}

// Slots unlock an encryption key; there is one slot for each user key (see [DB.Keys]).
// They are for use within this module.
type Slots []seal.Slot

// Keys describes the slots, given the key that they unlock.
func (s Slots) Keys(key seal.Key) []Key {
	keys := make([]Key, len(s))
	for i := range s {
		keys[i] = describeKey(&s[i], key)
	}
	return keys
}

func describeKey(s *seal.Slot, key seal.Key) Key {
	return Key{Number: int(s.Number), Kind: s.Kind.String(), Label: s.Label(key)}
}

// Add returns the slots with a new one appended, which gets the first free number. It
// returns StatusConflict if there are already ten.
func (s Slots) Add(newSlot func() (seal.Slot, error)) (Slots, error) {
	if len(s) >= seal.MaxSlots {
		return nil, withOp(opAddKey, conflict("", "there are %d keys, and no more can be; remove one first", len(s)))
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

// Remove returns the slots without the one that has the given number. It returns
// StatusNotFound if there is no such slot, and StatusConflict if it is the only one
// left.
func (s Slots) Remove(number int) (Slots, error) {
	var left Slots
	for _, slot := range s {
		if int(slot.Number) != number {
			left = append(left, slot)
		}
	}
	switch len(left) {
	case len(s):
		return nil, withOp(opRemoveKey, notFound("there is no key %d", number))
	case 0:
		return nil, withOp(opRemoveKey, conflict("", "key %d is the last one; without it nobody could open the database", number))
	}
	return left, nil
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// keyPath returns the path of one of a database's key slots. Two databases created at
// the same time have different key names, so they don't collide.
func keyPath(of bucketformat.KeyName, number byte) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%s/%03d", bucket.KeyPrefix, of, number))
}

// removedKeyPrefix returns where the fingerprints of a database's removed slots are, as the
// names of empty objects. They keep a file that still has such a slot from pushing it again.
func removedKeyPrefix(of bucketformat.KeyName) string {
	return bucket.KeyPrefix + of.String() + "-removed/"
}

// keyring is what a bucket has under keys/.
type keyring struct {
	// copies has the fingerprints of slots that lie under a wrong name.
	copies   map[objectstore.Path]string
	slots    stardust.Slots
	removed  map[string]bool // by fingerprint
	spares   map[string]bool // the fingerprints of the slots that have one
	problems []error         // of objects that are no slots
}

// readKeys reads the database's key slots. One that is damaged does not lock out the others.
func (s *EncryptedStore) readKeys(ctx context.Context) (stardust.Slots, error) {
	ring, err := s.listKeys(ctx)
	if err != nil {
		return nil, err
	}
	if len(ring.slots) == 0 {
		return nil, s.noKeys(ring)
	}
	return ring.slots, nil
}

// noKeys returns the damage of a bucket without a slot.
func (s *EncryptedStore) noKeys(ring *keyring) error {
	if len(ring.problems) > 0 {
		return ring.problems[0]
	}
	return damage.Errorf("%s is encrypted, and has no object under %q that opens it: somebody deleted them; a push from a replica puts them back",
		s.store, bucket.KeyPrefix+s.genesis.Key.String()+"/")
}

// listKeys takes one request, and one for each slot.
func (s *EncryptedStore) listKeys(ctx context.Context) (*keyring, error) {
	ring := &keyring{removed: make(map[string]bool), spares: make(map[string]bool), copies: make(map[objectstore.Path]string)}
	prefix := bucket.KeyPrefix + s.genesis.Key.String()
	for meta, err := range s.store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		if fingerprint, ok := strings.CutPrefix(string(meta.Path), removedKeyPrefix(s.genesis.Key)); ok {
			ring.removed[fingerprint] = true
		}
		if fingerprint, ok := strings.CutPrefix(string(meta.Path), spareKeyPrefix(s.genesis.Key)); ok {
			ring.spares[fingerprint] = true
		}
		if !strings.HasPrefix(string(meta.Path), prefix+"/") {
			continue
		}
		data, _, err := objectstore.ReadAll(ctx, s.store, meta.Path)
		if errors.Is(err, objectstore.ErrNotFound) {
			continue // it has just been removed
		}
		if err != nil {
			return nil, err
		}
		switch slot, err := bucketformat.DecodeKey(data); {
		case err != nil:
			ring.problems = append(ring.problems, batchlog.DecodeError(s.store, meta.Path, err))
		case meta.Path != keyPath(s.genesis.Key, slot.Number):
			ring.problems = append(ring.problems, damage.Errorf("%q in %s is a copy of key %d, which would outlast the key's removal; check --repair mends that", meta.Path, s.store, slot.Number))
			ring.copies[meta.Path] = slot.Fingerprint()
		default:
			ring.slots = append(ring.slots, slot)
		}
	}
	return ring, nil
}

// writeKeys writes the key slots of a database that is about to be created.
func (s *EncryptedStore) writeKeys(ctx context.Context) error {
	for _, slot := range s.slots {
		if err := s.writeKey(ctx, &slot); err != nil {
			return err
		}
	}
	return nil
}

// writeKey writes one more key slot. If its number is taken, it gets the next one.
func (s *EncryptedStore) writeKey(ctx context.Context, slot *seal.Slot) error {
	for {
		path, data := keyPath(s.genesis.Key, slot.Number), bucketformat.EncodeKey(slot)
		_, err := s.store.Put(ctx, path, objectstore.Bytes(data), &objectstore.PutOptions{Mode: objectstore.Create})
		if err == nil {
			return nil
		}
		// It may have been written all the same.
		there, _, other := objectstore.ReadAll(ctx, s.store, path)
		switch {
		case other != nil:
			return err
		case slices.Equal(there, data):
			return nil
		}
		if slot.Number++; slot.Number == 0 {
			return damage.Errorf("%s has no number left for a key under %q", s.store, bucket.KeyPrefix)
		}
	}
}

// Keys returns the keys that open the database, like [stardust.DB.Keys].
func (s *EncryptedStore) Keys(ctx context.Context) ([]stardust.Key, error) {
	slots, err := s.readKeys(ctx)
	if err != nil {
		return nil, err
	}
	return slots.Keys(s.key), nil
}

// AddPassphrase adds a passphrase that opens the database in the bucket, but not any
// local file. See [stardust.DB.AddPassphrase].
func (s *EncryptedStore) AddPassphrase(ctx context.Context, passphrase, label string) (stardust.Key, error) {
	return s.add(ctx, func() (seal.Slot, error) { return seal.NewPassphraseSlot(s.key, passphrase, label, seal.DefaultCost()) })
}

// AddRecipient adds an age recipient, "age1…", whose identity opens the database.
func (s *EncryptedStore) AddRecipient(ctx context.Context, recipient string) (stardust.Key, error) {
	return s.add(ctx, func() (seal.Slot, error) { return seal.NewAgeSlot(s.key, recipient) })
}

func (s *EncryptedStore) add(ctx context.Context, newSlot func() (seal.Slot, error)) (stardust.Key, error) {
	slots, err := s.readKeys(ctx)
	if err != nil {
		return stardust.Key{}, err
	}
	slots, err = slots.Add(func() (seal.Slot, error) {
		slot, err := newSlot()
		if err != nil {
			err = &stardust.Error{Status: stardust.StatusInvalidArgument, Err: err}
		}
		return slot, err
	})
	if err != nil {
		return stardust.Key{}, err
	}
	added := slots[len(slots)-1:]
	err = s.writeKey(ctx, &added[0]) // which may give it another number
	if err == nil {
		err = s.writeSpareKey(ctx, &added[0])
	}
	return added.Keys(s.key)[0], err
}

// RemoveKey removes the key with the given number, which requires permission to delete
// under keys/. Whoever had it may have kept the database's own key, which all other
// keys unlock: only a new database, pushed to another place, locks them out.
//
// It returns StatusNotFound if there is no such key, and StatusConflict if it is the
// only one left, also because somebody removed the others at the same time.
func (s *EncryptedStore) RemoveKey(ctx context.Context, number int) error {
	slots, err := s.readKeys(ctx)
	if err != nil {
		return err
	}
	if _, err := slots.Remove(number); err != nil {
		return err
	}
	slot := slots[slices.IndexFunc(slots, func(s seal.Slot) bool { return int(s.Number) == number })]
	return s.removeSlot(ctx, &slot, false)
}

// removeSlot records a slot's removal, unless that is recorded, and deletes it.
func (s *EncryptedStore) removeSlot(ctx context.Context, slot *seal.Slot, recorded bool) error {
	number := slot.Number
	if !recorded {
		path := objectstore.Path(removedKeyPrefix(s.genesis.Key) + slot.Fingerprint())
		_, err := s.store.Put(ctx, path, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create})
		if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) {
			return err
		}
	}
	err := s.store.Delete(ctx, keyPath(s.genesis.Key, number))
	// No store deletes one object on condition that another exists. If somebody removed the
	// others meanwhile, the key goes back, even when the caller has given up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	_, others := s.readKeys(ctx)
	if others == nil {
		return cmp.Or(err, s.deleteSpareKey(ctx, slot.Fingerprint()))
	}
	if err := s.writeKey(ctx, slot); err != nil {
		return fmt.Errorf("key %d may have been removed, and no other was found (%w): %w", number, others, err)
	}
	return &stardust.Error{Status: stardust.StatusConflict, Op: "remove key", Message: fmt.Sprintf("key %d was put back, since no other was found after its removal", number)}
}

package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// Without a key slot nothing of an encrypted database can be read, so each slot has a spare, named by
// its fingerprint. A slot counts as lost if only its spare is there and no removal is recorded.

func spareKeyPrefix(of bucketformat.KeyName) string {
	return bucket.KeyPrefix + of.String() + "-spare/"
}

func (s *EncryptedStore) spareKeyPath(fingerprint string) objectstore.Path {
	return objectstore.Path(spareKeyPrefix(s.genesis.Key) + fingerprint)
}

func (s *EncryptedStore) writeSpareKey(ctx context.Context, slot *seal.Slot) error {
	err := bucket.Create(ctx, s.store, s.spareKeyPath(slot.Fingerprint()), objectstore.Bytes(bucketformat.EncodeKey(slot)))
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil
	}
	return err
}

func (s *EncryptedStore) deleteSpareKey(ctx context.Context, fingerprint string) error {
	if err := s.store.Delete(ctx, s.spareKeyPath(fingerprint)); !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return nil
}

// readSpareKey returns the slot with a fingerprint, or damage.
func (s *EncryptedStore) readSpareKey(ctx context.Context, fingerprint string) (seal.Slot, error) {
	path := s.spareKeyPath(fingerprint)
	data, _, err := objectstore.ReadAll(ctx, s.store, path)
	if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		return seal.Slot{}, err
	}
	slot, err := bucketformat.DecodeKey(data)
	if err != nil || slot.Fingerprint() != fingerprint {
		return slot, damage.Errorf("%q in %s is not the key of its name; check --repair mends that", path, s.store)
	}
	return slot, nil
}

// has reports whether the ring has the slot with a fingerprint.
func (r *keyring) has(fingerprint string) bool {
	return slices.ContainsFunc(r.slots, func(slot seal.Slot) bool { return slot.Fingerprint() == fingerprint })
}

// lostKeys returns the slots of which only a sound spare is left.
func (s *EncryptedStore) lostKeys(ctx context.Context, ring *keyring) (lost []seal.Slot, err error) {
	for _, fingerprint := range slices.Sorted(maps.Keys(ring.spares)) {
		if ring.removed[fingerprint] || ring.has(fingerprint) {
			continue
		}
		slot, err := s.readSpareKey(ctx, fingerprint)
		if err == nil {
			lost = append(lost, slot)
		} else if !errors.Is(err, ErrDamaged) {
			return nil, err
		}
	}
	return lost, nil
}

// readSlots reads the slots that may unlock the database, the lost ones too.
func (s *EncryptedStore) readSlots(ctx context.Context) error {
	ring, err := s.listKeys(ctx)
	if err != nil {
		return err
	}
	if s.slots, err = s.lostKeys(ctx, ring); err != nil {
		return err
	}
	s.spareKeys = len(s.slots) == 0
	// A changed slot has the number of its spare, and a clone takes both.
	for _, slot := range ring.slots {
		s.spareKeys = s.spareKeys && ring.spares[slot.Fingerprint()]
		for slices.ContainsFunc(s.slots, func(other seal.Slot) bool { return other.Number == slot.Number }) {
			slot.Number = slot.Number%math.MaxUint8 + 1
		}
		s.slots = append(s.slots, slot)
	}
	if len(s.slots) == 0 {
		return s.noKeys(ring)
	}
	return nil
}

// checkKeys returns what is wrong with the objects under keys/.
func (s *EncryptedStore) checkKeys(ctx context.Context) (problems []error, err error) {
	ring, err := s.listKeys(ctx)
	if err != nil {
		return nil, err
	}
	problems = ring.problems
	for _, fingerprint := range slices.Sorted(maps.Keys(ring.spares)) {
		if ring.removed[fingerprint] {
			continue
		}
		switch slot, err := s.readSpareKey(ctx, fingerprint); {
		case errors.Is(err, ErrDamaged):
			problems = append(problems, err)
		case err != nil:
			return nil, err
		case !ring.has(fingerprint):
			problems = append(problems, damage.Errorf("key %d of %s is missing or changed, and only its spare is left; a push or gc puts it back", slot.Number, s.store))
		}
	}
	if len(ring.slots) == 0 && len(problems) == 0 {
		problems = append(problems, s.noKeys(ring))
	}
	return problems, nil
}

// restoreKeys puts the lost slots back, and adds them to the ring.
func (s *EncryptedStore) restoreKeys(ctx context.Context, ring *keyring, tell func(error)) error {
	lost, err := s.lostKeys(ctx, ring)
	for _, slot := range lost {
		if err := s.writeKey(ctx, &slot); err != nil {
			return err
		}
		ring.slots = append(ring.slots, slot)
		tell(fmt.Errorf("a key of %s was missing or changed; its spare is now key %d", s.store, slot.Number))
	}
	return err
}

// matchSpareKeys gives each slot of a ring its spare, and deletes the spares of removed slots. An
// earlier release neither writes nor deletes them. A failure is only told.
func (s *EncryptedStore) matchSpareKeys(ctx context.Context, ring *keyring, tell func(error)) {
	var errs []error
	for _, slot := range ring.slots {
		if fingerprint := slot.Fingerprint(); !ring.spares[fingerprint] && !ring.removed[fingerprint] {
			errs = append(errs, s.writeSpareKey(ctx, &slot))
		}
	}
	for fingerprint := range ring.spares {
		if ring.removed[fingerprint] && !ring.has(fingerprint) {
			errs = append(errs, s.deleteSpareKey(ctx, fingerprint))
		}
	}
	if err := errors.Join(errs...); err != nil {
		tell(fmt.Errorf("the spares of the keys are not up to date: %w", err))
	}
}

// ensureSpareKeys makes each key of the bucket lie there twice. A failure is only told.
func (s *EncryptedStore) ensureSpareKeys(ctx context.Context, tell func(error)) {
	if s.spareKeys {
		return
	}
	ring, err := s.listKeys(ctx)
	if err == nil {
		err = s.restoreKeys(ctx, ring, tell)
	}
	if err != nil {
		tell(fmt.Errorf("look at the bucket's keys: %w", err))
		return
	}
	s.matchSpareKeys(ctx, ring, tell)
}

// mendKeys puts the objects under keys/ in order, as far as no key is lost by it. db may be nil.
func mendKeys(ctx context.Context, db *stardust.DB, store objectstore.Store) error {
	if db != nil {
		if err := syncKeys(ctx, db, store, nil); err != nil {
			return err
		}
	}
	s, encrypted := store.(*EncryptedStore)
	if !encrypted {
		return nil
	}
	ring, err := s.listKeys(ctx)
	if err != nil {
		return err
	}
	errs := []error{s.restoreKeys(ctx, ring, func(error) {})}
	for path, fingerprint := range ring.copies {
		if ring.has(fingerprint) || ring.removed[fingerprint] {
			errs = append(errs, s.store.Delete(ctx, path))
		}
	}
	for _, slot := range ring.slots {
		_, err := s.readSpareKey(ctx, slot.Fingerprint())
		if errors.Is(err, ErrDamaged) && !ring.removed[slot.Fingerprint()] {
			errs = append(errs, s.deleteSpareKey(ctx, slot.Fingerprint()), s.writeSpareKey(ctx, &slot))
		}
	}
	return errors.Join(errs...)
}

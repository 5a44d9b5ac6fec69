package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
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

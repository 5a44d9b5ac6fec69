package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Sealing is what a file is encrypted with: its key, and the slots from which
// the key can be recovered.
type Sealing struct {
	Key   seal.Key
	Slots []seal.Slot
}

// Files returns the cipher for content that waits beside the database. It is nil if s is.
func (s *Sealing) Files() *seal.Cipher {
	if s == nil {
		return nil
	}
	return s.Key.Files()
}

// check reports whether a file can be made with it.
func (s *Sealing) check() error {
	if n := len(s.Slots); n == 0 || n > seal.MaxSlots {
		return fmt.Errorf("an encrypted file has 1 to %d keys, not %d", seal.MaxSlots, n)
	}
	return nil
}

// errWrongSum is wrapped by the error of a superblock that was modified without the
// key.
var errWrongSum = errors.New("it failed authentication")

// The kinds of things that have a keyed sum.
const (
	sumSuper = 's'
	sumNote  = 'n'
	sumMark  = 'm'
)

// unlock finds the key of an encrypted file whose superblock was read. A plain file
// needs none.
func (c *Container) unlock(with *seal.Credentials, watch seal.Watch) error {
	if !c.super.encrypted() || c.keys != nil {
		return nil
	}
	key, err := with.Open(c.super.slots)
	if err != nil {
		return err
	}
	c.setKey(key, watch)
	return nil
}

func (c *Container) setKey(key seal.Key, watch seal.Watch) {
	c.key, c.keys = key, key.Of(c.super.identity, watch)
}

// Sealing returns the key and the slots of an encrypted file, for a copy of it, and
// nil for a plain one.
func (c *Container) Sealing() *Sealing {
	if c.keys != nil {
		_ = c.reloadPages() // a writer may have changed the slots; on failure those last read will do
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil {
		return nil
	}
	return &Sealing{Key: c.key, Slots: c.super.slots}
}

// Keys returns what the file is encrypted with, nil for a plain one.
func (c *Container) Keys() *seal.Keys { return c.keys }

// SetSlots replaces the slots of an encrypted file with the result of change. Once it
// returns, none of the old ones is left in the file, provided that EraseStrayTrailers came
// before; only perhaps in blocks that the disk itself keeps. After a crash either all old
// ones are there or all new ones.
func (c *Container) SetSlots(change func(key seal.Key, slots []seal.Slot) ([]seal.Slot, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return err
	}
	if c.keys == nil {
		return errors.New("the file is not encrypted")
	}
	slots, err := change(c.key, c.super.slots)
	if err != nil {
		return err
	}
	if err := (&Sealing{Slots: slots}).check(); err != nil {
		return err
	}
	next := c.super
	next.slots = slots
	if err := c.replaceSuper(next); err != nil {
		return err
	}
	return c.refreshTrailer()
}

// refreshTrailer brings the trailer's copy of the superblock up to date, in
// place. It only matters when the head is lost, so it may be torn. c.mu is
// held.
func (c *Container) refreshTrailer() error {
	if err := c.disk.write(c.super.trailer, c.encodeSuper(&c.super)); err != nil {
		return err
	}
	return c.disk.sync(SyncSuperblock)
}

// finishSlots finishes a change of the slots that a crash interrupted: a slot that was
// removed must not be left in a copy. c.mu is held.
func (c *Container) finishSlots() error {
	if c.keys == nil {
		return nil
	}
	same := true
	p := make([]byte, PageSize)
	for _, at := range []int64{0, PageSize, c.super.trailer} {
		if n, err := c.disk.readAt(p, at); n < PageSize && !isEOF(err) {
			return err
		}
		s, err := decodeSlot(p)
		same = same && err == nil && string(encodeSlots(s.slots)) == string(encodeSlots(c.super.slots))
	}
	if same {
		return nil
	}
	if err := c.writeSuper(c.super.extents, c.super.tail); err != nil {
		return err
	}
	return c.refreshTrailer()
}

// encodeSuper returns the bytes of a slot, with its keyed sum in an encrypted file.
func (c *Container) encodeSuper(s *superblock) []byte { return signSuper(s.encode(), c.keys) }

func signSuper(p []byte, keys *seal.Keys) []byte {
	if keys != nil {
		copy(p[sbSum:], keys.Sum(sumSuper, p[:sbSum]))
		binary.LittleEndian.PutUint32(p[sbChecksum:], crc32.Checksum(p[:sbChecksum], castagnoli()))
	}
	return p
}

// checkSuper compares the keyed sum of a slot.
func checkSuper(p []byte, keys *seal.Keys) error {
	if keys != nil && !seal.Same(keys.Sum(sumSuper, p[:sbSum]), p[sbSum:sbSum+seal.SumSize]) {
		return fmt.Errorf("%w: %w", ErrDamaged, errWrongSum)
	}
	return nil
}

// encodeNote returns the bytes of a note, with its keyed sum in an encrypted file.
func (c *Container) encodeNote(n *note) []byte { return signNote(n.encode(), c.keys) }

func signNote(p []byte, keys *seal.Keys) []byte {
	if keys != nil {
		copy(p[noteSum:], keys.Sum(sumNote, p[notePID:noteSum]))
		binary.LittleEndian.PutUint32(p[noteChecksum:], crc32.Checksum(p[notePID:], castagnoli()))
	}
	return p
}

// checkNote reports whether a note of an encrypted file is one that somebody with the
// key wrote.
func checkNote(p []byte, keys *seal.Keys) bool {
	return keys == nil || seal.Same(keys.Sum(sumNote, p[notePID:noteSum]), p[noteSum:noteSum+seal.SumSize])
}

// markSum returns the value a mark stores for the checksum of a frame. The checksum is
// computed from what the log holds, so an encrypted file has a keyed hash of it.
func markSum(sum [8]byte, keys *seal.Keys) [8]byte {
	if keys == nil {
		return sum
	}
	return [8]byte(keys.Sum(sumMark, sum[:]))
}

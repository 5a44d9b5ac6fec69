package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Sealing holds an encrypted file's key, and the key slots from which users can recover that key.
type Sealing struct {
	Key   seal.Key
	Slots []seal.Slot
}

// TempFileCipher returns the cipher for temporary files next to the database, such as unfinished uploads. It returns
// nil if s is nil.
func (s *Sealing) TempFileCipher() *seal.Cipher {
	if s == nil {
		return nil
	}
	return s.Key.Files()
}

// check returns an error unless s has a valid number of key slots.
func (s *Sealing) check() error {
	if n := len(s.Slots); n == 0 || n > seal.MaxSlots {
		return fmt.Errorf("an encrypted file has 1 to %d keys, not %d", seal.MaxSlots, n)
	}
	return nil
}

// errAuthFailed is wrapped by the error for a superblock that was modified without the key.
var errAuthFailed = errors.New("it failed authentication")

// The kind arguments of seal.Keys.Sum, which keep the keyed hashes of different structures apart.
const (
	sumKindSuperblock  = 's'
	sumKindControl     = 'n'
	sumKindWALPosition = 'm'
)

// unlockKey uses the credentials to recover an encrypted file's key from the key slots in c.superblock. It does nothing
// for an unencrypted file.
func (c *Container) unlockKey(with *seal.Credentials, watch seal.Watch) error {
	if !c.superblock.encrypted() || c.keys != nil {
		return nil
	}
	key, err := with.Open(c.superblock.keySlots)
	if err != nil {
		return err
	}
	c.setKey(key, watch)
	return nil
}

func (c *Container) setKey(key seal.Key, watch seal.Watch) {
	c.key, c.keys = key, key.Of(c.superblock.identity, watch)
}

// Sealing returns an encrypted file's key and key slots, for creating a copy with the same keys. It returns nil for
// an unencrypted file.
func (c *Container) Sealing() *Sealing {
	if c.keys != nil {
		_ = c.reloadPages() // a writer may have changed the key slots; on failure, use the slots read last
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil {
		return nil
	}
	return &Sealing{Key: c.key, Slots: c.superblock.keySlots}
}

// Keys returns the ciphers derived from the file's key, or nil for an unencrypted file.
func (c *Container) Keys() *seal.Keys { return c.keys }

// UpdateKeySlots replaces the key slots of an encrypted file with the result of change. If EraseStrayTrailers was
// called first, no old key slot is left in the file when UpdateKeySlots returns, although the disk itself may retain
// old blocks. After a crash the file has either all of the old slots or all of the new ones.
func (c *Container) UpdateKeySlots(change func(key seal.Key, slots []seal.Slot) ([]seal.Slot, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.checkMayChange(); err != nil {
		return err
	}
	if c.keys == nil {
		return errors.New("the file is not encrypted")
	}
	slots, err := change(c.key, c.superblock.keySlots)
	if err != nil {
		return err
	}
	if err := (&Sealing{Slots: slots}).check(); err != nil {
		return err
	}
	next := c.superblock
	next.keySlots = slots
	if err := c.replaceSuperblock(next); err != nil {
		return err
	}
	return c.refreshTrailer()
}

// refreshTrailer overwrites the trailer's copy of the superblock with the current superblock. A torn write is
// acceptable, since that copy is used only when the head of the file is lost. c.mu must be held.
func (c *Container) refreshTrailer() error {
	if err := c.disk.write(c.superblock.trailerOffset, c.encodeSuperblock(&c.superblock)); err != nil {
		return err
	}
	return c.disk.sync(SyncSuperblock)
}

// finishKeySlotChange completes a change of the key slots that a crash interrupted, so that no copy of the
// superblock keeps a removed key slot. c.mu must be held.
func (c *Container) finishKeySlotChange() error {
	if c.keys == nil {
		return nil
	}
	same := true
	p := make([]byte, PageSize)
	for _, at := range []int64{0, PageSize, c.superblock.trailerOffset} {
		if n, err := c.disk.readAt(p, at); n < PageSize && !isEOF(err) {
			return err
		}
		s, err := decodeSuperblock(p)
		same = same && err == nil && string(encodeKeySlots(s.keySlots)) == string(encodeKeySlots(c.superblock.keySlots))
	}
	if same {
		return nil
	}
	if err := c.writeSuperblock(c.superblock.extents, c.superblock.tail); err != nil {
		return err
	}
	return c.refreshTrailer()
}

// encodeSuperblock returns the encoded superblock, including the keyed hash if the file is encrypted.
func (c *Container) encodeSuperblock(s *superblock) []byte { return signSuperblock(s.encode(), c.keys) }

func signSuperblock(p []byte, keys *seal.Keys) []byte {
	if keys != nil {
		copy(p[sbKeyedSum:], keys.Sum(sumKindSuperblock, p[:sbKeyedSum]))
		binary.LittleEndian.PutUint32(p[sbChecksum:], crc32.Checksum(p[:sbChecksum], castagnoli()))
	}
	return p
}

// authenticateSuperblock verifies the keyed hash of an encoded superblock. It does nothing if keys is nil.
func authenticateSuperblock(p []byte, keys *seal.Keys) error {
	if keys != nil && !seal.Same(keys.Sum(sumKindSuperblock, p[:sbKeyedSum]), p[sbKeyedSum:sbKeyedSum+seal.SumSize]) {
		return fmt.Errorf("%w: %w", ErrDamaged, errAuthFailed)
	}
	return nil
}

// encodeControlRecord returns the encoded control record, including the keyed hash if the file is encrypted.
func (c *Container) encodeControlRecord(n *controlRecord) []byte {
	return signControlRecord(n.encode(), c.keys)
}

func signControlRecord(p []byte, keys *seal.Keys) []byte {
	if keys != nil {
		copy(p[controlKeyedSumOff:], keys.Sum(sumKindControl, p[controlPIDOff:controlKeyedSumOff]))
		binary.LittleEndian.PutUint32(p[controlChecksumOff:], crc32.Checksum(p[controlPIDOff:], castagnoli()))
	}
	return p
}

// isAuthenticControlRecord reports whether an encoded control record has a valid keyed hash. It is always true if
// keys is nil.
func isAuthenticControlRecord(p []byte, keys *seal.Keys) bool {
	return keys == nil || seal.Same(keys.Sum(sumKindControl, p[controlPIDOff:controlKeyedSumOff]), p[controlKeyedSumOff:controlKeyedSumOff+seal.SumSize])
}

// storedFrameChecksum returns the value that a walPosition stores for a frame's checksum. The checksum is derived
// from the WAL's plaintext, so an encrypted file stores a keyed hash of it instead.
func storedFrameChecksum(sum [8]byte, keys *seal.Keys) [8]byte {
	if keys == nil {
		return sum
	}
	return [8]byte(keys.Sum(sumKindWALPosition, sum[:]))
}

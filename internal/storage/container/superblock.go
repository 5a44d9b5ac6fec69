package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The layout of a file. Everything is little endian.
const (
	// FormatVersion is the newest version.
	FormatVersion = encryptedVersion

	// The versions of new files. Their records are dense: they have no padding, and those of
	// small chunks have short headers.
	plainVersion     = 4
	encryptedVersion = 5

	// Earlier files keep these versions, or are raised to paddedVersion by their next commit.
	paddedVersion          = 2
	paddedEncryptedVersion = 3
	oldestVersion          = 1

	// PageSize is the size of SQLite's pages, of a superblock's slot and of the
	// holder's note, in bytes. Extents are aligned to it.
	PageSize = 4096

	// RecordUnit is what the heap's records are aligned to unless they are dense, in bytes.
	RecordUnit = 64

	// ReservedBytes is what SQLite leaves to us at the end of each page, in an
	// encrypted file EncryptedReserved. It must not be 8: the driver would take
	// these bytes for its own checksum.
	ReservedBytes     = 4
	EncryptedReserved = seal.Overhead

	slots     = 2
	holderOff = slots * PageSize
	headSize  = holderOff + PageSize // the first byte of extents and records

	// The trailer follows the last extent: a copy of the superblock, and the second
	// note at the beginning of a page of its own.
	trailerSize = 2 * PageSize

	// An extent is at least minExtent bytes, or one eighth of SQLite's current
	// capacity. At that growth rate the list of extents never outgrows its slot.
	minExtent  = 256 << 10
	growthPart = 8
	// The longer list of a plain file has room for smaller steps at first, which leave
	// fewer pages unused.
	earlyPart, earlyCapacity = 32, 128 << 20
)

// magic begins both slots. Like PNG's signature it contains bytes that any
// conversion of line ends or to 7 bits would change.
const magic = "\x89Stardust DB\r\n\x1a\n"

func align(n, unit int64) int64 {
	return (n + unit - 1) / unit * unit
}

// superblock describes a file. One slot holds all of it.
type superblock struct {
	version    uint32
	generation uint64   // grows with every change
	identity   [16]byte // random, of this file only
	tail       int64    // the file is at least this long
	extents    extents
	trailer    int64       // offset of the trailer; 0 in version 1, which has none
	slots      []seal.Slot // of an encrypted file
}

// encrypted reports whether the file is encrypted.
func (s *superblock) encrypted() bool {
	return s.version == encryptedVersion || s.version == paddedEncryptedVersion
}

// dense reports whether the file's records are dense.
func (s *superblock) dense() bool { return s.version >= plainVersion }

// reservedBytes returns how many bytes of each page SQLite leaves to us.
func (s *superblock) reservedBytes() int {
	if s.encrypted() {
		return EncryptedReserved
	}
	return ReservedBytes
}

// maxExtents returns how many extents the superblock has room for.
func (s *superblock) maxExtents() int {
	if s.encrypted() {
		return (sbSlots - sbList) / extentSize
	}
	return maxExtents
}

// growth returns how large an extent to add so that need bytes fit.
func (s *superblock) growth(need int64) int64 {
	have, part := s.extents.capacity(), int64(growthPart)
	if have < earlyCapacity && !s.encrypted() {
		part = earlyPart
	}
	return align(max(minExtent, have/part, need-have), PageSize)
}

// recordUnit returns what records are aligned to.
func (s *superblock) recordUnit() int64 {
	if s.dense() {
		return 1
	}
	return RecordUnit
}

// noteOffset returns the offset of the second note, or 0.
func (s *superblock) noteOffset() int64 {
	if s.trailer == 0 {
		return 0
	}
	return s.trailer + PageSize
}

// fixedEnd returns the end of the ranges that are neither records nor free space.
func (s *superblock) fixedEnd() int64 {
	end := int64(headSize)
	for _, e := range s.reserved() {
		end = max(end, e.End())
	}
	return end
}

// reserved returns the ranges that are not for records, in no order.
func (s *superblock) reserved() []Extent {
	ranges := append([]Extent{{0, headSize}}, s.extents...)
	if s.trailer > 0 {
		ranges = append(ranges, Extent{s.trailer, trailerSize})
	}
	return ranges
}

// A slot's fields. Magic, version and checksum stay where they are in every later
// format, so that a newer file can be distinguished from a damaged one.
const (
	sbVersion    = 16
	sbPageSize   = 20
	sbGeneration = 24
	sbIdentity   = 32
	sbTail       = 48
	sbReserved   = 56
	sbExtents    = 60
	sbList       = 64
	sbTrailer    = PageSize - 12
	sbChecksum   = PageSize - 4

	// An encrypted file has fewer extents, and after them its key slots and a
	// keyed sum of everything before.
	sbSlots = sbSum - seal.MaxSlots*seal.SlotSize
	sbSum   = sbTrailer - 4 - seal.SumSize

	extentSize = 16
	maxExtents = (sbTrailer - sbList) / extentSize
)

// IdentityEnd is how many of a file's first bytes [IdentityOf] needs.
const IdentityEnd = sbTail

// IdentityOf returns the identity of the database that begins with head, or nil if no
// database begins that way.
func IdentityOf(head []byte) []byte {
	if len(head) < IdentityEnd || string(head[:len(magic)]) != magic {
		return nil
	}
	return head[sbIdentity:IdentityEnd]
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// encode returns the bytes of a slot.
func (s *superblock) encode() []byte {
	p := make([]byte, PageSize)
	copy(p, magic)
	binary.LittleEndian.PutUint32(p[sbVersion:], s.version)
	binary.LittleEndian.PutUint32(p[sbPageSize:], PageSize)
	binary.LittleEndian.PutUint64(p[sbGeneration:], s.generation)
	copy(p[sbIdentity:], s.identity[:])
	binary.LittleEndian.PutUint64(p[sbTail:], uint64(s.tail))
	binary.LittleEndian.PutUint32(p[sbReserved:], uint32(s.reservedBytes()))
	binary.LittleEndian.PutUint32(p[sbExtents:], uint32(len(s.extents)))
	for i, e := range s.extents {
		binary.LittleEndian.PutUint64(p[sbList+i*extentSize:], uint64(e.Offset))
		binary.LittleEndian.PutUint64(p[sbList+i*extentSize+8:], uint64(e.Size))
	}
	copy(p[sbSlots:], encodeSlots(s.slots))
	binary.LittleEndian.PutUint64(p[sbTrailer:], uint64(s.trailer))
	binary.LittleEndian.PutUint32(p[sbChecksum:], crc32.Checksum(p[:sbChecksum], castagnoli()))
	return p
}

func encodeSlots(slots []seal.Slot) (p []byte) {
	for i := range slots {
		p = append(p, slots[i].Encode()...)
	}
	return p
}

// decodeSlots reads the key slots of an encrypted file.
func (s *superblock) decodeSlots(p []byte) error {
	for ; len(p) > 0; p = p[seal.SlotSize:] {
		slot, used, err := seal.DecodeSlot(p[:seal.SlotSize])
		if err != nil {
			return err
		}
		if used {
			s.slots = append(s.slots, slot)
		}
	}
	if len(s.slots) == 0 {
		return errors.New("it has no key slots")
	}
	return nil
}

// decodeSlot reads one slot. The error is ErrNotDatabase when the slot does not begin
// with the magic, ErrNewer when it is intact but of a later version, and ErrDamaged
// otherwise.
func decodeSlot(p []byte) (*superblock, error) {
	if len(p) < len(magic) || string(p[:len(magic)]) != magic {
		return nil, ErrNotDatabase
	}
	if len(p) != PageSize {
		return nil, fmt.Errorf("%w: a slot of %d bytes", ErrDamaged, len(p))
	}
	if crc32.Checksum(p[:sbChecksum], castagnoli()) != binary.LittleEndian.Uint32(p[sbChecksum:]) {
		return nil, fmt.Errorf("%w: checksum does not match", ErrDamaged)
	}
	v := binary.LittleEndian.Uint32(p[sbVersion:])
	switch {
	case v < oldestVersion:
		return nil, fmt.Errorf("%w: format version %d does not exist", ErrDamaged, v)
	case v > FormatVersion:
		return nil, fmt.Errorf("%w: version %d, this software knows %d; use a newer one", ErrNewer, v, FormatVersion)
	}
	if n := binary.LittleEndian.Uint32(p[sbPageSize:]); n != PageSize {
		return nil, fmt.Errorf("%w: pages of %d bytes", ErrDamaged, n)
	}
	s := &superblock{
		version:    v,
		generation: binary.LittleEndian.Uint64(p[sbGeneration:]),
		identity:   [16]byte(p[sbIdentity:]),
		tail:       int64(binary.LittleEndian.Uint64(p[sbTail:])),
	}
	if n := binary.LittleEndian.Uint32(p[sbReserved:]); n != uint32(s.reservedBytes()) {
		return nil, fmt.Errorf("%w: %d reserved bytes a page", ErrDamaged, n)
	}
	if s.encrypted() {
		if err := s.decodeSlots(p[sbSlots:sbSum]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	if v > 1 {
		s.trailer = int64(binary.LittleEndian.Uint64(p[sbTrailer:]))
	}
	n := binary.LittleEndian.Uint32(p[sbExtents:])
	if n == 0 || int64(n) > int64(s.maxExtents()) {
		return nil, fmt.Errorf("%w: %d extents", ErrDamaged, n)
	}
	for i := range int(n) {
		s.extents = append(s.extents, Extent{
			Offset: int64(binary.LittleEndian.Uint64(p[sbList+i*extentSize:])),
			Size:   int64(binary.LittleEndian.Uint64(p[sbList+i*extentSize+8:])),
		})
	}
	if err := s.extents.check(s.tail); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := s.checkTrailer(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return s, nil
}

// checkTrailer validates the trailer's offset.
func (s *superblock) checkTrailer() error {
	switch {
	case s.trailer == 0:
		return nil
	case s.trailer%PageSize != 0 || s.trailer > s.tail-trailerSize:
		return fmt.Errorf("invalid trailer offset %d", s.trailer)
	}
	for _, e := range s.extents {
		if s.trailer < e.End() {
			return fmt.Errorf("the trailer at %d lies before the end of an extent", s.trailer)
		}
	}
	return nil
}

// slotReader reads the slots of a file, which may be truncated.
type slotReader func(p []byte, off int64) (n int, err error)

// readSuperblock returns the newest intact superblock and the slot that holds it.
// damaged says that the other slot is not an intact copy of some generation. With keys,
// which an encrypted file has once it is unlocked, a slot is intact only if its writer
// had them.
func readSuperblock(read slotReader, keys *seal.Keys) (s *superblock, slot int, damaged bool, err error) {
	var refusal error
	p := make([]byte, PageSize)
	for i := range slots {
		n, readErr := read(p, int64(i)*PageSize)
		if n < PageSize && !isEOF(readErr) {
			return nil, 0, false, fmt.Errorf("read the superblock: %w", readErr)
		}
		found, slotErr := decodeSlot(p[:n])
		if slotErr == nil {
			slotErr = checkSuper(p, keys)
		}
		switch {
		case slotErr != nil:
			damaged = true
			refusal = worse(refusal, slotErr)
		case s == nil || found.generation > s.generation:
			s, slot = found, i
		}
	}
	// An upgrade leaves a newer slot beside an old one; the newer one wins.
	if s == nil || isNewer(refusal) {
		return nil, 0, false, refusal
	}
	return s, slot, damaged, nil
}

// A file of version 1 has no trailer, and its one note is zeros unless a log belongs to it.
// It stays so until a log is written or the trailer is needed, so that the release that made
// it still opens it after a session that commits nothing.

// isOld reports whether the file is of version 1.
func (c *Container) isOld() bool { return c.trailerNote.Load() == 0 }

// writeOldNote is writeNote for a file of version 1. c.notes is held.
func (c *Container) writeOldNote() error {
	if c.log0.log.exists() {
		return nil // the note of the writer that left the log says so
	}
	c.disk.holder.Store(0) // after an upgrade that failed
	return c.disk.write(holderOff, make([]byte, noteSize))
}

// Upgrade brings a file of version 1 to version 2, and leaves others as they are.
func (c *Container) Upgrade() error {
	if !c.isOld() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return err
	}
	return c.upgrade()
}

// upgrade gives a file of version 1 its trailer. c.mu is held.
func (c *Container) upgrade() error {
	if !c.isOld() {
		return nil
	}
	from := c.tail
	at := align(c.tail, PageSize)
	c.tail = at + trailerSize
	return c.moveTrailer(c.super.extents, at, func() { c.tail = from })
}

// upgradeNote writes the first note in the form of version 2. c.notes is held.
func (c *Container) upgradeNote() error {
	c.log0.sequence++
	if err := c.disk.write(holderOff, c.encodeNote(&c.log0)); err != nil {
		return err
	}
	c.disk.holder.Store(c.log0.holder.PID)
	return nil
}

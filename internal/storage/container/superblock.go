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
	// FormatVersion is the newest version of the file format.
	FormatVersion = encryptedVersion

	// plainVersion and encryptedVersion are the format versions of new files. Their chunk records are dense: they
	// have no padding, and small chunks have short headers.
	plainVersion     = 4
	encryptedVersion = 5

	// Older files keep their format version, except that a file of oldestVersion is upgraded to paddedVersion by
	// its next writer.
	paddedVersion          = 2
	paddedEncryptedVersion = 3
	oldestVersion          = 1

	// PageSize is the size in bytes of SQLite's pages, of a superblock slot, and of the block that has a control
	// record. Extents are aligned to it.
	PageSize = 4096

	// RecordAlignment is the alignment, in bytes, of chunk records in a file whose records are padded.
	RecordAlignment = 64

	// ReservedBytes is the number of bytes at the end of each page that SQLite leaves for our checksum. An
	// encrypted file reserves EncryptedReservedBytes bytes instead. The number must not be 8: the driver would use
	// those bytes for its own checksum.
	ReservedBytes          = 4
	EncryptedReservedBytes = seal.Overhead

	superblockSlots = 2
	headControlOff  = superblockSlots * PageSize
	headSize        = headControlOff + PageSize // offset at which extents and chunk records may begin

	// trailerSize is the size of the trailer, which follows the last extent. Its first page is a copy of the
	// superblock, and its second page begins with the trailer's control record.
	trailerSize = 2 * PageSize

	// A new extent is at least minExtent bytes, and at least one eighth of SQLite's current capacity. At that
	// growth rate the list of extents never outgrows the superblock.
	minExtent     = 256 << 10
	growthDivisor = 8
	// An unencrypted superblock can list more extents. So while such a file's capacity is below earlyGrowthLimit,
	// it grows in steps of 1/earlyGrowthDivisor, which leaves fewer pages unused.
	earlyGrowthDivisor, earlyGrowthLimit = 32, 128 << 20
)

// magic begins both superblock slots. Like PNG's signature, it contains bytes that a conversion of line endings or
// to 7-bit characters would change.
const magic = "\x89Stardust DB\r\n\x1a\n"

func align(n, unit int64) int64 {
	return (n + unit - 1) / unit * unit
}

// superblock describes a file's identity and layout. It fits in one page-sized slot.
type superblock struct {
	version       uint32
	generation    uint64   // incremented by every change
	identity      [16]byte // random bytes that are unique to this file
	tail          int64    // the file is at least this long
	extents       extents
	trailerOffset int64       // offset of the trailer; 0 in version 1, which has none
	keySlots      []seal.Slot // empty unless the file is encrypted
}

// encrypted reports whether the file is encrypted.
func (s *superblock) encrypted() bool {
	return s.version == encryptedVersion || s.version == paddedEncryptedVersion
}

// hasUnpaddedRecords reports whether the file's chunk records use the dense layout, which has no padding.
func (s *superblock) hasUnpaddedRecords() bool { return s.version >= plainVersion }

// reservedBytes returns the number of bytes at the end of each page that SQLite leaves for the checksum or the
// encryption overhead.
func (s *superblock) reservedBytes() int {
	if s.encrypted() {
		return EncryptedReservedBytes
	}
	return ReservedBytes
}

// maxExtents returns the maximum number of extents that the superblock can list.
func (s *superblock) maxExtents() int {
	if s.encrypted() {
		return (sbKeySlots - sbExtentList) / extentSize
	}
	return maxExtents
}

// nextExtentSize returns the size of the extent to add so that SQLite's database can have need bytes.
func (s *superblock) nextExtentSize(need int64) int64 {
	have, part := s.extents.capacity(), int64(growthDivisor)
	if have < earlyGrowthLimit && !s.encrypted() {
		part = earlyGrowthDivisor
	}
	return align(max(minExtent, have/part, need-have), PageSize)
}

// recordAlignment returns the alignment of chunk records, in bytes.
func (s *superblock) recordAlignment() int64 {
	if s.hasUnpaddedRecords() {
		return 1
	}
	return RecordAlignment
}

// trailerControlOffset returns the file offset of the trailer's control record, or 0 if the file has no trailer.
func (s *superblock) trailerControlOffset() int64 {
	if s.trailerOffset == 0 {
		return 0
	}
	return s.trailerOffset + PageSize
}

// reservedRangesEnd returns the end of the last reserved range: the head, an extent or the trailer.
func (s *superblock) reservedRangesEnd() int64 {
	end := int64(headSize)
	for _, e := range s.reservedRanges() {
		end = max(end, e.End())
	}
	return end
}

// reservedRanges returns the ranges that chunk records must not use (the head, the extents and the trailer), in no
// particular order.
func (s *superblock) reservedRanges() []Extent {
	ranges := append([]Extent{{0, headSize}}, s.extents...)
	if s.trailerOffset > 0 {
		ranges = append(ranges, Extent{s.trailerOffset, trailerSize})
	}
	return ranges
}

// The byte offsets of the superblock's fields. The magic, version and checksum keep their offsets in every later
// format, so that a newer file can be distinguished from a damaged one.
const (
	sbVersion     = 16
	sbPageSize    = 20
	sbGeneration  = 24
	sbIdentity    = 32
	sbTail        = 48
	sbReserved    = 56
	sbExtentCount = 60
	sbExtentList  = 64
	sbTrailer     = PageSize - 12
	sbChecksum    = PageSize - 4

	// An encrypted superblock has a shorter list of extents, followed by the key slots and a keyed hash of all
	// preceding bytes.
	sbKeySlots = sbKeyedSum - seal.MaxSlots*seal.SlotSize
	sbKeyedSum = sbTrailer - 4 - seal.SumSize

	extentSize = 16
	maxExtents = (sbTrailer - sbExtentList) / extentSize
)

// IdentityPrefixSize is the number of leading bytes of a file that [IdentityOf] needs.
const IdentityPrefixSize = sbTail

// IdentityOf returns the identity of the database whose first bytes are head, or nil if head is not the start of a
// database.
func IdentityOf(head []byte) []byte {
	if len(head) < IdentityPrefixSize || string(head[:len(magic)]) != magic {
		return nil
	}
	return head[sbIdentity:IdentityPrefixSize]
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// encode returns the superblock as it is stored in a slot, without the keyed hash.
func (s *superblock) encode() []byte {
	p := make([]byte, PageSize)
	copy(p, magic)
	binary.LittleEndian.PutUint32(p[sbVersion:], s.version)
	binary.LittleEndian.PutUint32(p[sbPageSize:], PageSize)
	binary.LittleEndian.PutUint64(p[sbGeneration:], s.generation)
	copy(p[sbIdentity:], s.identity[:])
	binary.LittleEndian.PutUint64(p[sbTail:], uint64(s.tail))
	binary.LittleEndian.PutUint32(p[sbReserved:], uint32(s.reservedBytes()))
	binary.LittleEndian.PutUint32(p[sbExtentCount:], uint32(len(s.extents)))
	for i, e := range s.extents {
		binary.LittleEndian.PutUint64(p[sbExtentList+i*extentSize:], uint64(e.Offset))
		binary.LittleEndian.PutUint64(p[sbExtentList+i*extentSize+8:], uint64(e.Size))
	}
	copy(p[sbKeySlots:], encodeKeySlots(s.keySlots))
	binary.LittleEndian.PutUint64(p[sbTrailer:], uint64(s.trailerOffset))
	binary.LittleEndian.PutUint32(p[sbChecksum:], crc32.Checksum(p[:sbChecksum], castagnoli()))
	return p
}

func encodeKeySlots(slots []seal.Slot) (p []byte) {
	for i := range slots {
		p = append(p, slots[i].Encode()...)
	}
	return p
}

// decodeKeySlots reads the key slots of an encrypted file into s.
func (s *superblock) decodeKeySlots(p []byte) error {
	for ; len(p) > 0; p = p[seal.SlotSize:] {
		slot, used, err := seal.DecodeSlot(p[:seal.SlotSize])
		if err != nil {
			return err
		}
		if used {
			s.keySlots = append(s.keySlots, slot)
		}
	}
	if len(s.keySlots) == 0 {
		return errors.New("it has no key slots")
	}
	return nil
}

// decodeSuperblock decodes the superblock in one slot. The error is ErrNotDatabase if the slot does not begin with
// the magic, ErrNewer if the slot is intact but has a later version, and ErrDamaged otherwise.
func decodeSuperblock(p []byte) (*superblock, error) {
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
		if err := s.decodeKeySlots(p[sbKeySlots:sbKeyedSum]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	if v > 1 {
		s.trailerOffset = int64(binary.LittleEndian.Uint64(p[sbTrailer:]))
	}
	n := binary.LittleEndian.Uint32(p[sbExtentCount:])
	if n == 0 || int64(n) > int64(s.maxExtents()) {
		return nil, fmt.Errorf("%w: %d extents", ErrDamaged, n)
	}
	for i := range int(n) {
		s.extents = append(s.extents, Extent{
			Offset: int64(binary.LittleEndian.Uint64(p[sbExtentList+i*extentSize:])),
			Size:   int64(binary.LittleEndian.Uint64(p[sbExtentList+i*extentSize+8:])),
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
	case s.trailerOffset == 0:
		return nil
	case s.trailerOffset%PageSize != 0 || s.trailerOffset > s.tail-trailerSize:
		return fmt.Errorf("invalid trailer offset %d", s.trailerOffset)
	}
	for _, e := range s.extents {
		if s.trailerOffset < e.End() {
			return fmt.Errorf("the trailer at %d lies before the end of an extent", s.trailerOffset)
		}
	}
	return nil
}

// slotReader is a ReadAt function for reading a file's superblock slots. The file may be truncated.
type slotReader func(p []byte, off int64) (n int, err error)

// readSuperblock returns the newest intact superblock and the index of its slot. damaged reports that the other
// slot has no intact superblock of any generation. keys is nil until an encrypted file is unlocked. With keys, a
// slot is intact only if its keyed hash is valid.
func readSuperblock(read slotReader, keys *seal.Keys) (s *superblock, slot int, damaged bool, err error) {
	var refusal error
	p := make([]byte, PageSize)
	for i := range superblockSlots {
		n, readErr := read(p, int64(i)*PageSize)
		if n < PageSize && !isEOF(readErr) {
			return nil, 0, false, fmt.Errorf("read the superblock: %w", readErr)
		}
		found, slotErr := decodeSuperblock(p[:n])
		if slotErr == nil {
			slotErr = authenticateSuperblock(p, keys)
		}
		switch {
		case slotErr != nil:
			damaged = true
			refusal = moreSpecificError(refusal, slotErr)
		case s == nil || found.generation > s.generation:
			s, slot = found, i
		}
	}
	// An upgrade may leave a slot of a newer format next to an old slot. The newer slot wins, so the file is
	// refused.
	if s == nil || isNewer(refusal) {
		return nil, 0, false, refusal
	}
	return s, slot, damaged, nil
}

// upgrade adds a trailer to a version 1 file, which makes it version 2. c.mu must be held.
func (c *Container) upgrade() error {
	if c.superblock.trailerOffset != 0 {
		return nil
	}
	from := c.tail
	at := align(c.tail, PageSize)
	c.tail = at + trailerSize
	return c.moveTrailer(c.superblock.extents, at, func() { c.tail = from })
}

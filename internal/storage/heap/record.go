package heap

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust/internal/storage/codec"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// BlockSize is how many bytes of a chunk each checksum covers, and are compressed
// together. The last block of a chunk may be shorter.
const BlockSize = codec.BlockSize

// MaxSize is the largest chunk that a record can hold, in bytes.
const MaxSize = 64 << 20

// ErrCorrupt is wrapped by every error that means a record is damaged, truncated, or
// the wrong one. Errors of the disk do not wrap it.
var ErrCorrupt = errors.New("stored chunk is damaged")

// The magic that begins a record: of an uncompressed chunk, of a compressed one, and a short
// record of either.
const (
	anyMagic    = "SD"
	plainMagic  = anyMagic + "c\x01"
	packedMagic = anyMagic + "c\x02"
	shortMagic  = anyMagic + "s"
)

// The fields of a header. Everything is little endian. Per-block information follows
// headerFixed: its checksum, and before that, when the chunk is compressed, the size of
// the block as stored. The header's own checksum is last.
const (
	fieldSize   = 4
	fieldDigest = 8
	headerFixed = 40
)

// Location says where a record is stored in the file.
type Location struct {
	Offset int64 // of the record's first byte
	Size   int64 // of the chunk
	// Stored is how many bytes the record has for the chunk: Size, or fewer when
	// it is compressed.
	Stored int64
}

// End returns the offset after the record's last byte in a dense plain file; see [Heap.End].
func (l Location) End() int64 {
	if l.Size <= maxShort {
		return l.Offset + shortHeader + l.Stored
	}
	return l.body() + l.Stored
}

// body returns where the chunk's bytes begin, unless the record is short.
func (l Location) body() int64 { return l.Offset + headerSize(l.Size, l.packed()) }

// packed reports whether the chunk is compressed.
func (l Location) packed() bool { return l.Stored != l.Size }

// valid reports whether a location can be a record's.
func (l Location) valid() bool {
	return l.Offset > 0 && l.Offset <= 1<<62 && l.Size >= 0 && l.Size <= MaxSize &&
		(l.Stored == l.Size || l.Stored > 0 && l.Stored < l.Size)
}

// check refuses an impossible location, and a buffer of another size.
func (l Location) check(buffer []byte, size int64) error {
	if !l.valid() || int64(len(buffer)) != size {
		return at(l, fmt.Errorf("%w: invalid record (buffer of %d bytes)", ErrCorrupt, len(buffer)))
	}
	return nil
}

// End returns the offset after the last byte of the record at a location.
func (h *Heap) End(loc Location) int64 {
	switch {
	case !h.isShort(loc.Size):
		return loc.body() + loc.Stored + h.sealer.extra(loc.Size)
	case h.sealer != nil:
		return loc.Offset + sealedShortPrefix + loc.Stored + seal.TagSize
	}
	return loc.End()
}

// span returns how many bytes the record at a location occupies.
func (h *Heap) span(loc Location) int64 { return h.aligned(h.End(loc) - loc.Offset) }

// aligned rounds an offset or size up to where a record may begin.
func (h *Heap) aligned(n int64) int64 {
	if h.dense {
		return n
	}
	return (n + container.RecordAlignment - 1) / container.RecordAlignment * container.RecordAlignment
}

func blocks(size int64) int64 { return (size + BlockSize - 1) / BlockSize }

func headerSize(size int64, packed bool) int64 {
	if packed {
		return headerFixed + 8*blocks(size) + 4
	}
	return headerFixed + 4*blocks(size) + 4
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

func checksum(p []byte) uint32 { return crc32.Checksum(p, castagnoli()) }

// header is a record's header.
type header struct {
	digest digest.Digest
	size   int64
	sums   []uint32 // of the blocks as stored
	ends   []int64  // of the blocks in the record's body, nil unless compressed

	sealed *seal.Seal // opens the blocks, when a long encrypted record was read
	chunk  []byte     // matches the digest; only when a short record was read
}

// newHeader describes a chunk that is stored as it is.
func newHeader(digest digest.Digest, data []byte) *header {
	h := &header{digest: digest, size: int64(len(data)), sums: make([]uint32, 0, blocks(int64(len(data))))}
	for len(data) > 0 {
		n := min(BlockSize, len(data))
		h.sums = append(h.sums, checksum(data[:n]))
		data = data[n:]
	}
	return h
}

// blockSize returns how large a block of the chunk is.
func (h *header) blockSize(i int) int64 { return min(BlockSize, h.size-int64(i)*BlockSize) }

// blockRange returns a block's range in the record's body.
func (h *header) blockRange(i int) (begin, end int64) {
	if h.ends == nil {
		begin = int64(i) * BlockSize
		return begin, begin + h.blockSize(i)
	}
	if i > 0 {
		begin = h.ends[i-1]
	}
	return begin, h.ends[i]
}

// stored returns how large the record's body is.
func (h *header) stored() int64 {
	if len(h.ends) == 0 {
		return h.size
	}
	return h.ends[len(h.ends)-1]
}

func (h *header) encode() []byte {
	p := make([]byte, headerFixed, headerSize(h.size, h.ends != nil))
	copy(p, plainMagic)
	if h.ends != nil {
		copy(p, packedMagic)
	}
	binary.LittleEndian.PutUint32(p[fieldSize:], uint32(h.size))
	copy(p[fieldDigest:], h.digest[:])
	for i, sum := range h.sums {
		if h.ends != nil {
			begin, end := h.blockRange(i)
			p = binary.LittleEndian.AppendUint32(p, uint32(end-begin))
		}
		p = binary.LittleEndian.AppendUint32(p, sum)
	}
	return binary.LittleEndian.AppendUint32(p, checksum(p))
}

// peek reads the first headerFixed bytes of a header: how large its chunk is,
// whether it is compressed, and whether these can be the beginning of a record
// at all.
func peek(p []byte) (size int64, packed, ok bool) {
	if len(p) < headerFixed {
		return 0, false, false
	}
	switch string(p[:len(plainMagic)]) {
	case plainMagic:
	case packedMagic:
		packed = true
	default:
		return 0, false, false
	}
	size = int64(binary.LittleEndian.Uint32(p[fieldSize:]))
	return size, packed, size <= MaxSize
}

// decodeHeader reads the whole header of the record at a location.
func decodeHeader(p []byte, loc Location) (*header, error) {
	size, packed, ok := peek(p)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: no record begins there", ErrCorrupt)
	case packed != loc.packed():
		return nil, fmt.Errorf("%w: unexpected kind of record", ErrCorrupt)
	case size != loc.Size:
		return nil, fmt.Errorf("%w: the record holds %d bytes, %d are expected", ErrCorrupt, size, loc.Size)
	}
	h, err := parseHeader(p)
	if err == nil && h.stored() != loc.Stored {
		return nil, fmt.Errorf("%w: the record has %d bytes for the chunk, %d are expected", ErrCorrupt, h.stored(), loc.Stored)
	}
	return h, err
}

// parseHeader reads a whole header of either kind.
func parseHeader(p []byte) (*header, error) {
	size, packed, ok := peek(p)
	if !ok || int64(len(p)) != headerSize(size, packed) {
		return nil, fmt.Errorf("%w: no record begins there", ErrCorrupt)
	}
	end := len(p) - 4
	if checksum(p[:end]) != binary.LittleEndian.Uint32(p[end:]) {
		return nil, fmt.Errorf("%w: the header does not match its checksum", ErrCorrupt)
	}
	h := &header{digest: digest.Digest(p[fieldDigest:]), size: size, sums: make([]uint32, blocks(size))}
	if packed {
		h.ends = make([]int64, len(h.sums))
	}
	rest, at := p[headerFixed:end], int64(0)
	for i := range h.sums {
		if packed {
			n := int64(binary.LittleEndian.Uint32(rest))
			if n < 1 || n > h.blockSize(i) {
				return nil, fmt.Errorf("%w: block %d of %d bytes has %d stored", ErrCorrupt, i, h.blockSize(i), n)
			}
			at += n
			h.ends[i] = at
			rest = rest[4:]
		}
		h.sums[i] = binary.LittleEndian.Uint32(rest)
		rest = rest[4:]
	}
	if packed && at >= size {
		return nil, fmt.Errorf("%w: a compressed chunk of %d bytes has %d stored", ErrCorrupt, size, at)
	}
	return h, nil
}

// checkBlock compares a stored block with its checksum.
func (h *header) checkBlock(i int, stored []byte) error {
	if checksum(stored) != h.sums[i] {
		return fmt.Errorf("%w: block %d does not match its checksum", ErrCorrupt, i)
	}
	return nil
}

// A short record does not spell out its chunk's digest, which would be much of its size. The
// chunk is hashed at every read instead, and the record's one checksum covers the result.
const (
	// The largest chunks that get one, in a plain file and in an encrypted one.
	maxShort       = 1 << 10
	maxSealedShort = 1<<shortSizeBits - 1

	// After the magic come the chunk's size and its stored size, and then the checksum.
	shortSizeBits = 12
	shortSum      = 6
	shortHeader   = shortSum + 4
)

// isShort reports whether a chunk of that size gets a short record.
func (h *Heap) isShort(size int64) bool {
	if h.sealer != nil {
		return h.dense && size <= maxSealedShort
	}
	return h.dense && size <= maxShort
}

// appendShortSizes appends what a short record begins with: its magic and the two sizes.
func appendShortSizes(p []byte, size, stored int64) []byte {
	sizes := size | stored<<shortSizeBits
	return append(append(p, shortMagic...), byte(sizes), byte(sizes>>8), byte(sizes>>16))
}

// encodeShort returns the header of a short record.
func (h *header) encodeShort(body []byte) []byte {
	p := appendShortSizes(make([]byte, 0, shortHeader), h.size, h.stored())
	sum := crc32.Update(checksum(p), castagnoli(), h.digest[:])
	return binary.LittleEndian.AppendUint32(p, crc32.Update(sum, castagnoli(), body))
}

// peekShort returns the location of the short record that p begins with, and reports whether
// one can begin that way.
func (h *Heap) peekShort(off int64, p []byte) (Location, bool) {
	if len(p) < shortHeader || string(p[:len(shortMagic)]) != shortMagic {
		return Location{}, false
	}
	const mask = 1<<shortSizeBits - 1
	sizes := int64(binary.LittleEndian.Uint32(p[len(shortMagic):]))
	loc := Location{Offset: off, Size: sizes & mask, Stored: sizes >> shortSizeBits & mask}
	return loc, loc.valid() && h.isShort(loc.Size)
}

// readShort is readHeader where a short record is expected. The header has the chunk.
func (h *Heap) readShort(loc Location, body []byte) (*header, error) {
	raw := make([]byte, shortHeader+loc.Stored)
	if err := h.readFull(raw, loc.Offset); err != nil {
		return nil, at(loc, cutOff(err))
	}
	if _, ok := h.peekShort(loc.Offset, raw); !ok {
		return h.readLong(loc, body) // a file that lost its superblocks may not be dense after all
	}
	head, err := h.unpacker.decodeShort(raw, loc)
	if err != nil {
		return nil, at(loc, err)
	}
	copy(body, raw[shortHeader:])
	return head, nil
}

// decodeShort verifies a whole short record.
func (u *unpacker) decodeShort(raw []byte, loc Location) (*header, error) {
	body := raw[shortHeader:]
	head, err := u.describeShort(body, loc)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(head.encodeShort(body), raw[:shortHeader]) {
		return nil, fmt.Errorf("%w: it does not match its checksum", ErrCorrupt)
	}
	return head, nil
}

// describeShort returns the header for the stored bytes of a short record, with the chunk and
// its digest.
func (u *unpacker) describeShort(body []byte, loc Location) (*header, error) {
	head := newHeader(digest.Digest{}, body)
	head.chunk = body
	if loc.packed() {
		head.size, head.ends, head.chunk = loc.Size, []int64{loc.Stored}, make([]byte, loc.Size)
		if err := u.block(head, 0, head.chunk, body); err != nil {
			return nil, err
		}
	}
	head.digest = digest.Of(head.chunk)
	return head, nil
}

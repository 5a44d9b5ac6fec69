package heap

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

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

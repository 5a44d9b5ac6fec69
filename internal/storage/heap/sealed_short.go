package heap

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// A short encrypted record is a salt, the veiled magic and sizes, and the stored bytes as the only
// message under that salt. The message is bound to the record's offset, the magic and the sizes.
// Its context is shorter than a long header's, so neither can pass for the other.
const sealedShortPrefix = seal.SaltSize + shortSum

// shortContext is what the short record at a location is bound to: its offset, and then its magic
// and sizes as they are before they are veiled.
func shortContext(loc Location) (context, sizes []byte) {
	const offsetSize = 8
	context = binary.LittleEndian.AppendUint64(make([]byte, 0, offsetSize+shortSum), uint64(loc.Offset))
	context = appendShortSizes(context, loc.Size, loc.Stored)
	return context, context[offsetSize:]
}

// sealShort returns a whole short record, under a new salt.
func (s *sealer) sealShort(off int64, head *header, body []byte) []byte {
	context, sizes := shortContext(Location{Offset: off, Size: head.size, Stored: head.stored()})
	salted := s.keys.Records.New()
	record := make([]byte, 0, sealedShortPrefix+len(body)+seal.TagSize)
	record = append(append(record, salted.Salt()...), sizes...)
	s.keys.Veil(record, record[seal.SaltSize:])
	return salted.Seal(record, body, 0, context)
}

// readSealedShort is readShort in an encrypted file. Nothing is decompressed before it is authenticated.
func (h *Heap) readSealedShort(loc Location, body []byte) (*header, error) {
	record := make([]byte, h.End(loc)-loc.Offset)
	if err := h.readFull(record, loc.Offset); err != nil {
		return nil, at(loc, cutOff(err))
	}
	salt, veiled, sealed := record[:seal.SaltSize], record[seal.SaltSize:sealedShortPrefix], record[sealedShortPrefix:]
	context, sizes := shortContext(loc)
	h.sealer.keys.Veil(salt, veiled)
	if !bytes.Equal(veiled, sizes) {
		return nil, at(loc, fmt.Errorf("%w: no such record begins there", ErrCorrupt))
	}
	stored, err := h.sealer.keys.Records.At(salt).Open(sealed[:0], sealed, 0, context)
	if err != nil {
		return nil, at(loc, fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	head, err := h.unpacker.describeShort(stored, loc)
	if err != nil {
		return nil, at(loc, err)
	}
	copy(body, stored)
	return head, nil
}

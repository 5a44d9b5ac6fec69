package heap

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// In an encrypted file a long record begins with a salt and the veiled fields that
// give its header's size. Then come the header and the blocks as they are stored
// in a plain file, each encrypted by itself under the salt: the header with the
// number 0, bound to the record's offset and to what is veiled, and the blocks
// with the numbers from 1 on.
const (
	sealedTag    = 12 // the first bytes of the header, then four zeros
	sealedPrefix = seal.SaltSize + sealedTag

	// sealedPiece is how much of a record is encrypted, written and read at a time.
	sealedPiece = pieceSize + 2*seal.TagSize
)

// sealer is how a heap encrypts its records. It may be used concurrently.
type sealer struct {
	keys   *seal.Keys
	pieces sync.Pool // of *[sealedPiece]byte
}

// newSealer returns nil for a plain file.
func newSealer(keys *seal.Keys) *sealer {
	if keys == nil {
		return nil
	}
	return &sealer{keys: keys, pieces: sync.Pool{New: func() any { return new([sealedPiece]byte) }}}
}

// extra returns how much longer a record is than in a plain file.
func (s *sealer) extra(size int64) int64 {
	if s == nil {
		return 0
	}
	return sealedPrefix + seal.TagSize*(1+blocks(size))
}

// headerContext is what a record's header is bound to: its offset, and the bytes before
// it.
func headerContext(off int64, prefix []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, uint64(off)), prefix[seal.SaltSize:sealedPrefix]...)
}

func (s *sealer) write(file pieceWriter, off int64, head *header, body []byte) error {
	buffer := s.pieces.Get().(*[sealedPiece]byte)
	defer s.pieces.Put(buffer)
	salted, plain := s.keys.Records.New(), head.encode()
	first := make([]byte, sealedPrefix, sealedPrefix+len(plain)+seal.TagSize)
	copy(first, salted.Salt())
	copy(first[seal.SaltSize:], plain[:fieldDigest])
	s.keys.Veil(first, first[seal.SaltSize:])
	first = salted.Seal(first, plain, 0, headerContext(off, first))
	piece := buffer[:0]
	for i := range head.sums {
		begin, end := head.blockRange(i)
		if len(piece)+int(end-begin)+seal.TagSize > cap(piece) {
			if err := file.WriteAt(off, first, piece); err != nil {
				return err
			}
			off += int64(len(first) + len(piece))
			first, piece = nil, piece[:0]
		}
		piece = salted.Seal(piece, body[begin:end], uint32(i+1), nil)
	}
	return file.WriteAt(off, first, piece)
}

// unveil returns the magic and sizes of the record that begins with p, as a plain record of its
// kind begins. Where none begins, they are random bytes.
func (s *sealer) unveil(p []byte) (head [headerFixed]byte) {
	if len(p) >= sealedPrefix {
		copy(head[:], p[seal.SaltSize:sealedPrefix])
		s.keys.Veil(p, head[:sealedTag])
	}
	return head
}

// readSealed reads and decrypts the header of a record, of a given size.
func (h *Heap) readSealed(off, size int64) ([]byte, *seal.Seal, error) {
	raw := make([]byte, sealedPrefix+size+seal.TagSize)
	if err := h.readFull(raw, off); err != nil {
		return nil, nil, cutOff(err)
	}
	salted := h.sealer.keys.Records.At(raw[:seal.SaltSize])
	plain, err := salted.Open(raw[sealedPrefix:sealedPrefix], raw[sealedPrefix:], 0, headerContext(off, raw))
	if err != nil {
		return nil, nil, fmt.Errorf("%w: its header: %w", ErrCorrupt, err)
	}
	return plain, salted, nil
}

// readSealedHeader is readHeader in an encrypted file.
func (h *Heap) readSealedHeader(loc Location) (*header, error) {
	raw, salted, err := h.readSealed(loc.Offset, headerSize(loc.Size, loc.packed()))
	if err != nil {
		return nil, at(loc, err)
	}
	head, err := decodeHeader(raw, loc)
	if err != nil {
		return nil, at(loc, err)
	}
	head.sealed = salted
	return head, nil
}

// walkSealed decrypts blocks of a record, from first to before end, and hands each to
// use as it is stored in a plain file. Into returns the memory that a block is
// decrypted to, or nil for memory that is valid until use returns.
func (h *Heap) walkSealed(head *header, loc Location, first, end int, into func(i int) []byte, use func(i int, stored []byte) error) error {
	return h.walkPieces(head, loc, first, end, func(i int, sealed []byte) error {
		target := into(i)
		if target == nil {
			target = sealed
		}
		stored, err := head.sealed.Open(target[:0], sealed, uint32(i+1), nil)
		if err != nil {
			return fmt.Errorf("%w: block %d: %w", ErrCorrupt, i, err)
		}
		return use(i, stored)
	})
}

// walkPieces hands the blocks of a record to use as they are stored in the file.
func (h *Heap) walkPieces(head *header, loc Location, first, end int, use func(i int, sealed []byte) error) error {
	buffer := h.sealer.pieces.Get().(*[sealedPiece]byte)
	defer h.sealer.pieces.Put(buffer)
	body := loc.Offset + sealedPrefix + headerSize(loc.Size, loc.packed()) + seal.TagSize
	for i := first; i < end; {
		begin, next := sealedBegin(head, i), i
		for next < end && sealedBegin(head, next+1)-begin <= int64(len(buffer)) {
			next++
		}
		piece := buffer[:sealedBegin(head, next)-begin]
		if err := h.readFull(piece, body+begin); err != nil {
			return cutOff(err)
		}
		for ; i < next; i++ {
			size := sealedBegin(head, i+1) - sealedBegin(head, i)
			if err := use(i, piece[:size]); err != nil {
				return err
			}
			piece = piece[size:]
		}
	}
	return nil
}

// sealedBegin returns where an encrypted block begins in the record's body; for the number
// after the last, where the body ends.
func sealedBegin(head *header, i int) int64 {
	end := int64(i) * seal.TagSize
	if i > 0 {
		_, stored := head.blockRange(i - 1)
		end += stored
	}
	return end
}

// walkChunk hands the blocks of the chunk in an encrypted record to use, one after the
// other. Each is put where into says.
func (h *Heap) walkChunk(head *header, loc Location, into func(i int) []byte, use func(block []byte) error) error {
	direct := func(i int) []byte {
		if loc.packed() {
			return nil
		}
		return into(i)
	}
	return h.walkSealed(head, loc, 0, len(head.sums), direct, func(i int, stored []byte) error {
		if loc.packed() {
			block := into(i)
			if err := h.unpacker.block(head, i, block, stored); err != nil {
				return err
			}
			stored = block
		}
		return use(stored)
	})
}

// readSealedChunk is ReadUnhashed in an encrypted file.
func (h *Heap) readSealedChunk(loc Location, digest digest.Digest, data []byte) error {
	head, err := h.readSealedHeader(loc)
	if err != nil {
		return err
	}
	if head.digest != digest {
		return at(loc, mismatch(digest))
	}
	blockBuffer := func(i int) []byte {
		begin := int64(i) * BlockSize
		return data[begin : begin+head.blockSize(i)]
	}
	if loc.packed() {
		err = h.walkChunk(head, loc, blockBuffer, func([]byte) error { return nil })
	} else {
		// The digest comes from an encrypted row and header, and covers the same bytes
		// as the tags.
		err = h.walkPieces(head, loc, 0, len(head.sums), func(i int, sealed []byte) error {
			head.sealed.Decrypt(blockBuffer(i), sealed, uint32(i+1))
			return nil
		})
	}
	if err != nil {
		return at(loc, err)
	}
	return nil
}

// loadSealedBody fills body with what a plain file would have stored.
func (h *Heap) loadSealedBody(head *header, loc Location, body []byte) error {
	return h.walkSealed(head, loc, 0, len(head.sums), func(i int) []byte {
		begin, end := head.blockRange(i)
		return body[begin:end]
	}, func(int, []byte) error { return nil })
}

// readSealedBlock is readBlock in an encrypted file.
func (h *Heap) readSealedBlock(head *header, loc Location, i int, p []byte) error {
	if !loc.packed() {
		return h.walkSealed(head, loc, i, i+1, func(int) []byte { return p }, func(int, []byte) error { return nil })
	}
	return h.walkSealed(head, loc, i, i+1, func(int) []byte { return nil }, func(_ int, stored []byte) error {
		return h.unpacker.block(head, i, p, stored)
	})
}

// compareSealed is compare in an encrypted file.
func (h *Heap) compareSealed(loc Location, data []byte) error {
	head, err := h.readSealedHeader(loc)
	if err != nil {
		return err
	}
	restored := make([]byte, min(BlockSize, len(data)))
	return h.walkChunk(head, loc, func(i int) []byte { return restored[:head.blockSize(i)] }, func(block []byte) error {
		if !bytes.Equal(block, data[:len(block)]) {
			return errDiffers
		}
		data = data[len(block):]
		return nil
	})
}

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

package local

import (
	"hash/crc32"
	"sync"

	"github.com/stardustdb/stardust/internal/base/crc"
)

// A copy's checksums are computed from its bytes as they arrive, never from its file. Otherwise they would certify
// any corruption that the disk had introduced.
//
// Bytes arrive in any order, in fragments of any length. But a CRC is linear. The CRC of a 4 KiB piece is the XOR
// of the contributions of its fragments. A fragment's contribution is its own CRC, shifted over the bytes that
// follow the fragment in the piece. So fragments can be added in any order, and even an incomplete piece has a
// checksum against which its fragments can be verified. The CRC of a block is derived from the CRCs of its pieces.

const (
	// BlockSize is how many bytes one checksum of a .meta file covers.
	BlockSize = 64 << 10
	// PieceSize is how many bytes one checksum of a .sums file covers. A small read checks only the
	// pieces that it touches.
	PieceSize = 4 << 10

	piecesPerBlock = BlockSize / PieceSize
	// piecesPerPage is how many piece checksums are allocated at a time. They are allocated on demand, since a
	// draft may hold only a small part of a large object.
	piecesPerPage = 16 * piecesPerBlock
)

// BlockCount returns how many blocks an object of size bytes has.
func BlockCount(size int64) int64 { return (size + BlockSize - 1) / BlockSize }

// pieceSums holds the checksums of the pieces of one block. Entries beyond the end of the object are zero.
type pieceSums [piecesPerBlock]uint32

// Sums accumulates the CRC32C of each 4 KiB piece of an object, from bytes that arrive in any order. It is not safe
// for concurrent use.
type Sums struct {
	size  int64
	pages map[int64]*[piecesPerPage]uint32
}

// NewSums returns empty checksums for an object of size bytes.
func NewSums(size int64) *Sums { return &Sums{size, map[int64]*[piecesPerPage]uint32{}} }

// Contributions returns, for each piece that p touches at the object offset off, the value that p contributes to
// the piece's checksum. It may be called concurrently.
func (s *Sums) Contributions(p []byte, off int64) []uint32 {
	contributions := make([]uint32, 0, len(p)/PieceSize+2)
	for table := Castagnoli(); len(p) > 0; {
		left := min(PieceSize-off%PieceSize, s.size-off)
		n := min(left, int64(len(p)))
		if n <= 0 {
			break // p extends beyond the object; the caller reports that error
		}
		contributions = append(contributions, shiftCRC(crc32.Checksum(p[:n], table), left-n))
		p, off = p[n:], off+n
	}
	return contributions
}

// Add XORs the result of Contributions for the offset off into the piece checksums. Each byte must be added exactly
// once.
func (s *Sums) Add(contributions []uint32, off int64) {
	var page *[piecesPerPage]uint32
	for i, contribution := range contributions {
		piece := off/PieceSize + int64(i)
		if page == nil || piece%piecesPerPage == 0 {
			page = s.page(piece / piecesPerPage)
		}
		page[piece%piecesPerPage] ^= contribution
	}
}

func (s *Sums) page(number int64) *[piecesPerPage]uint32 {
	if s.pages[number] == nil {
		s.pages[number] = new([piecesPerPage]uint32)
	}
	return s.pages[number]
}

// Write adds p, which is at the object offset off, to the piece checksums.
func (s *Sums) Write(p []byte, off int64) { s.Add(s.Contributions(p, off), off) }

// PieceSums returns the current checksums of the pieces that the byte range [from, to) touches.
func (s *Sums) PieceSums(from, to int64) []uint32 {
	var sums []uint32
	for piece := from / PieceSize; piece*PieceSize < to; piece++ {
		sums = append(sums, s.page(piece / piecesPerPage)[piece%piecesPerPage])
	}
	return sums
}

// block returns the piece checksums of the block with the given number.
func (s *Sums) block(number int64) *pieceSums {
	first := number * piecesPerBlock
	return (*pieceSums)(s.page(first / piecesPerPage)[first%piecesPerPage:])
}

// BlockSums returns the CRC32C of each block. It is valid once all bytes have been added.
func (s *Sums) BlockSums() []uint32 {
	blocks := make([]uint32, BlockCount(s.size))
	for i := range blocks {
		left := min(BlockSize, s.size-int64(i)*BlockSize)
		for _, piece := range s.block(int64(i)) {
			length := min(PieceSize, left)
			blocks[i] = shiftCRC(blocks[i], length) ^ piece
			left -= length
		}
	}
	return blocks
}

// shiftCRC returns what data with the CRC32C sum contributes to the CRC32C of longer data, in which n more bytes
// follow.
func shiftCRC(sum uint32, n int64) uint32 {
	switch n {
	case 0:
		return sum
	case PieceSize:
		t := pieceShiftTable()
		return t[0][byte(sum)] ^ t[1][byte(sum>>8)] ^ t[2][byte(sum>>16)] ^ t[3][sum>>24]
	}
	return uint32(crc.CRC32C.Combine(uint64(sum), 0, n))
}

// pieceShiftTable is a lookup table for shiftCRC with n equal to PieceSize. It is indexed by the position and the
// value of each byte of the checksum.
var pieceShiftTable = sync.OnceValue(func() *[4][256]uint32 {
	var table [4][256]uint32
	for byteIndex := range table {
		for value := range table[byteIndex] {
			table[byteIndex][value] = uint32(crc.CRC32C.Combine(uint64(value)<<(8*byteIndex), 0, PieceSize))
		}
	}
	return &table
})

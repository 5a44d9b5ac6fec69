package local

import (
	"hash/crc32"
	"sync"

	"github.com/stardustdb/stardust/internal/base/crc"
)

// A copy's checksums are made from its bytes as they arrive, never from its file: otherwise they would
// certify whatever the disk had made of them.
//
// Bytes arrive in any order, and cut anywhere. But a CRC is linear. That of a piece is the XOR of the
// shares of its fragments, where a share is the fragment's own CRC, carried over the bytes that follow
// it in the piece. So fragments can be added in any order, and a piece that is still incomplete has a
// sum by which its fragments can be checked. The sum of a block follows from those of its pieces.

const (
	// BlockSize is how many bytes one checksum of a .meta file covers.
	BlockSize = 64 << 10
	// PieceSize is how many bytes one checksum of a .sums file covers. A small read checks only the
	// pieces that it touches.
	PieceSize = 4 << 10

	blockPieces = BlockSize / PieceSize
	// pagePieces is how many sums are allocated at a time: a draft may have little of a large object.
	pagePieces = 16 * blockPieces
)

// BlockCount returns how many blocks an object of size bytes has.
func BlockCount(size int64) int64 { return (size + BlockSize - 1) / BlockSize }

// pieceSums are the checksums of a block's pieces. Those beyond the object's end are zero.
type pieceSums [blockPieces]uint32

// Sums are the CRC32Cs of the pieces of an object. They are not safe for concurrent use.
type Sums struct {
	size  int64
	pages map[int64]*[pagePieces]uint32
}

// NewSums returns the sums of an object of size bytes, none of which has arrived.
func NewSums(size int64) *Sums { return &Sums{size, map[int64]*[pagePieces]uint32{}} }

// Shares returns what the bytes at an offset add to the sum of each piece that they touch. It may be
// called concurrently.
func (s *Sums) Shares(p []byte, off int64) []uint32 {
	shares := make([]uint32, 0, len(p)/PieceSize+2)
	for table := Castagnoli(); len(p) > 0; {
		left := min(PieceSize-off%PieceSize, s.size-off)
		n := min(left, int64(len(p)))
		if n <= 0 {
			break // beyond the object, which its writer reports
		}
		shares = append(shares, carry(crc32.Checksum(p[:n], table), left-n))
		p, off = p[n:], off+n
	}
	return shares
}

// Add adds the shares of the bytes at an offset. Each byte is added once.
func (s *Sums) Add(shares []uint32, off int64) {
	var page *[pagePieces]uint32
	for i, share := range shares {
		piece := off/PieceSize + int64(i)
		if page == nil || piece%pagePieces == 0 {
			page = s.page(piece / pagePieces)
		}
		page[piece%pagePieces] ^= share
	}
}

func (s *Sums) page(number int64) *[pagePieces]uint32 {
	if s.pages[number] == nil {
		s.pages[number] = new([pagePieces]uint32)
	}
	return s.pages[number]
}

// Write adds the bytes at an offset.
func (s *Sums) Write(p []byte, off int64) { s.Add(s.Shares(p, off), off) }

// Of returns the sums so far of the pieces that the bytes [from, to) touch.
func (s *Sums) Of(from, to int64) []uint32 {
	var sums []uint32
	for piece := from / PieceSize; piece*PieceSize < to; piece++ {
		sums = append(sums, s.page(piece / pagePieces)[piece%pagePieces])
	}
	return sums
}

// block returns the sums of a block's pieces.
func (s *Sums) block(number int64) *pieceSums {
	first := number * blockPieces
	return (*pieceSums)(s.page(first / pagePieces)[first%pagePieces:])
}

// Blocks returns the CRC32C of each block, once all bytes have been added.
func (s *Sums) Blocks() []uint32 {
	blocks := make([]uint32, BlockCount(s.size))
	for i := range blocks {
		left := min(BlockSize, s.size-int64(i)*BlockSize)
		for _, piece := range s.block(int64(i)) {
			length := min(PieceSize, left)
			blocks[i] = carry(blocks[i], length) ^ piece
			left -= length
		}
	}
	return blocks
}

// carry returns what a CRC32C adds to that of a longer text, in which n bytes follow its own.
func carry(sum uint32, n int64) uint32 {
	switch n {
	case 0:
		return sum
	case PieceSize:
		t := pieceCarry()
		return t[0][byte(sum)] ^ t[1][byte(sum>>8)] ^ t[2][byte(sum>>16)] ^ t[3][sum>>24]
	}
	return uint32(crc.CRC32C.Combine(uint64(sum), 0, n))
}

// pieceCarry has the carry over a whole piece, for each value of each byte of a sum.
var pieceCarry = sync.OnceValue(func() *[4][256]uint32 {
	var table [4][256]uint32
	for place := range table {
		for value := range table[place] {
			table[place][value] = uint32(crc.CRC32C.Combine(uint64(value)<<(8*place), 0, PieceSize))
		}
	}
	return &table
})

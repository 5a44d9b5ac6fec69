package draft

import (
	"hash"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// content records which bytes a draft's file holds, and their checksums. The zero value is empty. Draft.mu guards
// it.
type content struct {
	// claimed is the set of bytes that are written or being written. present is the set of bytes that are written.
	claimed, present spanSet
	// hasBytesFromReads is true once a read's feed has claimed any bytes.
	hasBytesFromReads bool
	resetCount        int // how often written bytes were invalidated

	sums *local.Sums // checksums of the present bytes, computed as they arrived
	// crcs and md5 cover byte ranges that a single feed wrote. They save Verify from reading those ranges again.
	crcs []spanCRC // computed with the remote's CRC algorithm
	md5  md5Prefix
	// isVerified is true once all bytes are present and have passed the available checks.
	isVerified bool
	// mismatch is set while the bytes have failed an inconclusive check, and no second download has confirmed them.
	mismatch *MismatchError
}

// spanCRC is the CRC of one byte range of the object.
type spanCRC struct {
	Span
	crc uint64
}

// md5Prefix is the running MD5 of the first length bytes of an object. The zero value covers no bytes.
type md5Prefix struct {
	hash   hash.Hash
	length int64
}

// claim reserves the bytes of piece for the calling feed to write. It returns the ranges that no feed had claimed
// yet, and the total number of claimed bytes.
func (c *content) claim(piece Span, byRead bool) (gaps []Span, total int64) {
	for gap := c.claimed.firstGap(piece.From, piece.To); gap.From < gap.To; gap = c.claimed.firstGap(gap.To, piece.To) {
		gaps = append(gaps, gap)
	}
	c.claimed.add(piece)
	c.hasBytesFromReads = c.hasBytesFromReads || byRead && len(gaps) > 0
	return gaps, c.claimed.size()
}

// rollBack discards the byte range wrong and its checksums, so that the range can be written again. size is the
// object's size. It returns false, and changes nothing, if reads have also written to the draft, or if the range
// shares a piece checksum with other bytes.
func (c *content) rollBack(wrong Span, size int64) bool {
	if c.hasBytesFromReads || wrong != wrong.alignToPieces(size) {
		return false
	}
	c.resetCount++
	c.claimed.remove(wrong)
	c.present.remove(wrong)
	c.sums.Add(c.sums.PieceSums(wrong.From, wrong.To), wrong.From) // Add is an XOR, so this resets the checksums to zero
	c.crcs = slices.DeleteFunc(c.crcs, func(s spanCRC) bool { return s.From < wrong.To && wrong.From < s.To })
	c.md5 = md5Prefix{}
	return true
}

package draft

import (
	"hash"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// content is which bytes a draft's file has, and what is known of them. The zero value is empty.
// The draft's mutex guards it.
type content struct {
	// claimed bytes are written or being written, and present ones are written.
	claimed, present spans
	fedByReads       bool
	resets           int // how often bytes were taken back

	sums *local.Sums // of the present bytes, as they arrived
	// Feeds sum the bytes that they alone write, so that the verdict need not read them again.
	crcs []summed // of the remote's kind
	md5  md5Prefix
	// verified says that all bytes are present, and as right as can be known.
	verified bool
}

// summed is the CRC of some bytes.
type summed struct {
	Span
	crc uint64
}

// md5Prefix is the MD5 of an object's first bytes. The zero value has none.
type md5Prefix struct {
	hash   hash.Hash
	length int64
}

// claim returns the parts of a piece that nobody had claimed, and how many bytes are claimed now.
func (c *content) claim(piece Span, byRead bool) (gaps []Span, total int64) {
	for gap := c.claimed.gap(piece.From, piece.To); gap.From < gap.To; gap = c.claimed.gap(gap.To, piece.To) {
		gaps = append(gaps, gap)
	}
	c.claimed.add(piece)
	c.fedByReads = c.fedByReads || byRead && len(gaps) > 0
	return gaps, c.claimed.size()
}

// takeBack forgets wrong bytes of an object of size bytes, and their checksums. It reports false if
// reads have written too, or the bytes share a checksum with others.
func (c *content) takeBack(wrong Span, size int64) bool {
	if c.fedByReads || wrong != wrong.wholePieces(size) {
		return false
	}
	c.resets++
	c.claimed.remove(wrong)
	c.present.remove(wrong)
	c.sums.Add(c.sums.Of(wrong.From, wrong.To), wrong.From) // a sum added to itself is zero
	c.crcs = slices.DeleteFunc(c.crcs, func(s summed) bool { return s.From < wrong.To && wrong.From < s.To })
	c.md5 = md5Prefix{}
	return true
}

package container

import "github.com/stardustdb/stardust/internal/seal"

// The layout of a file. Everything is little endian.
const (
	// FormatVersion is the version of the layout that this package writes. It
	// reads version 1, too, and upgrades such a file before it writes.
	FormatVersion = 2
	// EncryptedVersion is the version of an encrypted file.
	EncryptedVersion = 3

	oldestVersion = 1

	// PageSize is the size of SQLite's pages, of a superblock's slot and of the
	// holder's note, in bytes. Extents are aligned to it.
	PageSize = 4096

	// RecordUnit is what the heap's records are aligned to, in bytes.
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
)

// magic begins both slots. Like PNG's signature it contains bytes that any
// conversion of line ends or to 7 bits would change.
const magic = "\x89Stardust DB\r\n\x1a\n"

func align(n, unit int64) int64 {
	return (n + unit - 1) / unit * unit
}

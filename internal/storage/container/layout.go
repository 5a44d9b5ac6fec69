package container

import "github.com/stardustdb/stardust/internal/storage/seal"

// The layout of a file. Everything is little endian.
const (
	// FormatVersion is the newest version.
	FormatVersion = encryptedVersion

	// The versions of new files. Their records are dense: they have no padding, and those of
	// small chunks have short headers.
	plainVersion     = 4
	encryptedVersion = 5

	// Earlier files keep these versions, or are raised to paddedVersion by their next commit.
	paddedVersion          = 2
	paddedEncryptedVersion = 3
	oldestVersion          = 1

	// PageSize is the size of SQLite's pages, of a superblock's slot and of the
	// holder's note, in bytes. Extents are aligned to it.
	PageSize = 4096

	// RecordUnit is what the heap's records are aligned to unless they are dense, in bytes.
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
	// The longer list of a plain file has room for smaller steps at first, which leave
	// fewer pages unused.
	earlyPart, earlyCapacity = 32, 128 << 20
)

// magic begins both slots. Like PNG's signature it contains bytes that any
// conversion of line ends or to 7 bits would change.
const magic = "\x89Stardust DB\r\n\x1a\n"

func align(n, unit int64) int64 {
	return (n + unit - 1) / unit * unit
}

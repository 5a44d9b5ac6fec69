package container

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// pageChecksummer computes the checksums of a file's pages. Each checksum also covers the file's identity and the
// page's number, so a page that was copied over another page, or from another database, does not match.
//
// In an encrypted file the pages are encrypted instead, and authenticated together with their numbers.
type pageChecksummer struct {
	seed   uint32
	cipher *seal.Cipher // nil in an unencrypted file
}

func newPageChecksummer(identity [16]byte, keys *seal.Keys) pageChecksummer {
	s := pageChecksummer{seed: crc32.Checksum(identity[:], castagnoli())}
	if keys != nil {
		s.cipher = keys.Pages
	}
	return s
}

// sum returns the checksum of a page; off is its offset in SQLite's database.
func (s pageChecksummer) sum(page []byte, off int64) uint32 {
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], uint64(off/PageSize+1))
	sum := crc32.Update(s.seed, castagnoli(), number[:])
	return crc32.Update(sum, castagnoli(), page[:PageSize-ReservedBytes])
}

// checksumOrEncrypt prepares a page for writing. It stores the checksum in the page's reserved bytes, or encrypts the
// page in place.
func (s pageChecksummer) checksumOrEncrypt(page []byte, off int64) {
	if s.cipher != nil {
		salted := s.cipher.New()
		sealed := salted.Seal(page[:0], page[:PageSize-EncryptedReservedBytes], 0, pageAdditionalData(off))
		copy(page[len(sealed):], salted.Salt())
		return
	}
	binary.LittleEndian.PutUint32(page[PageSize-ReservedBytes:], s.sum(page, off))
}

// check reports whether page is intact and belongs at the offset off of SQLite's database. An encrypted page is
// decrypted in place; its content is destroyed if decryption fails.
func (s pageChecksummer) check(page []byte, off int64) bool {
	if s.cipher != nil {
		const end = PageSize - seal.SaltSize
		salted := s.cipher.At(page[end:PageSize])
		_, err := salted.Open(page[:0], page[:end], 0, pageAdditionalData(off))
		clear(page[PageSize-EncryptedReservedBytes : PageSize])
		return err == nil
	}
	return binary.LittleEndian.Uint32(page[PageSize-ReservedBytes:]) == s.sum(page, off)
}

// pageAdditionalData returns the additional data with which an encrypted page is authenticated: its page number.
func pageAdditionalData(off int64) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(off/PageSize+1))
}

// firstPage returns the first page of an empty SQLite database: one page, write ahead
// log, the reserved bytes, UTF-8, no tables. Because it is built here, no connection
// ever has to choose these settings. See "Database File Format" of SQLite's manual.
func firstPage(reserved int) []byte {
	p := make([]byte, PageSize)
	copy(p, "SQLite format 3\x00")
	binary.BigEndian.PutUint16(p[16:], PageSize)
	p[18], p[19] = 2, 2 // write-ahead log, for writing and reading
	p[20] = byte(reserved)
	p[21], p[22], p[23] = 64, 32, 32
	binary.BigEndian.PutUint32(p[24:], 1) // change counter
	binary.BigEndian.PutUint32(p[28:], 1) // size in pages
	binary.BigEndian.PutUint32(p[44:], 4) // schema format
	binary.BigEndian.PutUint32(p[56:], 1) // UTF-8
	binary.BigEndian.PutUint32(p[92:], 1) // the change counter for which the size is valid
	p[100] = 13                           // page type: table b-tree leaf, with no cells
	binary.BigEndian.PutUint16(p[105:], uint16(PageSize-reserved))
	return p
}

// sqliteSize returns the size of SQLite's database in bytes, as recorded in its first page.
func sqliteSize(first []byte) (int64, error) {
	pages := int64(binary.BigEndian.Uint32(first[28:]))
	if pages == 0 || string(first[:16]) != "SQLite format 3\x00" {
		return 0, fmt.Errorf("%w: the first one is not SQLite's", ErrDamagedPage)
	}
	return pages * PageSize, nil
}

// lostWriteDetector detects lost writes by remembering a 4-byte checksum of each page. A nil *lostWriteDetector, which
// readers have, accepts every page.
//
// A disk that loses a write leaves an older page with a valid checksum, and the kernel's cache may hide the loss
// for a long time. Only a check of all tables finds such a page, and only if the page is stale when the check reads
// it.
//
// But nobody else changes a file while a writer has it open. So the writer remembers each page's content as first
// read or last written, and treats any other content as damage. Tables that have passed one check then cannot
// revert unnoticed while the writer stays open.
type lostWriteDetector struct {
	contentSize int // bytes of each page that hold SQLite's data, excluding the reserved bytes

	mu        sync.Mutex
	checksums []uint32 // checksums by page index; zero if not known

	salts atomic.Uint64 // the current WAL's salts, or zero if not known
}

// verifyPage reports whether a page that was just read matches its remembered checksum. A page that was not known yet
// is remembered and accepted.
func (l *lostWriteDetector) verifyPage(page []byte, off int64) bool {
	if l == nil {
		return true
	}
	sum := l.sum(page)
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.entry(off)
	if *known == 0 {
		*known = sum
	}
	return *known == sum
}

// write remembers a page's checksum and calls put, which writes the page and may change its bytes. After an error
// the page counts as not known.
func (l *lostWriteDetector) write(page []byte, off int64, put func() error) error {
	sum := l.sum(page)
	l.set(off, 0)
	err := put()
	if err == nil {
		l.set(off, sum)
	}
	return err
}

func (l *lostWriteDetector) sum(page []byte) uint32 {
	return max(1, crc32.Checksum(page[:l.contentSize], castagnoli()))
}

func (l *lostWriteDetector) set(off int64, sum uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*l.entry(off) = sum
}

// entry returns a pointer to the checksum of the page at off, growing l.checksums if needed. l.mu must be held.
func (l *lostWriteDetector) entry(off int64) *uint32 {
	page := int(off / PageSize)
	l.checksums = append(l.checksums, make([]uint32, max(0, page+1-len(l.checksums)))...)
	return &l.checksums[page]
}

// truncate drops the checksums of the pages beyond size bytes.
func (l *lostWriteDetector) truncate(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checksums = l.checksums[:min(len(l.checksums), int(size/PageSize))]
}

// beginWAL records the salts of a new WAL, for verifyFrame.
func (l *lostWriteDetector) beginWAL(salts [8]byte) {
	l.salts.Store(binary.BigEndian.Uint64(salts[:]))
}

// verifyFrame reports whether a frame has the current WAL's salts. The frame's checksum is not enough, since stale
// frames of an earlier WAL still match each other's checksums.
func (l *lostWriteDetector) verifyFrame(frame []byte) bool {
	if l == nil {
		return true
	}
	salts := binary.BigEndian.Uint64(frame[frameSaltsOff:])
	return l.salts.CompareAndSwap(0, salts) || l.salts.Load() == salts
}

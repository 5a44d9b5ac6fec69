package container

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// pageSums computes the checksums of a file's pages. The file's identity and
// the page's number go in first: a page that was copied over another, or that
// comes from another database, does not match.
//
// In an encrypted file the pages are encrypted instead, bound to their numbers.
type pageSums struct {
	seed   uint32
	cipher *seal.Cipher // nil in a plain file
}

func newPageSums(identity [16]byte, keys *seal.Keys) pageSums {
	s := pageSums{seed: crc32.Checksum(identity[:], castagnoli())}
	if keys != nil {
		s.cipher = keys.Pages
	}
	return s
}

// sum returns the checksum of a page; off is its offset in SQLite's database.
func (s pageSums) sum(page []byte, off int64) uint32 {
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], uint64(off/PageSize+1))
	sum := crc32.Update(s.seed, castagnoli(), number[:])
	return crc32.Update(sum, castagnoli(), page[:PageSize-ReservedBytes])
}

// stamp makes a page ready for the file: the checksum goes into its reserved
// bytes, or the page is encrypted in place.
func (s pageSums) stamp(page []byte, off int64) {
	if s.cipher != nil {
		salted := s.cipher.New()
		sealed := salted.Seal(page[:0], page[:PageSize-EncryptedReserved], 0, pageContext(off))
		copy(page[len(sealed):], salted.Salt())
		return
	}
	binary.LittleEndian.PutUint32(page[PageSize-ReservedBytes:], s.sum(page, off))
}

// check reports whether a page is the one that was written at off. An encrypted one is
// decrypted in place, or destroyed if that fails.
func (s pageSums) check(page []byte, off int64) bool {
	if s.cipher != nil {
		const end = PageSize - seal.SaltSize
		salted := s.cipher.At(page[end:PageSize])
		_, err := salted.Open(page[:0], page[:end], 0, pageContext(off))
		clear(page[PageSize-EncryptedReserved : PageSize])
		return err == nil
	}
	return binary.LittleEndian.Uint32(page[PageSize-ReservedBytes:]) == s.sum(page, off)
}

// pageContext is what an encrypted page is bound to: its number.
func pageContext(off int64) []byte {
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
	binary.BigEndian.PutUint32(p[92:], 1) // the counter for which the size is valid
	p[100] = 13                           // an empty leaf of a table
	binary.BigEndian.PutUint16(p[105:], uint16(PageSize-reserved))
	return p
}

// sqliteSize returns the size of SQLite's database in bytes, as its first page
// has it.
func sqliteSize(first []byte) (int64, error) {
	pages := int64(binary.BigEndian.Uint32(first[28:]))
	if pages == 0 || string(first[:16]) != "SQLite format 3\x00" {
		return 0, fmt.Errorf("%w: the first one is not SQLite's", ErrPage)
	}
	return pages * PageSize, nil
}

// A disk that loses a write leaves an older page with a right checksum. The kernel's cache may hide that
// for a long time. Only a check of all tables finds such a page, and only at the moment when it reads it.
//
// But nobody else changes a file while a writer has it. So the writer remembers what each page was when it
// first read it or last wrote it, and takes anything else for damage. Tables that have passed one check
// then cannot go back unnoticed, for as long as the writer is open.

// ledger is that memory: four bytes for each page. A nil *ledger, which readers have, accepts everything.
type ledger struct {
	content int // the bytes of a page that are SQLite's

	mu   sync.Mutex
	sums []uint32 // by page; zero if it is not known

	salts atomic.Uint64 // of the present log, or zero
}

// accepts reports whether a page that was read is the known one. If none was known, this is it.
func (l *ledger) accepts(page []byte, off int64) bool {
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

// write calls put, which writes a page and may change its bytes. After an error the page is not known.
func (l *ledger) write(page []byte, off int64, put func() error) error {
	sum := l.sum(page)
	l.set(off, 0)
	err := put()
	if err == nil {
		l.set(off, sum)
	}
	return err
}

func (l *ledger) sum(page []byte) uint32 {
	return max(1, crc32.Checksum(page[:l.content], castagnoli()))
}

func (l *ledger) set(off int64, sum uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*l.entry(off) = sum
}

// entry returns the place of a page's sum. l.mu is held.
func (l *ledger) entry(off int64) *uint32 {
	page := int(off / PageSize)
	l.sums = append(l.sums, make([]uint32, max(0, page+1-len(l.sums)))...)
	return &l.sums[page]
}

// truncate drops the pages after a size.
func (l *ledger) truncate(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sums = l.sums[:min(len(l.sums), int(size/PageSize))]
}

// beginLog is told the salts of a new log.
func (l *ledger) beginLog(salts [8]byte) {
	l.salts.Store(binary.BigEndian.Uint64(salts[:]))
}

// acceptsFrame is accepts for a frame of the log. Those of an earlier log still match each other's checksums.
func (l *ledger) acceptsFrame(frame []byte) bool {
	if l == nil {
		return true
	}
	salts := binary.BigEndian.Uint64(frame[frameSalts:])
	return l.salts.CompareAndSwap(0, salts) || l.salts.Load() == salts
}

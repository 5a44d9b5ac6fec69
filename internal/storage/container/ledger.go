package container

import (
	"encoding/binary"
	"hash/crc32"
	"sync"
	"sync/atomic"
)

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

package catalog

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/ncruces/go-sqlite3"
)

// No index leads from a chunk to the manifests that have it, and a forget must find them all.
//
// So the one process that writes the tables keeps a coarse index in memory: for each block of neighboring
// chunks, the first and the last payload whose manifest has one of them. It adds each manifest before it inserts
// that, and reads the earlier ones once. It never takes one out, so the ranges can only be too wide.

// chunksInBlock gives that index less than a byte for each chunk.
const chunksInBlock = 64

// rowRange is the rows from first to last.
type rowRange struct{ first, last int64 }

// sharers is that index. It may be used concurrently. A nil *sharers knows nothing.
type sharers struct {
	mu       sync.Mutex
	blocks   map[int64]rowRange
	complete bool // it has the manifests of earlier writers too
}

// add notes some entries of a payload's manifest.
func (s *sharers) add(payload int64, entries []ChunkRef) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		r := s.blocks[e.Chunk/chunksInBlock]
		s.blocks[e.Chunk/chunksInBlock] = rowRange{min(cmp.Or(r.first, payload), payload), max(r.last, payload)}
	}
}

// of returns ranges of payloads, in order, that have all manifests with one of some chunks. It reports false
// if it lacks some manifests.
func (s *sharers) of(chunks map[int64]bool) (joined []rowRange, known bool) {
	if s == nil {
		return nil, false
	}
	found := make(map[rowRange]bool)
	s.mu.Lock()
	for chunk := range chunks {
		found[s.blocks[chunk/chunksInBlock]] = true
	}
	known = s.complete
	s.mu.Unlock()
	for _, r := range slices.SortedFunc(maps.Keys(found), func(a, b rowRange) int { return cmp.Compare(a.first, b.first) }) {
		n := len(joined)
		if n > 0 && r.first <= joined[n-1].last {
			joined[n-1].last = max(joined[n-1].last, r.last)
		} else {
			joined = append(joined, r)
		}
	}
	return joined, known
}

func (s *sharers) setComplete() {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.complete = true
	}
}

// eachSharer calls fn with each of some chunks and each payload whose manifest has it. fn may delete from chunks.
func (v *View) eachSharer(chunks map[int64]bool, fn func(payload, chunk int64)) error {
	index := v.conn.sharers
	ranges, known := index.of(chunks)
	if !known {
		ranges = []rowRange{{0, Live}}
	}
	row := func(s *sqlite3.Stmt) (bool, error) {
		payload, start, encoded := s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnRawBlob(2)
		if segmentSum(payload, start, encoded).sum() != s.ColumnInt64(3) {
			return false, corrupt("manifest of payload row %d: row checksum differs", payload)
		}
		entries, err := decodeEntries(encoded, start)
		if !known {
			index.add(payload, entries)
		}
		for _, e := range entries {
			if chunks[e.Chunk] {
				fn(payload, e.Chunk)
			}
		}
		return true, err
	}
	for _, r := range ranges {
		err := v.conn.query(`SELECT payload, start, entries, crc FROM manifest WHERE payload BETWEEN ? AND ?`, row, r.first, r.last)
		if err != nil {
			return err
		}
	}
	if !known && v.conn.sq.TxnState("main") != sqlite3.TXN_WRITE { // a Tx may have removed some, and yet fail
		index.setComplete()
	}
	return nil
}

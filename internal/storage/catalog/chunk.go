package catalog

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Chunk is a stored piece of payloads.
type Chunk struct {
	ID     int64 // row id
	Digest digest.Digest
	Offset int64 // of its record in the file
	Size   int64 // in bytes
	// Stored is how many bytes the record has for them: Size, or fewer when they
	// are compressed.
	Stored int64
}

// Local reports whether the file has the chunk. A chunk missing from a partial file has
// offset 0, where no record can be.
func (c *Chunk) Local() bool { return c.Offset != 0 }

// Kept returns how many bytes the file has for the chunk.
func (c *Chunk) Kept() int64 {
	if !c.Local() {
		return 0
	}
	return c.Stored
}

// sizeBits is how many bits of the size column are the chunk's size. The bits above are
// Stored when that is less, and otherwise zeros, as in all rows of tables before
// version 3.
const (
	sizeBits = 32
	sizeMask = 1<<sizeBits - 1
)

// sizes returns the value of the size column.
func (c *Chunk) sizes() int64 {
	if c.Stored == c.Size {
		return c.Size
	}
	return c.Stored<<sizeBits | c.Size
}

// setSizes is the reverse of sizes, and reports whether the sizes are valid.
func (c *Chunk) setSizes(column int64) bool {
	c.Size, c.Stored = column&sizeMask, column>>sizeBits
	if c.Stored == 0 {
		c.Stored = c.Size
		return c.Size > 0
	}
	return column > 0 && c.Stored < c.Size
}

func (c *Chunk) sum() *rowsum {
	return newRowsum('c').ints(c.ID, c.Offset, c.sizes()).bytes(c.Digest[:])
}

// scanChunk reads a row of selectChunks.
func scanChunk(s *sqlite3.Stmt, c *Chunk) error {
	c.ID = s.ColumnInt64(0)
	digest := s.ColumnRawBlob(1)
	if len(digest) != 32 {
		return corrupt("chunk row %d: digest of %d bytes", c.ID, len(digest))
	}
	copy(c.Digest[:], digest)
	c.Offset = s.ColumnInt64(2)
	if !c.setSizes(s.ColumnInt64(3)) || c.sum().sum() != s.ColumnInt64(4) || c.Offset < 0 {
		return corrupt("chunk row %d: row checksum differs", c.ID)
	}
	return nil
}

// OnlyChunks returns, for each of some rows of payloads, the chunk that is all of it. It is the zero
// Chunk for a payload of none or several, and where a row is damaged: reading the payload tells.
// One join serves many payloads.
func (v *View) OnlyChunks(payloads []int64) ([]Chunk, error) {
	const (
		eight = `?, ?, ?, ?, ?, ?, ?, ?`
		width = 32
		query = `SELECT c.id, p.digest, c.offset, c.size, c.crc, p.id FROM payload p JOIN chunk c ON c.id = p.chunk
			WHERE iif(length(c.digest) = 32, c.digest = p.digest, c.id + CAST(c.digest AS INTEGER) = p.id)
			AND p.id IN (` + eight + `, ` + eight + `, ` + eight + `, ` + eight + `)`
	)
	chunks := make([]Chunk, len(payloads))
	args := make([]any, width)
	for from := 0; from < len(payloads); from += width {
		some := payloads[from:min(from+width, len(payloads))]
		clear(args)
		for i, row := range some {
			args[i] = row
		}
		err := v.conn.query(query, func(s *sqlite3.Stmt) (bool, error) {
			var c Chunk
			whole := scanChunk(s, &c) == nil
			found := s.ColumnInt64(5)
			for i, row := range some {
				if whole && row == found {
					chunks[from+i] = c
				}
			}
			return true, nil
		}, args...)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return nil, err
		}
	}
	return chunks, nil
}

// ChunkTotals are sums over all stored chunks.
type ChunkTotals struct {
	Chunks int64
	Bytes  int64 // their total size
	Stored int64 // their size as stored
	// Missing and MissingBytes count the chunks that the file lacks.
	Missing, MissingBytes int64
}

// ChunkTotals adds up the rows of all stored chunks; see also [View.Totals].
func (v *View) ChunkTotals() (t ChunkTotals, err error) {
	err = v.conn.query(`SELECT count(*), coalesce(sum(size & 0xFFFFFFFF), 0),
		coalesce(sum(CASE WHEN offset = 0 THEN 0 WHEN size >> 32 = 0 THEN size ELSE size >> 32 END), 0),
		coalesce(sum(offset = 0), 0), coalesce(sum(CASE offset WHEN 0 THEN size ELSE 0 END), 0) FROM chunk`,
		func(s *sqlite3.Stmt) (bool, error) {
			t = ChunkTotals{s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnInt64(2), s.ColumnInt64(3), s.ColumnInt64(4)}
			return false, nil
		})
	return t, err
}

// PutChunk adds a chunk's row and sets its ID.
func (t *Tx) PutChunk(c *Chunk) (err error) {
	if c.ID, err = t.nextRow(kindChunk); err != nil {
		return err
	}
	return t.putChunk(c, c.Digest[:])
}

// putChunk adds a chunk's row under its ID, with what stands for its digest.
func (t *Tx) putChunk(c *Chunk, digestColumn []byte) error {
	defer t.account(t.conn.sq.TotalChanges())
	if err := t.allow(c); err != nil {
		return err
	}
	t.hasRow(kindChunk, c.ID)
	if len(digestColumn) == len(c.Digest) { // otherwise its payload has the digest
		t.digests.add(c.Digest)
	}
	t.added += c.Kept()
	if t.unflushed && c.Local() {
		t.toCarry = append(t.toCarry, *c)
	}
	t.conn.uncommitted.countChunk(c, 1)
	return t.conn.exec(`INSERT INTO chunk(id, digest, offset, size, crc) VALUES(?, ?, ?, ?, ?)`,
		c.ID, digestColumn, c.Offset, c.sizes(), c.sum().sum())
}

// MoveChunk points a chunk's row at another record of the same bytes, which
// stores them in stored bytes.
func (t *Tx) MoveChunk(id, offset, stored int64) error {
	c, err := t.Chunk(id)
	if err != nil {
		return err
	}
	return t.MoveKnownChunk(&c, offset, stored)
}

// MoveKnownChunk is MoveChunk for a caller that has read the row, which has not changed since.
func (t *Tx) MoveKnownChunk(old *Chunk, offset, stored int64) error {
	c := *old
	c.Offset, c.Stored = offset, stored
	if err := t.allow(&c); err != nil {
		return err
	}
	t.conn.uncommitted.countChunk(old, -1)
	t.conn.uncommitted.countChunk(&c, 1)
	return t.conn.exec(`UPDATE chunk SET offset = ?, size = ?, crc = ? WHERE id = ?`, offset, c.sizes(), c.sum().sum(), c.ID)
}

// allow raises the tables to version 3 before the first compressed chunk is referenced:
// older software must not accept them.
func (t *Tx) allow(c *Chunk) error {
	if c.Size < 0 || c.Size > sizeMask || c.Stored <= 0 || c.Stored > c.Size {
		return corrupt("chunk %v of %d bytes cannot have %d stored", c.Digest, c.Size, c.Stored)
	}
	if c.Stored == c.Size {
		return nil
	}
	return t.makeCompressed()
}

// makeCompressed raises tables of an older version to compressedVersion.
func (t *Tx) makeCompressed() error { return t.raise(compressedVersion, setCompressedVersion) }

// HasMoreChunks reports whether there are more than n chunks. It reads at most n+1 rows, and
// takes damage among them for more.
func (v *View) HasMoreChunks(n int64) (more bool, err error) {
	newest, err := v.conn.number(`SELECT max(id) FROM chunk`)
	if err != nil || newest <= n {
		return false, err
	}
	err = v.conn.query(`SELECT 1 FROM chunk NOT INDEXED LIMIT 1 OFFSET ?`, func(*sqlite3.Stmt) (bool, error) {
		more = true
		return false, nil
	}, n)
	if errors.Is(err, ErrCorrupt) {
		return true, nil
	}
	return more, err
}

// EveryChunk is [View.Chunks] for a caller that takes all other space for free: it begins with
// [View.CheckNoChunkIsMissing]. It fails soon after ctx ends.
func (v *View) EveryChunk(ctx context.Context, fn func(*Chunk) bool) error {
	return v.conn.until(ctx, func() error {
		if err := v.CheckNoChunkIsMissing(); err != nil {
			return err
		}
		return v.Chunks(0, fn)
	})
}

// LastChunk returns the chunk whose record has the highest offset in the file. No index has the
// offsets, so it reads them all.
func (v *View) LastChunk() (c Chunk, found bool, err error) {
	// To pass over a row is several times quicker than to sort it, and one of the newest is mostly far back.
	const (
		bound = `SELECT max(offset) FROM (SELECT offset FROM chunk ORDER BY id DESC LIMIT 64)`
		last  = `SELECT id FROM chunk WHERE offset >= (` + bound + `) ORDER BY offset DESC LIMIT 1`
	)
	var id int64
	err = v.conn.query(last, func(s *sqlite3.Stmt) (bool, error) {
		id, found = s.ColumnInt64(0), true
		return false, nil
	})
	if err == nil && found {
		c, err = v.Chunk(id)
	}
	return c, found, err
}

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

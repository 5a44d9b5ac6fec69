package catalog

import (
	"encoding/binary"
	"hash/crc32"
	"sync"

	"github.com/ncruces/go-sqlite3"
)

// rowKind identifies the table that a row id belongs to.
type rowKind int64

// The rowKind values are stored in the file, so they must never change.
const (
	kindChunk rowKind = iota + 1
	kindPayload
	// kindUnlistedForget belongs to no table. A row of this kind in the removed table records that something was
	// forgotten that no range of forgotten revisions accounts for.
	kindUnlistedForget
)

// nextRowID returns an id that no row of this kind has or ever had. Ids must not be reused, because caches and
// streams identify chunks by id.
func (t *Tx) nextRowID(kind rowKind) (int64, error) {
	if t.maxRowIDs[kind] == 0 {
		query := `SELECT max(id) FROM chunk`
		if kind == kindPayload {
			query = `SELECT max(id) FROM payload`
		}
		last, err := t.conn.queryInt(query)
		if err != nil {
			return 0, err
		}
		removed, err := t.maxRemovedID(kind)
		if err != nil {
			return 0, err
		}
		t.maxRowIDs[kind] = max(last, removed)
	}
	return t.maxRowIDs[kind] + 1, nil
}

// trackRowID updates the cached largest id of a kind of row, after a row was inserted or deleted.
func (t *Tx) trackRowID(kind rowKind, id int64) {
	if t.maxRowIDs[kind] != 0 { // if nothing is cached, the next query sees the row
		t.maxRowIDs[kind] = max(t.maxRowIDs[kind], id)
	}
}

// maxRemovedID returns the largest id of a deleted row of this kind, or 0.
func (v *View) maxRemovedID(kind rowKind) (id int64, err error) {
	err = v.conn.query(`SELECT id, crc FROM removed WHERE kind = ?`, func(s *sqlite3.Stmt) (bool, error) {
		id = s.ColumnInt64(0)
		if removedChecksum(kind, id).sum() != s.ColumnInt64(1) {
			return false, corrupt("largest removed row of kind %d: row checksum differs", kind)
		}
		return false, nil
	}, int64(kind))
	return id, err
}

func removedChecksum(kind rowKind, id int64) *rowChecksum {
	return newRowChecksum('r').ints(int64(kind), id)
}

// retireRowID records that a row is about to be deleted, so that its id is never reused. Call it before the
// statement that deletes the row.
func (t *Tx) retireRowID(kind rowKind, id int64) error {
	largest, err := t.maxRemovedID(kind)
	if err != nil || largest >= id {
		return err
	}
	t.trackRowID(kind, id)
	return t.conn.exec(`INSERT OR REPLACE INTO removed(kind, id, crc) VALUES(?, ?, ?)`,
		int64(kind), id, removedChecksum(kind, id).sum())
}

// DropChunk removes a chunk's row. No manifest may reference it when the Tx ends. Its id is
// not used again.
func (t *Tx) DropChunk(id int64) error {
	if err := t.retireRowID(kindChunk, id); err != nil {
		return err
	}
	err := t.conn.query(`SELECT offset, size FROM chunk WHERE id = ?`, func(s *sqlite3.Stmt) (bool, error) {
		c := Chunk{Offset: s.ColumnInt64(0)}
		c.setSizes(s.ColumnInt64(1))
		t.conn.uncommittedTotals.countChunk(&c, -1)
		return false, nil
	}, id)
	if err != nil {
		return err
	}
	return t.conn.exec(`DELETE FROM chunk WHERE id = ?`, id)
}

// DropPayload removes a payload's row and its manifest. No node or version may
// reference it. Its id is not used again.
func (t *Tx) DropPayload(id int64) error {
	t.payloadCache = nil
	if err := t.retireRowID(kindPayload, id); err != nil {
		return err
	}
	if err := t.copyDigestToChunk(id); err != nil {
		return err
	}
	if err := t.conn.exec(`DELETE FROM manifest WHERE payload = ?`, id); err != nil {
		return err
	}
	err := t.conn.query(`SELECT size FROM payload WHERE id = ?`, func(s *sqlite3.Stmt) (bool, error) {
		t.conn.uncommittedTotals.countPayload(s.ColumnInt64(0), -1)
		return false, nil
	}, id)
	if err != nil {
		return err
	}
	return t.conn.exec(`DELETE FROM payload WHERE id = ?`, id)
}

// rowChecksum collects the bytes that a row's checksum covers: a letter for the table, then the columns. It comes
// from a pool, because crc32 makes the buffer escape to the heap and lookups are frequent.
type rowChecksum struct{ buf []byte }

// rowChecksumPool recycles rowChecksum buffers. It holds no state that affects results.
var rowChecksumPool = sync.Pool{New: func() any { return new(rowChecksum) }}

func newRowChecksum(table byte) *rowChecksum {
	s := rowChecksumPool.Get().(*rowChecksum)
	s.buf = append(s.buf[:0], table)
	return s
}

func (s *rowChecksum) ints(values ...int64) *rowChecksum {
	for _, v := range values {
		s.buf = binary.LittleEndian.AppendUint64(s.buf, uint64(v))
	}
	return s
}

func (s *rowChecksum) text(v string) *rowChecksum {
	s.buf = append(s.ints(int64(len(v))).buf, v...)
	return s
}

func (s *rowChecksum) bytes(b []byte) *rowChecksum {
	s.buf = append(s.ints(int64(len(b))).buf, b...)
	return s
}

// sum returns the checksum; s must not be used afterwards.
func (s *rowChecksum) sum() int64 {
	crc := crc32.Checksum(s.buf, crc32.MakeTable(crc32.Castagnoli))
	if cap(s.buf) <= 64<<10 {
		rowChecksumPool.Put(s)
	}
	return int64(crc)
}

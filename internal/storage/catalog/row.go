package catalog

import (
	"encoding/binary"
	"hash/crc32"
	"sync"

	"github.com/ncruces/go-sqlite3"
)

// rowKind says to which table, of those with row ids, an id belongs.
type rowKind int64

// The kinds are in the file: they never change.
const (
	kindChunk rowKind = iota + 1
	kindPayload
	// kindUnnamed is no table's: its row says that payloads were forgotten without any revision.
	kindUnnamed
)

// nextRow returns an id that no row has or ever had, since caches and streams
// identify chunks by it.
func (t *Tx) nextRow(kind rowKind) (int64, error) {
	if t.rows[kind] == 0 {
		query := `SELECT max(id) FROM chunk`
		if kind == kindPayload {
			query = `SELECT max(id) FROM payload`
		}
		last, err := t.conn.number(query)
		if err != nil {
			return 0, err
		}
		removed, err := t.removedRow(kind)
		if err != nil {
			return 0, err
		}
		t.rows[kind] = max(last, removed)
	}
	return t.rows[kind] + 1, nil
}

// hasRow notes the id of a row that was added or removed.
func (t *Tx) hasRow(kind rowKind, id int64) {
	if t.rows[kind] != 0 { // otherwise the next query sees it
		t.rows[kind] = max(t.rows[kind], id)
	}
}

// removedRow returns the largest id of a row that was removed, or 0.
func (v *View) removedRow(kind rowKind) (id int64, err error) {
	err = v.conn.query(`SELECT id, crc FROM removed WHERE kind = ?`, func(s *sqlite3.Stmt) (bool, error) {
		id = s.ColumnInt64(0)
		if removedSum(kind, id).sum() != s.ColumnInt64(1) {
			return false, corrupt("largest removed row of kind %d: row checksum differs", kind)
		}
		return false, nil
	}, int64(kind))
	return id, err
}

func removedSum(kind rowKind, id int64) *rowsum { return newRowsum('r').ints(int64(kind), id) }

// removeRow notes that a row is about to be removed. Call it before the statement that
// removes it.
func (t *Tx) removeRow(kind rowKind, id int64) error {
	largest, err := t.removedRow(kind)
	if err != nil || largest >= id {
		return err
	}
	t.hasRow(kind, id)
	return t.conn.exec(`INSERT OR REPLACE INTO removed(kind, id, crc) VALUES(?, ?, ?)`,
		int64(kind), id, removedSum(kind, id).sum())
}

// DropChunk removes a chunk's row. No manifest may reference it when the Tx ends. Its id is
// not used again.
func (t *Tx) DropChunk(id int64) error {
	if err := t.removeRow(kindChunk, id); err != nil {
		return err
	}
	err := t.conn.query(`SELECT offset, size FROM chunk WHERE id = ?`, func(s *sqlite3.Stmt) (bool, error) {
		c := Chunk{Offset: s.ColumnInt64(0)}
		c.setSizes(s.ColumnInt64(1))
		t.conn.uncommitted.countChunk(&c, -1)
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
	t.published = nil
	if err := t.removeRow(kindPayload, id); err != nil {
		return err
	}
	if err := t.handOverDigest(id); err != nil {
		return err
	}
	if err := t.conn.exec(`DELETE FROM manifest WHERE payload = ?`, id); err != nil {
		return err
	}
	err := t.conn.query(`SELECT size FROM payload WHERE id = ?`, func(s *sqlite3.Stmt) (bool, error) {
		t.conn.uncommitted.countPayload(s.ColumnInt64(0), -1)
		return false, nil
	}, id)
	if err != nil {
		return err
	}
	return t.conn.exec(`DELETE FROM payload WHERE id = ?`, id)
}

// rowsum collects what the checksum of a row covers: its table's letter, then
// its columns. Its buffer comes from a pool, since crc32 makes it escape and
// look-ups are many.
type rowsum struct{ buf []byte }

// sums is that pool: a cache without state.
var sums = sync.Pool{New: func() any { return new(rowsum) }}

func newRowsum(table byte) *rowsum {
	s := sums.Get().(*rowsum)
	s.buf = append(s.buf[:0], table)
	return s
}

func (s *rowsum) ints(values ...int64) *rowsum {
	for _, v := range values {
		s.buf = binary.LittleEndian.AppendUint64(s.buf, uint64(v))
	}
	return s
}

func (s *rowsum) text(v string) *rowsum {
	s.buf = append(s.ints(int64(len(v))).buf, v...)
	return s
}

func (s *rowsum) bytes(b []byte) *rowsum {
	s.buf = append(s.ints(int64(len(b))).buf, b...)
	return s
}

// sum returns the checksum; s must not be used afterwards.
func (s *rowsum) sum() int64 {
	crc := crc32.Checksum(s.buf, crc32.MakeTable(crc32.Castagnoli))
	if cap(s.buf) <= 64<<10 {
		sums.Put(s)
	}
	return int64(crc)
}

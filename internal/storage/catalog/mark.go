package catalog

import (
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// RecordDigest returns the SHA-256 of the beginning of a transaction's record,
// its id and time, and whether there is such a transaction. It distinguishes
// histories that diverged after a copy. The facts are left out, since some may
// be forgotten.
func (v *View) RecordDigest(id int64) (d digest.Digest, found bool, err error) {
	err = v.conn.query(`SELECT record FROM log WHERE id = ?1 AND id <= ?2`,
		func(s *sqlite3.Stmt) (bool, error) {
			found = true
			head, _ := splitRecord(s.ColumnRawBlob(0))
			d = sha256.Sum256(head[min(1, len(head)):]) // without the version
			return false, nil
		}, id, v.at)
	return d, found, err
}

// TransactionsAfter returns how many transactions are later than a revision.
func (v *View) TransactionsAfter(revision int64) (int64, error) {
	return v.conn.number(`SELECT count(*) FROM log WHERE id > ?1 AND id <= ?2`, revision, v.at)
}

// Times calls fn with the transactions' ids and times, the last one first, until
// fn returns false.
func (v *View) Times(fn func(id int64, at time.Time) bool) error {
	return v.heads(func(h *recordHead) bool { return fn(h.id, h.at) })
}

// Time returns when a transaction was committed, and whether there is one of that id.
func (v *View) Time(id int64) (at time.Time, found bool, err error) {
	past := View{v.conn, min(id, v.at)}
	err = past.heads(func(h *recordHead) bool {
		at, found = h.at, h.id == id
		return false
	})
	return at, found, err
}

// recordHead is what the beginning of a transaction's record says.
type recordHead struct {
	id int64
	at time.Time
	// about is false if the first fact is known to be about a node.
	about bool
}

// heads calls fn with the heads of the log's records, the last one first, until fn
// returns false.
func (v *View) heads(fn func(*recordHead) bool) error { return v.headsBetween(0, v.at, fn) }

// headsBetween is heads for the transactions from first to last.
func (v *View) headsBetween(first, last int64, fn func(*recordHead) bool) error {
	return v.conn.query(`SELECT id, iif(length(record) < ?1, substr(record, 1, ?2), NULL) FROM log WHERE id BETWEEN ?3 AND ?4 ORDER BY id DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			d := recordDecoder{b: append([]byte(nil), s.ColumnRawBlob(1)...)}
			if s.ColumnType(1) == sqlite3.NULL {
				var err error
				if d.b, err = v.conn.headOfLong(s.ColumnInt64(0)); err != nil {
					return false, err
				}
			}
			version, id := d.byte(), int64(d.uvarint())
			at := d.varint()
			if d.bad || version != recordVersion && !isPacked(version) || id != s.ColumnInt64(0) {
				return false, corrupt("transaction %d: its record is malformed", s.ColumnInt64(0))
			}
			about := isPacked(version) || d.uvarint() == 0 || d.uvarint() == uint64(Root)
			return fn(&recordHead{id, time.Unix(0, at), about}), nil
		}, int64(leastPacked), int64(headSize), first, last)
}

// headSize is more than what comes before the first fact's attribute in a record, in bytes.
const headSize = 48

// headOfLong returns the beginning of a record that overflows its page. A query would read all of it.
func (c *conn) headOfLong(id int64) ([]byte, error) {
	blob, err := c.sq.OpenBlob("main", "log", "record", id, false)
	if err != nil {
		return nil, c.translate(err)
	}
	head := make([]byte, headSize)
	_, err = io.ReadFull(blob, head)
	return head, c.translate(errors.Join(err, blob.Close()))
}

// TouchedAfter reports whether a transaction after a revision is about a node,
// not only about the database. A forgotten one may have been.
func (v *View) TouchedAfter(revision int64) (touched bool, err error) {
	if gaps, err := v.Gaps(); err != nil || gaps.After(revision-1) {
		return true, err
	}
	err = v.Transactions(revision+1, func(t *Transaction) bool {
		touched = t.ofNodes()
		return !touched
	})
	return touched, err
}

// ofNodes reports whether a transaction is about a node, not only about the
// database.
func (t *Transaction) ofNodes() bool {
	return slices.ContainsFunc(t.Facts, func(f Fact) bool { return f.Entity != Root || f.Attribute == AttributePurge })
}

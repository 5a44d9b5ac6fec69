package catalog

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Position says how far tables reach: the largest id of each kind of row,
// removed ones included. Zero stands for none.
type Position struct {
	Transaction, Chunk, Payload int64
	// Forgets counts the forgets that changed earlier rows.
	Forgets int64
}

// Reaches reports whether a position is at or beyond another in each of its numbers.
func (p Position) Reaches(other Position) bool {
	return p.Transaction >= other.Transaction && p.Chunk >= other.Chunk && p.Payload >= other.Payload && p.Forgets >= other.Forgets
}

// WithoutChunks returns the numbers of a position that never go back.
func (p Position) WithoutChunks() Position {
	p.Chunk = 0
	return p
}

// Position returns the tables' current position.
func (v *View) Position() (p Position, err error) {
	if p.Transaction, err = v.conn.number(`SELECT max(id) FROM log`); err != nil {
		return p, err
	}
	if p.Chunk, err = v.conn.number(`SELECT max(id) FROM chunk`); err != nil {
		return p, err
	}
	if p.Payload, err = v.conn.number(`SELECT max(id) FROM payload`); err != nil {
		return p, err
	}
	if there, err := v.hasTable(`removed`); err != nil || !there {
		return p, err
	}
	last, _, err := v.lastForget()
	if p.Forgets = last.last; err != nil {
		return p, err
	}
	chunk, err := v.removedRow(kindChunk)
	if err != nil {
		return p, err
	}
	payload, err := v.removedRow(kindPayload)
	p.Chunk, p.Payload = max(p.Chunk, chunk), max(p.Payload, payload)
	return p, err
}

func (v *View) hasTable(name string) (there bool, err error) {
	err = v.conn.query(`SELECT 1 FROM sqlite_schema WHERE type = 'table' AND CAST(name AS BLOB) = ?`,
		func(*sqlite3.Stmt) (bool, error) { there = true; return false, nil }, []byte(name))
	return there, err
}

// Records calls fn with the encoded transactions whose id is at least from, in
// order, until fn returns false. A record is valid within the call.
func (v *View) Records(from int64, fn func(id int64, record []byte) bool) error {
	return v.conn.query(`SELECT `+logColumns+` FROM log WHERE id >= ?1 AND id <= ?2 ORDER BY id`,
		func(s *sqlite3.Stmt) (bool, error) {
			id, record, err := v.conn.scanLog(s)
			if err != nil {
				return false, err
			}
			return fn(id, record), nil
		}, from, v.at)
}

// FindChunk returns a chunk by row id, and whether there is one.
func (v *View) FindChunk(id int64) (c Chunk, found bool, err error) {
	err = v.Chunks(id-1, func(at *Chunk) bool {
		c, found = *at, at.ID == id
		return false
	})
	return c, found, err
}

// FindPayload returns a payload by row id, and whether there is one.
func (v *View) FindPayload(id int64) (p Payload, found bool, err error) {
	err = v.Payloads(id-1, func(at *Payload) bool {
		p, found = *at, at.ID == id
		return false
	})
	return p, found, err
}

// LastNamed returns the row of the last payload that a node or a version references, or zero.
func (v *View) LastNamed() (int64, error) {
	return v.conn.number(`SELECT max(
		coalesce((SELECT max(payload) FROM node WHERE payload IS NOT NULL), 0),
		coalesce((SELECT max(payload) FROM version WHERE payload IS NOT NULL), 0))`)
}

// Manifest is a payload with all of its entries.
type Manifest struct {
	Row     int64
	Digest  digest.Digest
	Size    int64 // in bytes
	Entries []ChunkRef
}

// Equal reports whether two payloads have the same row, digest and chunks.
func (m *Manifest) Equal(other *Manifest) bool {
	return m.Row == other.Row && m.Digest == other.Digest && slices.Equal(m.Entries, other.Entries)
}

// LastChunk returns the largest row among the payload's chunks, or zero.
func (m *Manifest) LastChunk() (row int64) {
	for _, e := range m.Entries {
		row = max(row, e.Chunk)
	}
	return row
}

// Replay adds chunks and publishes payloads under the row ids that they have elsewhere.
func (t *Tx) Replay(chunks []Chunk, payloads []Manifest) (err error) {
	single := make(map[int64]*Manifest) // by the row of their only chunk
	for i, m := range payloads {
		if len(m.Entries) == 1 {
			single[m.Entries[0].Chunk] = &payloads[i]
		}
	}
	for _, c := range chunks {
		if m := single[c.ID]; m != nil && m.Digest == c.Digest {
			err = t.putBorrower(&c, m.Row)
		} else {
			err = t.putChunk(&c, c.Digest[:])
		}
		if err != nil {
			return err
		}
	}
	for _, m := range payloads {
		if err := t.putPayload(&Payload{ID: m.Row, Digest: m.Digest, Size: m.Size}, slices.Values(m.Entries)); err != nil {
			return err
		}
	}
	return nil
}

// SkipTo makes the ids of the next chunks and payloads start beyond a position, as if
// rows up to it had existed and been removed.
func (t *Tx) SkipTo(to Position) error {
	at, err := t.Position()
	if err == nil && at.Chunk < to.Chunk {
		err = t.removeRow(kindChunk, to.Chunk)
	}
	if err == nil && at.Payload < to.Payload {
		err = t.removeRow(kindPayload, to.Payload)
	}
	return err
}

// Origin names the database of which the tables are a replica.
type Origin struct {
	URL      string
	Identity [16]byte
}

func (o *Origin) sum() *rowsum { return newRowsum('o').text(o.URL).bytes(o.Identity[:]) }

// Origin returns the database of which the tables are a replica, and whether they
// are one.
func (v *View) Origin() (o Origin, found bool, err error) {
	if there, err := v.hasTable(`origin`); err != nil || !there {
		return o, false, err
	}
	err = v.conn.query(`SELECT url, identity, crc FROM origin WHERE id = 1`, func(s *sqlite3.Stmt) (bool, error) {
		found = true
		o.URL = string(s.ColumnRawBlob(0))
		if n := copy(o.Identity[:], s.ColumnRawBlob(1)); n != len(o.Identity) || o.sum().sum() != s.ColumnInt64(2) {
			return false, corrupt("origin: row checksum differs")
		}
		return false, nil
	})
	return o, found, err
}

// SetOrigin records which database the tables replicate.
func (t *Tx) SetOrigin(o Origin) error {
	err := t.conn.sq.Exec(`CREATE TABLE IF NOT EXISTS origin(
		id       INTEGER PRIMARY KEY,
		url      BLOB NOT NULL,
		identity BLOB NOT NULL,
		crc      INTEGER NOT NULL
	) STRICT`)
	if err != nil {
		return translate(err)
	}
	return t.conn.exec(`INSERT OR REPLACE INTO origin(id, url, identity, crc) VALUES(1, ?, ?, ?)`,
		[]byte(o.URL), o.Identity[:], o.sum().sum())
}

// RemoveOrigin removes the record of which database the tables replicate. A partial file keeps it,
// since some of its content is only there.
func (t *Tx) RemoveOrigin() error {
	if partial, err := t.IsPartial(); err != nil || partial {
		return err
	}
	if there, err := t.hasTable(`origin`); err != nil || !there {
		return err
	}
	return t.conn.exec(`DELETE FROM origin`)
}

// IsBlank reports whether the tables have never had a node, nor any content. They may have a policy.
func (v *View) IsBlank() (bool, error) {
	at, err := v.Position()
	if err != nil || at.Payload > 0 {
		return false, err
	}
	// Nodes and commits take their ids from one sequence, so a node leaves a gap.
	next := int64(1)
	err = v.Records(next, func(id int64, _ []byte) bool {
		if id != next {
			return false
		}
		next++
		return true
	})
	return next > at.Transaction, err
}

// A live file is a partial one that takes only commits which its bucket has: that of replicate --live.
//
// The mark is a trigger on each table that every such commit adds to. This software turns triggers off, and
// leaves the rule to the commit queue. Releases up to c762c764 run them, and so cannot write to the file.

// liveTriggers formats a statement for each of those tables.
func liveTriggers(format string) (statements string) {
	for _, table := range []string{"log", "payload", "removed"} {
		statements += fmt.Sprintf(format, table)
	}
	return statements
}

// MakeLive marks partial tables as live. MakeWhole ends that.
func (t *Tx) MakeLive() error {
	t.OnCommit(func() { t.live.Store(true) })
	return translate(t.conn.sq.Exec(liveTriggers(`CREATE TRIGGER IF NOT EXISTS live_%[1]s BEFORE INSERT ON %[1]s BEGIN
		SELECT RAISE(ABORT, 'this file belongs to stardust replicate --live, and only release 0.7 or later can write to it'); END;`)))
}

func (t *Tx) endLive() error {
	t.OnCommit(func() { t.live.Store(false) })
	return translate(t.conn.sq.Exec(liveTriggers(`DROP TRIGGER IF EXISTS live_%s;`)))
}

// IsLive reports whether the tables are live. A reader's answer is that of the time when it opened them.
func (c *Catalog) IsLive() bool { return c.live.Load() }

// IsLive is that of the catalog.
func (t *Tx) IsLive() bool { return t.live.Load() }

// isLive looks for the mark. A backup by an earlier release has the triggers, but is not partial.
func (v *View) isLive() (bool, error) {
	found, err := v.conn.number(`SELECT count(*) FROM sqlite_schema WHERE name IN ('live_log', 'place')`)
	return found == 2, err
}

// settingConsistent is "true" if the reads of a live file must see all that its bucket has.
const settingConsistent = "consistent"

// IsConsistent returns that setting.
func (v *View) IsConsistent() (bool, error) {
	value, err := v.Setting(settingConsistent)
	return value == "true", err
}

// SetConsistent stores it.
func (t *Tx) SetConsistent(on bool) error {
	was, err := t.IsConsistent()
	if err != nil || was == on {
		return err
	}
	return t.SetSetting(settingConsistent, strconv.FormatBool(on))
}

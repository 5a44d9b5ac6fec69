package catalog

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// The journal counts a file's forgets, and lists which rows the latest of them changed. From it
// a push makes the [Removal] that a replica needs. It holds numbers, and neither names nor content.

// ForgetID tells a forget from those of the same number in other files.
type ForgetID [8]byte

// journalBytes bounds the journal, whose newest entry always stays.
const journalBytes = 1 << 20

const journalTable = `
CREATE TABLE IF NOT EXISTS journal(
	last    INTEGER PRIMARY KEY,
	first   INTEGER NOT NULL,
	id      BLOB NOT NULL,
	gaps    INTEGER NOT NULL,
	through INTEGER NOT NULL,
	changes BLOB NOT NULL,
	crc     INTEGER NOT NULL
) STRICT;
`

// journalEntry takes the count of forgets from first to last. If the two are equal, what the
// forgets changed is not known.
type journalEntry struct {
	first, last int64
	id          ForgetID
	gaps        int64 // see gapsSum
	through     int64 // the changes to later transactions are not listed
	changes     []byte
	resumes     bool // it is of a forget's later step; this is not stored
}

func (e *journalEntry) sum() *rowsum {
	return newRowsum('j').ints(e.first, e.last, e.gaps, e.through).bytes(e.id[:]).bytes(e.changes)
}

// changes are the rows that a forget changed or removed.
type changes struct {
	records          []changedRecord // ascending
	payloads, chunks []int64
	purge            bool
}

// changedRecord is a transaction that was removed, or whose facts about some entities changed.
type changedRecord struct {
	id       int64
	was      uint64 // see ShortSum
	entities []int64
}

// ShortSum returns the beginning of a record's SHA-256.
func ShortSum(sum [sha256.Size]byte) uint64 { return binary.LittleEndian.Uint64(sum[:]) }

func (c *changes) encode() []byte {
	out := []byte{0}
	if c.purge {
		out[0] = 1
	}
	out = binary.AppendUvarint(AppendIDs(AppendIDs(out, c.payloads), c.chunks), uint64(len(c.records)))
	for _, r := range c.records {
		out = binary.LittleEndian.AppendUint64(binary.AppendUvarint(out, uint64(r.id)), r.was)
		out = AppendIDs(out, r.entities)
	}
	return out
}

func decodeChanges(b []byte) (*changes, error) {
	d := recordDecoder{b: b}
	c := &changes{purge: d.byte() == 1, payloads: d.ids(), chunks: d.ids()}
	for n := d.uvarint(); n > 0 && !d.bad; n-- {
		c.records = append(c.records, changedRecord{d.id(), d.uint64(), d.ids()})
	}
	if d.bad || len(d.b) > 0 {
		return nil, corrupt("malformed entry of the journal of forgets")
	}
	return c, nil
}

// AppendIDs appends a count and the differences of ids, which ascend.
func AppendIDs(out []byte, ids []int64) []byte {
	out = binary.AppendUvarint(out, uint64(len(ids)))
	next := int64(0)
	for _, id := range ids {
		out, next = binary.AppendUvarint(out, uint64(id-next)), id+1
	}
	return out
}

// ids is the reverse of AppendIDs.
func (d *recordDecoder) ids() (ids []int64) {
	for n, next := d.uvarint(), int64(0); n > 0 && !d.bad; n-- {
		step := d.uvarint()
		if d.bad = d.bad || step >= uint64(forever-next); !d.bad {
			ids, next = append(ids, next+int64(step)), next+int64(step)+1
		}
	}
	return ids
}

func (d *recordDecoder) uint64() uint64 {
	if b := d.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// journal calls fn with the entries, the newest first, until fn returns false. Their changes are
// valid within the call.
func (v *View) journal(fn func(*journalEntry) (bool, error)) error {
	if there, err := v.hasTable(`journal`); err != nil || !there {
		return err
	}
	return v.conn.query(`SELECT first, last, id, gaps, through, changes, crc FROM journal ORDER BY last DESC`, func(s *sqlite3.Stmt) (bool, error) {
		e := journalEntry{first: s.ColumnInt64(0), last: s.ColumnInt64(1), gaps: s.ColumnInt64(3), through: s.ColumnInt64(4)}
		copy(e.id[:], s.ColumnRawBlob(2))
		if e.changes = s.ColumnRawBlob(5); e.sum().sum() != s.ColumnInt64(6) {
			return false, corrupt("forget %d in the journal: row checksum differs", e.last)
		}
		return fn(&e)
	})
}

// gapsSum returns a number that changes with the gaps, and is zero without any.
func (v *View) gapsSum() (int64, error) {
	if there, err := v.hasTable(`forgotten`); err != nil || !there {
		return 0, err
	}
	return v.conn.number(`SELECT sum(crc + 1) FROM forgotten`)
}

// lastForget returns the newest entry, without its changes. All that was forgotten without an
// entry, as by software that keeps no journal, counts as one more forget, which is not listed.
func (v *View) lastForget() (last journalEntry, listed bool, err error) {
	if there, err := v.hasTable(`journal`); err != nil {
		return last, false, err
	} else if there {
		err = v.conn.query(`SELECT last, id, gaps FROM journal ORDER BY last DESC LIMIT 1`, func(s *sqlite3.Stmt) (bool, error) {
			last.last, last.gaps, listed = s.ColumnInt64(0), s.ColumnInt64(2), true
			copy(last.id[:], s.ColumnRawBlob(1))
			return false, nil
		})
		if err != nil {
			return last, false, err
		}
	}
	gaps, err := v.gapsSum()
	if err != nil || listed && gaps == last.gaps {
		return last, listed, err
	}
	if forgotten, err := v.HasForgotten(); err != nil || !forgotten && !listed {
		return last, true, err
	}
	id := sha256.Sum256(binary.LittleEndian.AppendUint64(last.id[:], uint64(gaps)))
	return journalEntry{first: last.last + 1, last: last.last + 1, id: ForgetID(id[:]), gaps: gaps}, false, nil
}

// ForgetID returns the id of the forget that brought the count to n; zero if that is not known.
func (v *View) ForgetID(n int64) (id ForgetID, err error) {
	last, _, err := v.lastForget()
	if err != nil || n == 0 || n > last.last {
		return id, err
	}
	if n == last.last {
		return last.id, nil
	}
	err = v.journal(func(e *journalEntry) (bool, error) {
		if e.last == n {
			id = e.id
		}
		return e.last > n, nil
	})
	return id, err
}

// HadRecord reports whether a transaction's record has that ShortSum, or had it before a forget
// that the journal lists.
func (v *View) HadRecord(id int64, sum uint64) (had bool, err error) {
	err = v.Records(id, func(found int64, record []byte) bool {
		had = found == id && ShortSum(sha256.Sum256(record)) == sum
		return false
	})
	if err != nil || had {
		return had, err
	}
	err = v.journal(func(e *journalEntry) (bool, error) {
		c, err := decodeChanges(e.changes)
		had = err == nil && slices.ContainsFunc(c.records, func(r changedRecord) bool { return r.id == id && r.was == sum })
		return !had, err
	})
	return had, err
}

// beginForget returns the entry for a forget that is about to change the tables.
func (t *Tx) beginForget() (*journalEntry, error) {
	last, listed, err := t.lastForget()
	if err == nil && !listed {
		last.changes = new(changes).encode()
		err = t.putJournal(&last)
	}
	e := &journalEntry{first: last.last, last: last.last + 1, through: forever}
	_, _ = rand.Read(e.id[:]) // it never fails
	return e, err
}

// endForget adds the entry. It drops the oldest ones, but none of the steps of a forget that is under way.
func (t *Tx) endForget(e *journalEntry, c *changes) (err error) {
	if e.gaps, err = t.gapsSum(); err != nil {
		return err
	}
	e.changes = c.encode()
	if err := t.putJournal(e); err != nil {
		return err
	}
	err = t.noteJournaled()
	if err != nil || e.resumes {
		return err
	}
	const rowBytes = 64
	return t.conn.exec(`DELETE FROM journal WHERE last < ?1 AND last <= (SELECT last FROM
		(SELECT last, sum(length(changes) + ?2) OVER (ORDER BY last DESC) AS total FROM journal)
		WHERE total > ?3 ORDER BY last DESC LIMIT 1)`, e.last, int64(rowBytes), int64(journalBytes))
}

func (t *Tx) putJournal(e *journalEntry) error {
	if err := t.conn.execAll(journalTable); err != nil {
		return err
	}
	return t.conn.exec(`INSERT OR REPLACE INTO journal(last, first, id, gaps, through, changes, crc) VALUES(?, ?, ?, ?, ?, ?, ?)`,
		e.last, e.first, e.id[:], e.gaps, e.through, e.changes, e.sum().sum())
}

// settingJournaled is not empty if the journal has an entry from a time when software that keeps none
// could no longer open the tables.
const settingJournaled = "journaled"

func (t *Tx) noteJournaled() error {
	version, err := t.conn.version()
	if err != nil || version < ownerVersion {
		return err
	}
	return t.SetSetting(settingJournaled, "yes")
}

// journal checks the rows' checksums, and that the gaps are as the last forget left them. With a stale
// page of gaps, forgotten revisions would count as runs, and push out kept ones. Software without a
// journal may have made other gaps, but never earlier ones.
func (c *checker) journal() error {
	var sums []int64
	err := c.view.journal(func(e *journalEntry) (bool, error) {
		sums = append(sums, e.gaps)
		return true, nil
	})
	if err != nil || sums == nil {
		return err
	}
	sum, err := c.view.gapsSum()
	if err != nil || sum == sums[0] {
		return err
	}
	journaled, err := c.view.Setting(settingJournaled)
	if journaled != "" || slices.Contains(sums, sum) {
		return corrupt("the forgotten revisions are not as the last forget left them")
	}
	return err
}

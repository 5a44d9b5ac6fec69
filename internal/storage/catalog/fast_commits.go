package catalog

import (
	"bytes"
	"context"
	"math"

	"github.com/ncruces/go-sqlite3"
)

// Fast commits flush once.
//
// The problem: a record must be durable before the commit that names it, and the two lie in different
// files. That takes two flushes. So a small commit leaves its records unflushed, and carries copies of them as rows.
//
// Invariants:
//
//   - Each record that a row names is durable, or has a copy in the same state of the tables.
//   - A copy is deleted only after it has been written to the record's place, and flushed. So it does not matter
//     what a power cut or a failed flush has left there. Until then, a read that finds the record damaged uses the copy.
//   - A commit that is not plain (cache.go) drops all copies. So none outlasts a forget, a move or an eviction.
//
// Copies are also dropped when they are many, and when a writer opens or closes the file.

const (
	schemaCarried = `CREATE TABLE carried(
	chunk  INTEGER PRIMARY KEY,
	offset INTEGER NOT NULL,
	record BLOB NOT NULL,
	crc    INTEGER NOT NULL
) STRICT;`
	// The copies are dropped once they add up to mostCarried bytes. Each counts as its size plus copyCost.
	mostCarried, copyCost = 256 << 10, 256
)

// Copy is the record of a chunk, byte for byte as the file is to have it at an offset.
type Copy struct {
	Chunk, Offset int64
	Record        []byte
}

func (c *Copy) sum() int64 { return newRowsum('y').ints(c.Chunk, c.Offset).bytes(c.Record).sum() }

// Records is what a writer with fast commits needs of the file's records.
type Records interface {
	// Read returns the record of a chunk, verified.
	Read(*Chunk) ([]byte, error)
	// Carried is told that the copy of a chunk's record is durable.
	Carried(*Chunk)
	// Flush writes copies to their places, and makes all records durable.
	Flush([]Copy) error
}

// HasFastCommits reports whether tables of a version have that option.
func HasFastCommits(version int64) bool { return version >= carriedVersion }

// HasFastCommits reports whether this catalog writes with that option.
func (c *Catalog) HasFastCommits() bool { return c.fast.Load() && !c.options.ReadOnly }

// FastCommits reports whether the tables have that option.
func (v *View) FastCommits() (bool, error) {
	version, err := v.conn.version()
	return HasFastCommits(version), err
}

// SetFastCommits has a Tx turn that option on or off. No process of release 0.7 or earlier may have the file open.
func (c *Catalog) SetFastCommits(t *Tx, on bool) error {
	was, err := t.FastCommits()
	if err != nil || was == on {
		return err
	}
	t.changed.all = true
	t.OnCommit(func() { c.fast.Store(on) })
	if on {
		return t.raiseToCarried()
	}
	if err := c.dropCopies(t); err != nil {
		return err
	}
	t.tables = 0
	return t.conn.execAll(`DROP TABLE carried`, setOwnerVersion)
}

func (t *Tx) raiseToCarried() error {
	last, err := t.LastRevision()
	if err == nil {
		err = t.raiseToOwner()
	}
	if err == nil {
		err = t.raise(carriedVersion, schemaCarried+setCarriedVersion)
	}
	if err == nil && !t.keepsTotals {
		err = t.recount()
	}
	if last == 0 {
		t.raisedTo = 0 // nobody needs to hear of an upgrade of a new file
	}
	return err
}

// SkipFlush lets the Tx add chunks whose records are not flushed. Its commit carries copies of them, or flushes them.
func (t *Tx) SkipFlush() { t.unflushed = true }

// makeDurable upholds the invariants. It is the last step before a commit.
func (c *Catalog) makeDurable(t *Tx) error {
	mayCarry := c.fast.Load() && !t.changed.all && c.carried < mostCarried
	if !mayCarry {
		return c.dropCopies(t)
	}
	for _, chunk := range t.toCarry {
		record, err := c.options.Records.Read(&chunk)
		if err != nil {
			return err
		}
		row := Copy{chunk.ID, chunk.Offset, record}
		err = t.conn.exec(`INSERT OR REPLACE INTO carried(chunk, offset, record, crc) VALUES(?, ?, ?, ?)`, row.Chunk, row.Offset, record, row.sum())
		if err != nil {
			return err
		}
		t.OnCommit(func() {
			c.carried += int64(len(record)) + copyCost
			c.options.Records.Carried(&chunk)
		})
	}
	return nil
}

// DropCopies makes all records durable in their places. It writes nothing if there are no copies.
func (c *Catalog) DropCopies(ctx context.Context) error { return c.Write(ctx, c.dropCopies) }

func (c *Catalog) dropCopies(t *Tx) (err error) {
	if !c.fast.Load() && !t.unflushed {
		return nil
	}
	copies, err := t.Copies(0, math.MaxInt64)
	needsFlush := copies != nil || t.unflushed
	if err == nil && needsFlush {
		err = c.options.Records.Flush(copies)
	}
	if err != nil {
		return err
	}
	t.OnCommit(func() { c.carried = 0 })
	return t.DiscardCopies()
}

// DiscardCopies removes the copies, and writes none to its place. A backup, whose records lie elsewhere, begins with it.
func (t *Tx) DiscardCopies() error {
	if fast, err := t.FastCommits(); err != nil || !fast {
		return err
	}
	defer t.account(t.conn.sq.TotalChanges())
	some, err := t.conn.number(`SELECT EXISTS(SELECT 1 FROM carried)`)
	if err != nil || some == 0 { // SQLite would write the empty table's page
		return err
	}
	return t.conn.exec(`DELETE FROM carried`)
}

// Copies returns the copies of the chunks with ids from first to last. It leaves out a copy that is damaged,
// or whose chunk has moved or is gone.
func (v *View) Copies(first, last int64) (copies []Copy, err error) {
	if fast, err := v.FastCommits(); err != nil || !fast {
		return nil, err
	}
	err = v.conn.query(`SELECT y.chunk, y.offset, y.record, y.crc FROM carried y CROSS JOIN chunk c ON c.id = y.chunk AND c.offset = y.offset
		WHERE y.chunk BETWEEN ? AND ?`, func(s *sqlite3.Stmt) (bool, error) {
		row := Copy{s.ColumnInt64(0), s.ColumnInt64(1), bytes.Clone(s.ColumnRawBlob(2))}
		if row.sum() == s.ColumnInt64(3) {
			copies = append(copies, row)
		}
		return true, nil
	}, first, last)
	return copies, err
}

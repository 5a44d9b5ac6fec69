package catalog

import (
	"runtime/debug"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// A statement of SQLite's opens its cursors and finds its place anew each time. So a large Tx inserts its new rows
// rowsPerInsert at a time.
//
// Invariants:
//
//   - A row waits only until the connection runs any other statement. So every query sees it, and so does the COMMIT.
//   - After a waiting row has failed, every statement fails until the Tx ends. So no caller can overlook the loss.

const (
	rowsPerInsert = 32
	// maxWaitingBytes bounds the blobs of one table's waiting rows. Large rows gain nothing by waiting.
	maxWaitingBytes = 16 << 10
)

// insertQueue holds the rows that a connection has not inserted yet.
type insertQueue struct {
	tables []*waitingRows
	rows   int64
	err    error
}

// waitingRows are the rows for one INSERT.
type waitingRows struct {
	insertOne, insertMany string
	columns               int
	values                []waitingValue
	blobs                 []byte
}

// waitingValue is a copy of a statement's argument.
type waitingValue struct {
	kind     sqlite3.Datatype
	number   int64
	from, to int // the part of waitingRows.blobs
}

// insert runs an INSERT with one row of VALUES, now or later. It may return the error of an earlier row.
func (t *Tx) insert(query string, args ...any) error {
	if t.expectedRows < rowsPerInsert*rowsPerFile {
		return t.conn.exec(query, args...)
	}
	queue := &t.conn.inserts
	w := queue.rowsOf(query, len(args))
	for _, arg := range args {
		value := waitingValue{kind: sqlite3.NULL}
		switch arg := arg.(type) {
		case int64:
			value = waitingValue{kind: sqlite3.INTEGER, number: arg}
		case []byte:
			value = waitingValue{kind: sqlite3.BLOB, from: len(w.blobs), to: len(w.blobs) + len(arg)}
			w.blobs = append(w.blobs, arg...)
		}
		w.values = append(w.values, value)
	}
	queue.rows++
	switch {
	case len(w.values) == rowsPerInsert*w.columns:
		t.conn.insertRows(w, w.insertMany, rowsPerInsert)
	case len(w.blobs) > maxWaitingBytes:
		t.conn.insertRows(w, w.insertOne, 1)
	}
	return queue.err
}

func (q *insertQueue) rowsOf(query string, columns int) *waitingRows {
	for _, w := range q.tables {
		if w.insertOne == query {
			return w
		}
	}
	// OR FAIL spares SQLite a journal for undoing the statement, since an error undoes the whole Tx anyway.
	_, row, _ := strings.Cut(query, "VALUES")
	many := strings.Replace(query, "INSERT", "INSERT OR FAIL", 1) + strings.Repeat(","+row, rowsPerInsert-1)
	q.tables = append(q.tables, &waitingRows{insertOne: query, insertMany: many, columns: columns})
	return q.tables[len(q.tables)-1]
}

// insertWaitingRows empties the queue.
func (c *conn) insertWaitingRows() error {
	for _, w := range c.inserts.tables {
		c.insertRows(w, w.insertOne, 1)
	}
	return c.inserts.err
}

// insertRows empties w with a query that inserts so many rows. It leaves an error in the queue.
func (c *conn) insertRows(w *waitingRows, query string, rows int) {
	for rest := w.values; len(rest) > 0 && c.inserts.err == nil; rest = rest[rows*w.columns:] {
		c.inserts.err = c.execWith(query, rest[:rows*w.columns], w.blobs)
	}
	c.inserts.rows -= int64(len(w.values) / w.columns)
	w.values, w.blobs = w.values[:0], w.blobs[:0]
}

func (c *conn) execWith(query string, values []waitingValue, blobs []byte) (err error) {
	defer c.recoverFailure(&err, debug.SetPanicOnFault(true))
	s, err := c.prepare(query)
	if err != nil {
		return err
	}
	for i, value := range values {
		switch value.kind {
		case sqlite3.INTEGER:
			err = s.BindInt64(i+1, value.number)
		case sqlite3.BLOB:
			err = s.BindBlob(i+1, blobs[value.from:value.to])
		default:
			err = s.BindNull(i + 1)
		}
		if err != nil {
			return translateError(err)
		}
	}
	s.Step()
	return c.translateError(resetStmt(s))
}

// changeCount returns a number that grows by one for each changed row, also while the row waits.
func (c *conn) changeCount() int64 { return c.sqlite.TotalChanges() + c.inserts.rows }

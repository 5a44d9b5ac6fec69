package main

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"

	sqlite3 "github.com/mattn/go-sqlite3" // SQLite in C

	"github.com/stardustdb/stardust"
)

// connection calls SQLite's driver directly, without database/sql. It prepares each statement once.
// Its callers queue for the lock, so none polls.
type connection struct {
	sync.Mutex
	conn     *sqlite3.SQLiteConn
	prepared map[string]*sqlite3.SQLiteStmt
}

// connect gives the connection a cache as large as Stardust's whole memory budget.
func connect(dir string) *connection {
	const settings = "_journal_mode=WAL&_synchronous=FULL&_busy_timeout=60000&_mutex=no"
	name := fmt.Sprintf("file:%s?%s&_cache_size=-%d", filepath.Join(dir, "db"), settings, stardust.DefaultMemoryBudget>>10)
	conn := must(new(sqlite3.SQLiteDriver).Open(name))
	return &connection{conn: conn.(*sqlite3.SQLiteConn), prepared: make(map[string]*sqlite3.SQLiteStmt)}
}

func (c *connection) statement(text string) *sqlite3.SQLiteStmt {
	s := c.prepared[text]
	if s == nil {
		s = must(c.conn.Prepare(text)).(*sqlite3.SQLiteStmt)
		c.prepared[text] = s
	}
	return s
}

func (c *connection) exec(text string, args ...driver.Value) {
	c.Lock()
	defer c.Unlock()
	must(c.statement(text).Exec(args))
}

// value returns the result of a query for one value.
func (c *connection) value(text string, args ...driver.Value) driver.Value {
	c.Lock()
	defer c.Unlock()
	rows := must(c.statement(text).Query(args))
	var row [1]driver.Value
	check(rows.Next(row[:]))
	check(rows.Close())
	return row[0]
}

// count fetches all rows of a query, and returns their number.
func (c *connection) count(text string, args ...driver.Value) int {
	c.Lock()
	defer c.Unlock()
	rows := must(c.statement(text).Query(args))
	defer rows.Close()
	row := make([]driver.Value, len(rows.Columns()))
	for n := 0; ; n++ {
		err := rows.Next(row)
		if errors.Is(err, io.EOF) {
			return n
		}
		check(err)
	}
}

func (c *connection) close() error {
	for _, s := range c.prepared {
		check(s.Close())
	}
	return c.conn.Close()
}

// sqlite keeps files as blobs. One connection writes, and one reads.
type sqlite struct{ writer, reader *connection }

func openSQLite(dir string, _ role) store {
	writer := connect(dir)
	writer.exec(`CREATE TABLE IF NOT EXISTS file(name TEXT PRIMARY KEY, content BLOB)`)
	return sqlite{writer, connect(dir)}
}

func (s sqlite) put(objects ...*object) {
	const upsert = `INSERT INTO file VALUES(?1, ?2) ON CONFLICT DO UPDATE SET content = ?2`
	if len(objects) == 1 {
		s.writer.exec(upsert, objects[0].path, objects[0].data)
		return
	}
	s.writer.Lock()
	defer s.writer.Unlock()
	must(s.writer.statement(`BEGIN IMMEDIATE`).Exec(nil))
	for _, o := range objects {
		must(s.writer.statement(upsert).Exec([]driver.Value{o.path, o.data}))
	}
	must(s.writer.statement(`COMMIT`).Exec(nil))
}

func (s sqlite) read(o *object) []byte {
	return s.reader.value(`SELECT content FROM file WHERE name = ?`, o.path).([]byte)
}

func (s sqlite) size(o *object) int64 {
	return s.reader.value(`SELECT length(content) FROM file WHERE name = ?`, o.path).(int64)
}

func (s sqlite) Close() error { return errors.Join(s.reader.close(), s.writer.close()) }

package main

import (
	"bytes"
	"crypto/sha256"
	"database/sql/driver"
	"sync"
)

// versioned is SQLite with the least of Stardust's job: content under its SHA-256, and the versions of each name.
// Like Stardust, it verifies content at its first read after opening.
type versioned struct {
	sqlite
	writing  sync.Mutex // held during a transaction
	verified sync.Map   // a set of digests, as strings
}

func openVersioned(dir string, _ role) store {
	writer := connect(dir)
	writer.exec(`CREATE TABLE IF NOT EXISTS payload(digest BLOB PRIMARY KEY, content BLOB)`)
	writer.exec(`CREATE TABLE IF NOT EXISTS file(name TEXT PRIMARY KEY, digest BLOB) WITHOUT ROWID`)
	writer.exec(`CREATE TABLE IF NOT EXISTS version(revision INTEGER PRIMARY KEY, name TEXT, digest BLOB)`)
	writer.exec(`CREATE INDEX IF NOT EXISTS version_name ON version(name)`)
	return &versioned{sqlite: sqlite{writer, connect(dir)}}
}

func (s *versioned) transact(work func()) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.writer.exec(`BEGIN IMMEDIATE`)
	work()
	s.writer.exec(`COMMIT`)
}

func (s *versioned) write(path string, data []byte) {
	digest := sha256.Sum256(data)
	s.writer.exec(`INSERT OR IGNORE INTO payload VALUES(?, ?)`, digest[:], data)
	s.writer.exec(`INSERT INTO version(name, digest) VALUES(?, ?)`, path, digest[:])
	s.writer.exec(`INSERT INTO file VALUES(?1, ?2) ON CONFLICT DO UPDATE SET digest = ?2`, path, digest[:])
}

func (s *versioned) put(objects ...*object) {
	s.transact(func() {
		for _, o := range objects {
			s.write(o.path, o.data)
		}
	})
}

func (s *versioned) countUp() {
	s.transact(func() { s.write(counterPath, plusOne(s.readBy(s.writer, counterPath))) })
}

func (s *versioned) read(o *object) []byte { return s.readBy(s.reader, o.path) }

func (s *versioned) readBy(c *connection, path string) []byte {
	c.Lock()
	defer c.Unlock()
	rows := must(c.statement(`SELECT digest, content FROM file JOIN payload USING(digest) WHERE name = ?`).Query([]driver.Value{path}))
	defer rows.Close()
	var row [2]driver.Value
	check(rows.Next(row[:]))
	digest, content := row[0].([]byte), row[1].([]byte)
	_, known := s.verified.LoadOrStore(string(digest), true)
	if known {
		return content
	}
	sum := sha256.Sum256(content)
	if !bytes.Equal(sum[:], digest) {
		panic(path + " has other bytes")
	}
	return content
}

func (s *versioned) size(o *object) int64 {
	return s.reader.value(`SELECT length(content) FROM file JOIN payload USING(digest) WHERE name = ?`, o.path).(int64)
}

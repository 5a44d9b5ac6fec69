package container

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/addressspace"
)

// DSN returns the URI to open SQLite connections with, by sqlite3.OpenFlags and
// OPEN_URI. Run [Pragmas] on each before anything else.
func (c *Container) DSN() string {
	uri := url.URL{Scheme: "file", Opaque: url.PathEscape(c.path)}
	dsn := uri.String() + "?vfs=" + c.vfsName
	if c.readOnly {
		dsn += "&mode=ro"
	}
	return dsn
}

// Pragmas returns the settings that every connection needs. A commit is durable when it
// returns; SQLite checks for damage that checksums cannot detect; an untrusted file
// cannot call functions; nothing is spilled to other files; and nothing is
// memory-mapped, which would bypass the checksums.
func Pragmas() []string {
	return []string{
		`PRAGMA synchronous = FULL`,
		`PRAGMA fullfsync = ON`, // Darwin: through the drive's cache
		`PRAGMA checkpoint_fullfsync = ON`,
		`PRAGMA cell_size_check = ON`,
		`PRAGMA secure_delete = ON`, // or salvage may find old rows on free pages
		`PRAGMA trusted_schema = OFF`,
		`PRAGMA temp_store = MEMORY`,
		`PRAGMA mmap_size = 0`,
		`PRAGMA journal_size_limit = 8240032`, // 2,000 frames: twice the usual log, to which it returns after a long read
	}
}

// busyTimeout bounds a connection's wait for SQLite's locks, which other processes hold briefly.
const busyTimeout = 30 * time.Second

// connect returns a writer's connection that has read the database. It waits for no lock from then on.
func (c *Container) connect() (*sqlite3.Conn, error) {
	conn, err := addressspace.OpenSQLite(c.DSN(), sqlite3.OPEN_READWRITE|sqlite3.OPEN_URI)
	if err != nil {
		return nil, err
	}
	err = cmp.Or(conn.BusyTimeout(busyTimeout), conn.Exec(strings.Join(Pragmas(), ";")), conn.BusyTimeout(0))
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// checkpoint writes a leftover log back into the file. SQLite does so itself when the
// last connection to close may write and no other process reads.
func (c *Container) checkpoint() error {
	if moved := c.Placed(); moved != nil {
		c.notes.Lock()
		defer c.notes.Unlock()
		if c.log0.log.frames == 0 {
			return nil
		}
		return fmt.Errorf("the latest commits are only in the log, %s: %w", c.logPath(), moved)
	}
	info, err := os.Stat(c.logPath())
	if err != nil || info.Size() == 0 {
		return nil
	}
	conn, err := c.connect()
	if err == nil {
		// A reader elsewhere may keep the log; then the next writer does this.
		if _, _, err = conn.WALCheckpoint("main", sqlite3.CHECKPOINT_TRUNCATE); errors.Is(err, sqlite3.BUSY) {
			err = nil
		}
		err = errors.Join(err, conn.Close())
	}
	if errors.Is(err, sqlite3.FULL) {
		err = fmt.Errorf("%w: %w", syscall.ENOSPC, err)
	}
	return err
}

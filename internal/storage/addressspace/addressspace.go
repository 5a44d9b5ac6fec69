// Package addressspace opens SQLite connections without exhausting the process's address space.
//
// Each connection reserves 256 MiB of it. Under a limit such as ulimit -v, SQLite's allocator panics
// when that fails, and Go's runtime ends the process when nothing is left for its own heap.
package addressspace

import (
	"errors"
	"syscall"

	"github.com/ncruces/go-sqlite3"
)

// ErrExhausted says that another connection would leave too little address space.
var ErrExhausted = errors.New("too little address space is left: close a database, or raise ulimit -v")

// needed is what must be free, in bytes: a connection's part, and as much again for heaps and threads.
const needed = 512 << 20

// OpenSQLite is sqlite3.OpenFlags, or returns ErrExhausted. It may be called concurrently.
func OpenSQLite(dsn string, flags sqlite3.OpenFlag) (_ *sqlite3.Conn, err error) {
	if !limitAllows(needed) {
		return nil, ErrExhausted
	}
	defer func() { // another thread may have taken the address space since
		cause := recover()
		if cause == syscall.ENOMEM {
			err = ErrExhausted
		} else if cause != nil {
			panic(cause)
		}
	}()
	return sqlite3.OpenFlags(dsn, flags)
}

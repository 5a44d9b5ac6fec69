package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// conn is a SQLite connection with its prepared statements, used by one
// goroutine at a time.
type conn struct {
	sq     *sqlite3.Conn
	stmts  map[string]*sqlite3.Stmt
	packer *packer // the catalog's
	// written has the endings of the catalog's own commits, and logged those that were read from the log.
	written, logged *endings
	sharers         *sharers // the catalog's
	// damage says which page was found damaged last, or is nil.
	damage func() error
	// placed says whether the file is still at its path, or is nil.
	placed func() error
	// uncommitted is what its open Tx has added to the totals.
	uncommitted Totals
	// known is what its last Tx has left, if that was committed and plain (cache.go). Otherwise it is nil.
	known *counters
}

// translate is the function translate, but names the damaged page or the moved file
// where SQLite only reports an I/O error, or a table that is not there.
func (c *conn) translate(err error) error {
	if (errors.Is(err, sqlite3.IOERR) || errors.Is(err, sqlite3.ERROR)) && c.placed != nil {
		if moved := c.placed(); moved != nil {
			return moved
		}
	}
	if errors.Is(err, sqlite3.IOERR_DATA) && c.damage != nil {
		if page := c.damage(); page != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, page)
		}
	}
	return translate(err)
}

// stmt returns the prepared statement of a query, reset and ready to bind. The
// query text is the key, so queries are constants.
func (c *conn) stmt(query string) (*sqlite3.Stmt, error) {
	if s, ok := c.stmts[query]; ok {
		return s, nil
	}
	var s *sqlite3.Stmt
	err := whileIndexChanges(func() (err error) {
		s, _, err = c.sq.PrepareFlags(query, sqlite3.PREPARE_PERSISTENT)
		return err
	})
	if err != nil {
		return nil, c.translate(fmt.Errorf("prepare %q: %w", query, err))
	}
	c.stmts[query] = s
	return s, nil
}

// exec runs a query that returns no rows. Its arguments are int64, []byte or
// nil.
func (c *conn) exec(query string, args ...any) error {
	s, err := c.stmt(query)
	if err != nil {
		return err
	}
	if err := bind(s, args); err != nil {
		return err
	}
	s.Step()
	return c.translate(finish(s))
}

// query runs a query and calls row for every row until it returns false or an
// error. The row's blobs are valid only within the call.
func (c *conn) query(query string, row func(s *sqlite3.Stmt) (bool, error), args ...any) error {
	s, err := c.stmt(query)
	if err != nil {
		return err
	}
	if s.Busy() {
		return fmt.Errorf("statement used within itself: %s", query)
	}
	if err := bind(s, args); err != nil {
		return err
	}
	var found bool
	err = whileIndexChanges(func() error {
		found = s.Step()
		if found {
			return nil
		}
		return finish(s)
	})
	if !found {
		return c.translate(err)
	}
	for ; found; found = s.Step() {
		more, err := row(s)
		if err != nil || !more {
			_ = s.Reset() // the rows were read; what remains is abandoned
			return err
		}
	}
	return c.translate(finish(s))
}

// finish resets a statement that has no more rows, and returns why it has none. Reset alone does not
// report an interruption between two steps, which would then pass for the end of the rows.
func finish(s *sqlite3.Stmt) error {
	stepped := s.Err()
	return cmp.Or(s.Reset(), stepped)
}

// whileIndexChanges repeats the start of a read, for about a second. SQLite refuses it to a process that
// may only read the log's index, if it meets that index in the middle of another process's change.
func whileIndexChanges(start func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := start()
		changing := errors.Is(err, sqlite3.READONLY_RECOVERY) || errors.Is(err, sqlite3.READONLY_CANTINIT)
		if !changing || pause > time.Second {
			return err
		}
		time.Sleep(pause) //nolint:forbidigo // waits for another process
	}
}

// number runs a query whose answer is one integer, and returns it; zero for none and
// for NULL.
func (c *conn) number(query string, args ...any) (n int64, err error) {
	err = c.query(query, func(s *sqlite3.Stmt) (bool, error) {
		n = s.ColumnInt64(0)
		return false, nil
	}, args...)
	return n, err
}

func bind(s *sqlite3.Stmt, args []any) error {
	for i, arg := range args {
		var err error
		switch v := arg.(type) {
		case int64:
			err = s.BindInt64(i+1, v)
		case []byte:
			err = s.BindBlob(i+1, v)
		case nil:
			err = s.BindNull(i + 1)
		default:
			err = fmt.Errorf("cannot bind a %T", arg)
		}
		if err != nil {
			return translate(err)
		}
	}
	return nil
}

// emptyLog folds the log into the file, through descriptors that are open. SQLite does so
// when its last connection closes, but not for a file that was moved, which would be left
// without its latest commits. The file's owner finds and reports a log that stays.
func (c *conn) emptyLog() {
	if c.sq.BusyTimeout(0) == nil { // a reader elsewhere may keep the log for long
		_, _, _ = c.sq.WALCheckpoint("main", sqlite3.CHECKPOINT_TRUNCATE)
	}
}

func (c *conn) close() error {
	for _, s := range c.stmts {
		_ = s.Close()
	}
	return translate(c.sq.Close())
}

func (c *conn) execAll(statements ...string) error {
	for _, s := range statements {
		if err := c.sq.Exec(s); err != nil {
			return c.translate(err)
		}
	}
	return nil
}

// until calls work, whose statements fail once ctx has ended. It then returns ctx's error in place of theirs.
// A rollback would fail too, so work must not end a transaction, or clean up in any other way.
func (c *conn) until(ctx context.Context, work func() error) error {
	before := c.sq.SetInterrupt(ctx)
	defer c.sq.SetInterrupt(before)
	err := work()
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// pool lends a bounded number of connections, which it opens on first use. It lends the one that
// came back last, whose cache most likely has the pages that the next read needs.
type pool struct {
	connect func() (*conn, error)
	lent    chan struct{} // has a token for each connection in use

	mu   sync.Mutex
	idle []*conn
}

func newPool(size int, connect func() (*conn, error)) *pool {
	return &pool{connect: connect, lent: make(chan struct{}, size)}
}

// borrow takes a connection, which the caller gives back.
func (p *pool) borrow(ctx context.Context) (*conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case p.lent <- struct{}{}: // the usual case, which is cheaper alone
	default:
		select {
		case p.lent <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if got := p.takeIdle(); got != nil {
		return got, nil
	}
	made, err := p.connect()
	if err != nil {
		<-p.lent
	}
	return made, err
}

// borrowIdle is borrow that returns nil rather than wait, or open a connection.
func (p *pool) borrowIdle() *conn {
	select {
	case p.lent <- struct{}{}:
	default:
		return nil
	}
	got := p.takeIdle()
	if got == nil {
		<-p.lent
	}
	return got
}

func (p *pool) takeIdle() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	got := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return got
}

func (p *pool) giveBack(c *conn) {
	p.mu.Lock()
	p.idle = append(p.idle, c)
	p.mu.Unlock()
	<-p.lent
}

// drain waits until all connections are back and returns them. Nothing is lent afterwards.
func (p *pool) drain() []*conn {
	for range cap(p.lent) {
		p.lent <- struct{}{}
	}
	return p.idle
}

package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// conn is a SQLite connection with its prepared statements, used by one
// goroutine at a time.
type conn struct {
	sqlite *sqlite3.Conn
	stmts  map[string]*sqlite3.Stmt
	codec  *recordCodec                                 // shared with the Catalog
	terms  func(attribute string, json []byte) []string // see Options.Terms
	// versionsEndedByWriter tracks the node versions that this catalog's own commits ended. versionsEndedInLog tracks
	// the ended versions that were read from the transaction log.
	versionsEndedByWriter, versionsEndedInLog *endedVersions
	manifestIndex                             *manifestIndex // shared with the Catalog
	// lastDamagedPage, if not nil, returns an error that names the page that was last found damaged.
	lastDamagedPage func() error
	takeShortage    func() error // see Options.TakeShortage
	// checkStillAtPath, if not nil, returns an error if the database file is missing from its path.
	checkStillAtPath func() error
	// uncommittedTotals is the change that the connection's open Tx has made to the totals.
	uncommittedTotals Totals
	inserts           insertQueue // of the open Tx
	// lastCounters holds the counters of the connection's previous Tx, for the next Tx to reuse. It is nil unless
	// the previous Tx made a log-only commit; see settingLogOnlyCommits.
	lastCounters *counters
	// foundIndexDamage is true once a write has met damage in the index of terms.
	foundIndexDamage bool
	// failure, if not nil, fails every statement until the pool has replaced the connection; see conn_failure.go.
	failure error
}

// translateError classifies a SQLite error like the package-level translateError. Where SQLite reports only an I/O
// error or a missing table, it names the damaged page or the moved file instead. For a full disk it names the
// space that the tables need.
func (c *conn) translateError(err error) error {
	if (errors.Is(err, sqlite3.IOERR) || errors.Is(err, sqlite3.ERROR)) && c.checkStillAtPath != nil {
		if moved := c.checkStillAtPath(); moved != nil {
			return moved
		}
	}
	if errors.Is(err, sqlite3.IOERR_DATA) && c.lastDamagedPage != nil {
		if page := c.lastDamagedPage(); page != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, page)
		}
	}
	if errors.Is(err, sqlite3.FULL) && c.takeShortage != nil {
		if shortage := c.takeShortage(); shortage != nil {
			return fmt.Errorf("%w: %w", ErrFull, shortage)
		}
	}
	return translateError(err)
}

// stmt returns the prepared statement of a query, reset and ready to bind. The
// query text is the key, so queries are constants.
func (c *conn) stmt(query string) (*sqlite3.Stmt, error) {
	if err := c.insertWaitingRows(); err != nil {
		return nil, err
	}
	return c.prepare(query)
}

// prepare is stmt for the statements that insert the waiting rows.
func (c *conn) prepare(query string) (*sqlite3.Stmt, error) {
	if c.failure != nil {
		return nil, c.failure
	}
	if s, ok := c.stmts[query]; ok {
		return s, nil
	}
	var s *sqlite3.Stmt
	err := retryWhileWALIndexChanges(func() (err error) {
		s, _, err = c.sqlite.PrepareFlags(query, sqlite3.PREPARE_PERSISTENT)
		return err
	})
	if err != nil {
		return nil, c.translateError(fmt.Errorf("prepare %q: %w", query, err))
	}
	c.stmts[query] = s
	return s, nil
}

// exec runs a query that returns no rows. Its arguments are int64, []byte or
// nil.
func (c *conn) exec(query string, args ...any) (err error) {
	defer c.recoverFailure(&err, debug.SetPanicOnFault(true))
	s, err := c.stmt(query)
	if err != nil {
		return err
	}
	if err := bind(s, args); err != nil {
		return err
	}
	s.Step()
	return c.translateError(resetStmt(s))
}

// query runs a query and calls row for every row until it returns false or an
// error. The row's blobs are valid only within the call.
func (c *conn) query(query string, row func(s *sqlite3.Stmt) (bool, error), args ...any) (err error) {
	defer c.recoverFailure(&err, debug.SetPanicOnFault(true))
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
	err = retryWhileWALIndexChanges(func() error {
		found = s.Step()
		if found {
			return nil
		}
		return resetStmt(s)
	})
	if !found {
		return c.translateError(err)
	}
	for ; found; found = s.Step() {
		more, err := row(s)
		if err != nil || !more {
			_ = s.Reset() // the caller stopped early, so the remaining rows do not matter
			return err
		}
	}
	return c.translateError(resetStmt(s))
}

// resetStmt resets a statement whose Step returned false, and returns the error that ended it, if any. Reset alone
// does not report an interruption between two steps, which would then look like the end of the rows.
func resetStmt(s *sqlite3.Stmt) error {
	stepped := s.Err()
	return cmp.Or(s.Reset(), stepped)
}

// retryWhileWALIndexChanges calls start, which begins a read, and retries it for about a second while SQLite's WAL
// index is changing. A process with read-only access to the WAL index cannot begin a read while another process is
// updating the index.
func retryWhileWALIndexChanges(start func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := start()
		changing := errors.Is(err, sqlite3.READONLY_RECOVERY) || errors.Is(err, sqlite3.READONLY_CANTINIT)
		if !changing || pause > time.Second {
			return err
		}
		time.Sleep(pause) //nolint:forbidigo // waits for another process
	}
}

// queryInt runs a query that selects one integer, and returns the integer. It returns zero for no row and for NULL.
func (c *conn) queryInt(query string, args ...any) (n int64, err error) {
	err = c.query(query, func(s *sqlite3.Stmt) (bool, error) {
		n = s.ColumnInt64(0)
		return false, nil
	}, args...)
	return n, err
}

// queryInts runs a query that selects one integer, and calls fn with that of each row until fn returns false.
func (c *conn) queryInts(query string, fn func(int64) bool, args ...any) error {
	return c.query(query, func(s *sqlite3.Stmt) (bool, error) { return fn(s.ColumnInt64(0)), nil }, args...)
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
			err = fmt.Errorf("cannot bind argument %d, which has an unsupported type", i+1) // formatting arg would move all arguments to the heap
		}
		if err != nil {
			return translateError(err)
		}
	}
	return nil
}

// truncateWAL checkpoints SQLite's WAL into the database file, through the descriptors that are already open.
// SQLite does this itself when its last connection closes, but not for a file that was moved, which would then lack
// its latest commits. Errors are ignored: the code that owns the file detects and reports a WAL that remains.
func (c *conn) truncateWAL() {
	if c.sqlite.BusyTimeout(0) == nil { // do not wait: a reader in another process may use the WAL for a long time
		_, _, _ = c.checkpoint(sqlite3.CHECKPOINT_TRUNCATE)
	}
}

func (c *conn) close() error {
	for _, s := range c.stmts {
		_ = c.call(s.Close) // SQLite only repeats the error of the statement's last run
	}
	err := c.call(c.sqlite.Close)
	if c.hasFaulted() {
		err = c.sqlite.Close() // the driver notices the interrupted call, and closes the files without running SQLite
	}
	return translateError(err)
}

// execAll runs statements that are not worth preparing, after the rows that wait to be inserted.
func (c *conn) execAll(statements ...string) error {
	if err := c.insertWaitingRows(); err != nil {
		return err
	}
	for _, s := range statements {
		if err := c.call(func() error { return c.sqlite.Exec(s) }); err != nil {
			return c.translateError(err)
		}
	}
	return nil
}

// withTemporaryFiles calls work, and meanwhile lets SQLite keep its sorts and temporary tables in files instead of
// memory. No transaction may be open.
func (c *conn) withTemporaryFiles(work func() error) error {
	if err := c.execAll(`PRAGMA temp_store = FILE`); err != nil {
		return err
	}
	return errors.Join(work(), c.execAll(`PRAGMA temp_store = MEMORY`))
}

// interruptible calls work, and makes the connection's statements fail once ctx has ended. In that case it returns
// ctx's error instead of work's. A rollback would fail too, so work must not end a transaction or do any other
// cleanup.
func (c *conn) interruptible(ctx context.Context, work func() error) error {
	before := c.sqlite.SetInterrupt(ctx)
	defer c.sqlite.SetInterrupt(before)
	err := work()
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// pool lends a bounded number of connections, which it opens on first use. It lends the most recently returned
// connection first, because that connection's page cache most likely has what the next read needs.
type pool struct {
	connect func() (*conn, error)
	inUse   chan struct{} // holds a token for each connection in use

	// returned gets a token for each connection that is given back. It is nil unless the pool makes do with the
	// connections that it has, once it can open no more.
	returned chan struct{}

	mu   sync.Mutex
	idle []*conn
}

// fill opens connections until so many are idle.
func (p *pool) fill(count int) error {
	for len(p.idle) < count {
		made, err := p.connect()
		if err != nil {
			return err
		}
		p.idle = append(p.idle, made)
	}
	p.returned = make(chan struct{}, cap(p.inUse))
	return nil
}

func newPool(size int, connect func() (*conn, error)) *pool {
	return &pool{connect: connect, inUse: make(chan struct{}, size)}
}

// borrow takes a connection, and waits if all are in use. The caller must return the connection with giveBack.
func (p *pool) borrow(ctx context.Context) (*conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case p.inUse <- struct{}{}: // fast path: a select with one case is cheaper
	default:
		select {
		case p.inUse <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	got := p.takeIdle()
	if got != nil && got.failure != nil {
		got = p.replace(got)
	}
	if got != nil {
		return got, nil
	}
	made, err := p.connect()
	if err != nil && p.returned != nil {
		made, err = p.awaitIdle(ctx)
	}
	if err != nil {
		<-p.inUse
	}
	return made, err
}

func (p *pool) awaitIdle(ctx context.Context) (*conn, error) {
	for {
		if got := p.takeIdle(); got != nil {
			return got, nil
		}
		select {
		case <-p.returned:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// borrowIdle takes an idle connection, or returns nil if there is none. It never waits and never opens a
// connection.
func (p *pool) borrowIdle() *conn {
	select {
	case p.inUse <- struct{}{}:
	default:
		return nil
	}
	got := p.takeIdle()
	if got == nil {
		<-p.inUse
	} else if got.failure != nil {
		p.giveBack(got)
		return nil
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
	if c.failure != nil {
		c = p.replace(c)
	}
	p.mu.Lock()
	p.idle = append(p.idle, c)
	p.mu.Unlock()
	select {
	case p.returned <- struct{}{}:
	default:
	}
	<-p.inUse
}

// replace returns a new connection for one that is of no more use, or the old one if none can be opened. The old one
// closes last, since SQLite removes its shared memory with its last connection.
func (p *pool) replace(old *conn) *conn {
	if old.hasFaulted() {
		old.releaseIndexLocks()
	}
	made, err := p.connect()
	if err != nil {
		return old
	}
	_ = old.close() // its caller has got an error already
	return made
}

// drain waits until all connections have been given back, and returns them. The pool lends nothing afterwards.
func (p *pool) drain() []*conn {
	for range cap(p.inUse) {
		p.inUse <- struct{}{}
	}
	return p.idle
}

package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/addressspace"
)

// Options says how to open a catalog.
type Options struct {
	ReadOnly bool
	// Readers bounds the connections that read at the same time.
	Readers int
	// Pragmas run on every connection before anything else.
	Pragmas []string
	// Made, when not nil, is called within the transaction that makes the tables of
	// a new file.
	Made func(*Tx) error
	// Damage, when not nil, reports which page just failed to read as damaged, since
	// SQLite's own errors don't.
	Damage func() error
	// Placed, when not nil, returns an error while the file is not at its path. That
	// explains a failed write or open better than SQLite does.
	CheckAtPath func() error
	// Stamp returns the present Stamp, and whether it is known. A catalog that is read-only needs it to Look.
	Stamp func() (Stamp, bool)
	// Begin, when not nil, is called before the tables of a new file are made.
	Begin func() error
	// EraseFailed, when not nil, gets the writer's connection after a transaction has failed that may
	// have reached the log. Unless it returns an error, that transaction never takes effect.
	EraseFailed func(*sqlite3.Conn) error
	// Upgraded, when not nil, is told when a commit has raised the tables' version.
	Upgraded func(from, to int)
	// Records is needed to write tables that have copies of records.
	Records Records
}

// busyTimeout bounds the wait for locks that other processes hold briefly.
const busyTimeout = 30 * time.Second

// Catalog is the tables of one database. All methods but Close may be called
// concurrently; writes run one at a time.
type Catalog struct {
	dsn     string
	options Options
	readers *pool
	writer  *pool
	packer  *packer
	digests digestFilter
	log     logWatch
	cache   cache
	express express
	written endings
	logged  endings
	sharers *sharers    // nil if it is read-only
	live    atomic.Bool // see replica.go
	oldest  bool        // the tables were of version 1 when they were opened

	warmLeft atomic.Int64 // see readers.go
	fast     atomic.Bool  // see fast_commits.go
	carried  int64        // the bytes of the copies; only the writer uses it
}

// Open opens the tables behind a SQLite URI, and makes them when the database
// is empty and not read-only.
func Open(dsn string, options Options) (*Catalog, error) {
	if options.Readers <= 0 {
		options.Readers = 4
	}
	c := &Catalog{dsn: dsn, options: options, packer: newPacker()}
	c.written.restart(Live)
	if !options.ReadOnly {
		c.sharers = &sharers{blocks: make(map[int64]rowRange)}
	}
	c.readers = newPool(options.Readers, func() (*conn, error) { return c.connect(true) })
	c.writer = newPool(1, func() (*conn, error) { return c.connect(false) })
	if err := c.prepare(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// prepare checks the schema's version and creates the tables of a new file.
func (c *Catalog) prepare() error {
	var version, tables int64
	err := c.Read(context.Background(), Live, func(v *View) (err error) {
		live, err := v.isLive()
		if err != nil {
			return err
		}
		c.live.Store(live)
		version, tables, err = schemaOf(v.conn)
		last, unknown := v.LastRevision()
		if !c.options.ReadOnly && (unknown == nil || tables == 0) { // all later commits are this catalog's
			c.written.restart(last)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case version == 0 && tables == 0 && !c.options.ReadOnly:
		if c.options.Begin != nil {
			if err := c.options.Begin(); err != nil {
				return err
			}
		}
		return c.Write(context.Background(), func(t *Tx) error {
			err := translate(t.conn.sq.Exec(schema + schemaSince1 + schemaSince3 + schemaSince5 + setOwnerVersion))
			if err == nil && c.options.Made != nil {
				err = c.options.Made(t)
			}
			if err != nil {
				return err
			}
			return t.recount()
		})
	case version > newestVersion:
		return CheckVersion(version)
	case version < 1:
		return corrupt("tables of version %d, want 1 to %d", version, newestVersion)
	}
	c.fast.Store(version >= carriedVersion)
	c.oldest = version < removedVersion
	return nil
}

// CheckVersion returns an error that wraps ErrNewer for tables that this software cannot read.
func CheckVersion(version int64) error {
	if version > newestVersion {
		return fmt.Errorf("%w: tables of version %d, this software knows %d; use a newer one", ErrNewer, version, newestVersion)
	}
	return nil
}

// schemaOf returns the tables' version and how many tables and indexes there are.
func schemaOf(c *conn) (version, tables int64, err error) {
	if version, err = c.version(); err != nil {
		return 0, 0, err
	}
	tables, err = c.number(`SELECT count(*) FROM sqlite_schema`)
	return version, tables, err
}

// version returns the tables' version.
func (c *conn) version() (int64, error) { return c.number(`PRAGMA user_version`) }

func (c *Catalog) connect(readOnly bool) (*conn, error) {
	flags := sqlite3.OPEN_URI | sqlite3.OPEN_READWRITE | sqlite3.OPEN_CREATE
	if c.options.ReadOnly {
		flags = sqlite3.OPEN_URI | sqlite3.OPEN_READONLY
	}
	sq, err := addressspace.OpenSQLite(c.dsn, flags)
	if err != nil {
		if c.options.CheckAtPath != nil {
			err = cmp.Or(c.options.CheckAtPath(), err)
		}
		return nil, translate(fmt.Errorf("open the catalog: %w", err))
	}
	// Another process that opens, closes or recovers the file holds SQLite's locks
	// briefly; no one else writes, so waiting always ends.
	if err := sq.BusyTimeout(busyTimeout); err != nil {
		return nil, errors.Join(translate(err), sq.Close())
	}
	// Otherwise the planner looks at bound values, and compiles a statement again whenever one is
	// 0 or 1: at every look-up in the root.
	if _, err := sq.Config(sqlite3.DBCONFIG_ENABLE_QPSG, true); err != nil {
		return nil, errors.Join(translate(err), sq.Close())
	}
	if _, err := sq.Config(sqlite3.DBCONFIG_ENABLE_TRIGGER, false); err != nil { // see replica.go
		return nil, errors.Join(translate(err), sq.Close())
	}
	made := &conn{sq: sq, stmts: make(map[string]*sqlite3.Stmt), packer: c.packer, damage: c.options.Damage, placed: c.options.CheckAtPath}
	made.sharers = c.sharers
	made.written, made.logged = &c.written, new(endings) // the writer's log may yet be rolled back
	pragmas := c.options.Pragmas
	if readOnly {
		made.logged = &c.logged
		pragmas = append(slices.Clip(pragmas), `PRAGMA query_only = ON`)
	}
	for _, pragma := range pragmas {
		err := whileIndexChanges(func() error { return sq.Exec(pragma) })
		if err != nil {
			return nil, errors.Join(made.translate(fmt.Errorf("%s: %w", pragma, err)), sq.Close())
		}
	}
	return made, nil
}

// ReadOne calls fn with a view for a single query, which is a snapshot in
// itself. It is cheaper than Read, except for a view of the past, which is
// checked first as by Read.
func (c *Catalog) ReadOne(ctx context.Context, at int64, fn func(*View) error) error {
	if at != Live {
		return c.Read(ctx, at, fn)
	}
	return c.readOne(ctx, at, fn)
}

func (c *Catalog) readOne(ctx context.Context, at int64, fn func(*View) error) error {
	got, err := c.readers.borrow(ctx)
	if err != nil {
		return err
	}
	defer c.readers.giveBack(got)
	return fn(&View{got, at})
}

// Read calls fn with a view whose queries all see one snapshot. The error is a
// [*ForgottenError], and fn is not called, when the view would be of a revision
// that was forgotten.
func (c *Catalog) Read(ctx context.Context, at int64, fn func(*View) error) error {
	return c.readOne(ctx, at, func(v *View) error { return v.inSnapshot(fn) })
}

// inSnapshot calls fn within a read transaction.
func (v *View) inSnapshot(fn func(*View) error) error {
	if err := v.conn.exec(`BEGIN`); err != nil {
		return err
	}
	err := v.readable()
	if err == nil {
		err = fn(v)
	}
	return v.endSnapshot(err)
}

// endSnapshot ends a read transaction, and adds its own error to that of the reads.
func (v *View) endSnapshot(err error) error {
	if v.conn.sq.GetAutocommit() {
		return err // SQLite ended it, as it may after an error of the disk
	}
	// Nothing was written, so a failing end loses nothing, but the connection
	// must not go back with its transaction open.
	if end := v.conn.exec(`COMMIT`); end != nil {
		err = errors.Join(err, end, translate(v.conn.sq.Exec(`ROLLBACK`)))
	}
	return err
}

// Write calls fn with a Tx and commits what it wrote, durably, when it returns
// nil; otherwise nothing is written. The view of the next Write has it.
func (c *Catalog) Write(ctx context.Context, fn func(*Tx) error) error {
	return c.withWriter(ctx, func(got *conn) error {
		c.log.bound(ctx, got)
		return c.transact(got, fn)
	})
}

// transact runs fn in one transaction, which is durable when it returns nil. Tables of
// version 1 are raised only along with a change.
func (c *Catalog) transact(conn *conn, fn func(*Tx) error) error {
	c.digests.refill(conn)
	t := &Tx{View: View{conn, Live}, digests: &c.digests, live: &c.live}
	if err := t.beginCounters(); err != nil {
		return err
	}
	defer func() { conn.uncommitted = Totals{} }()
	if err := conn.exec(`BEGIN IMMEDIATE`); err != nil {
		return err
	}
	defer t.endBulk()
	var err error
	if c.oldest {
		err = t.raise(removedVersion, schemaSince1+setRemovedVersion)
	}
	changes := conn.sq.TotalChanges()
	if err == nil {
		err = fn(t)
	}
	if err == nil {
		err = t.commitTotals()
	}
	t.changed.all = t.changed.all || conn.sq.TotalChanges()-changes != t.changed.accounted
	if err == nil && !t.changed.all && t.changed.accounted > 0 {
		err = t.countPlain()
	}
	if err == nil {
		err = c.makeDurable(t)
	}
	commits := err == nil && (t.raisedTo != removedVersion || conn.sq.TotalChanges() != changes)
	if commits {
		err = c.commit(t)
		if err == nil && t.raisedTo != 0 && c.options.Upgraded != nil {
			c.options.Upgraded(int(t.raisedFrom), int(t.raisedTo))
		}
		for _, fn := range t.committed {
			if err == nil {
				fn()
			}
		}
	}
	if !conn.sq.GetAutocommit() {
		if undo := conn.sq.Exec(`ROLLBACK`); undo != nil {
			err = errors.Join(err, translate(undo))
		}
	}
	if err != nil && (commits || errors.Is(err, ErrFull)) {
		return c.eraseFailed(conn, err)
	}
	return err
}

// eraseFailed returns the error of a transaction, once nothing of it is left in the log.
func (c *Catalog) eraseFailed(conn *conn, cause error) error {
	if c.options.EraseFailed == nil {
		return cause
	}
	if err := c.options.EraseFailed(conn.sq); err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	return cause
}

// commit commits a Tx, and keeps the cache true.
func (c *Catalog) commit(t *Tx) error {
	if t.changed.any() {
		c.cache.setCommitting(t.changed)
		defer c.cache.setCommitting(changed{})
	}
	err := t.conn.exec(`COMMIT`)
	if err == nil && t.keepsTotals && !t.changed.all {
		t.conn.known = new(t.counters)
	}
	c.warmLeft.Store(warmReads)
	return err
}

// Close waits for the calls under way and closes every connection. The
// catalog must not be used afterwards.
func (c *Catalog) Close() error {
	conns := append(c.readers.drain(), c.writer.drain()...)
	c.express.drop()
	var errs []error
	for i, got := range conns {
		if i == len(conns)-1 && !c.options.ReadOnly && c.options.CheckAtPath != nil {
			got.emptyLog()
		}
		errs = append(errs, got.close())
	}
	return errors.Join(errs...)
}

// ErrCorrupt is wrapped by every error that means stored metadata is damaged.
var ErrCorrupt = errors.New("stored metadata is damaged")

// ErrNewer is wrapped by the error of tables that a newer version made.
var ErrNewer = errors.New("the tables have a newer format")

// ErrFull is wrapped by errors that mean the disk is full.
var ErrFull = errors.New("disk is full")

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// translate marks SQLite's errors that mean damage or a full disk.
func translate(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrCorrupt), errors.Is(err, ErrFull):
		return err
	case errors.Is(err, sqlite3.CORRUPT), errors.Is(err, sqlite3.NOTADB),
		errors.Is(err, sqlite3.IOERR_DATA), errors.Is(err, sqlite3.IOERR_CORRUPTFS),
		errors.Is(err, sqlite3.IOERR_SHORT_READ):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, sqlite3.FULL), errors.Is(err, sqlite3.IOERR_SHMSIZE): // no room for its shared memory
		return fmt.Errorf("%w: %w", ErrFull, err)
	case errors.Is(err, sqlite3.PROTOCOL), errors.Is(err, sqlite3.BUSY_RECOVERY):
		return &status.Error{Status: status.Conflict, Code: status.CodeInUse, Message: "another process has not finished opening the file, and may be stopped", Err: err}
	}
	return err
}

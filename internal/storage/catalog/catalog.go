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

// Options configures [Open].
type Options struct {
	ReadOnly bool
	// Readers is the maximum number of pooled connections that read at the same time.
	Readers int
	// Pragmas run on every connection before anything else.
	Pragmas []string
	// Made, if not nil, is called inside the transaction that creates the tables of a new file.
	OnCreate func(*Tx) error
	// Damage, if not nil, returns an error that names the page that was last found damaged. SQLite's own errors do
	// not name the page.
	LastDamagedPage func() error
	// CheckAtPath, if not nil, returns an error if the database file is missing from its path. That error explains
	// a failed write or open better than SQLite's error does.
	CheckAtPath func() error
	// Stamp returns the file's current Stamp, and whether it is known. A read-only catalog needs it for
	// [Catalog.WithLookup], to detect commits by other processes.
	Stamp func() (Stamp, bool)
	// Begin, if not nil, is called before the tables of a new file are created.
	BeforeCreate func() error
	// EraseFailed, if not nil, is called with the write connection after a failed transaction that may have reached
	// SQLite's WAL. If it returns nil, the failed transaction can never take effect.
	EraseFailed func(*sqlite3.Conn) error
	// Upgraded, if not nil, is called after a commit has raised the schema version.
	OnUpgrade func(from, to int)
	// Records gives access to the chunk records in the file. It is required to write a file that has fast commits.
	Records Records
}

// busyTimeout bounds the wait for locks that other processes hold briefly.
const busyTimeout = 30 * time.Second

// Catalog gives access to the SQLite tables of one database. All methods but Close may be called concurrently.
// Writes run one at a time.
type Catalog struct {
	dsn        string
	options    Options
	readers    *pool
	writer     *pool
	codec      *recordCodec
	digests    digestFilter
	walLimiter walLimiter
	cache      rowCache
	lookupConn lookupConn
	// ownEnded tracks the node versions that this catalog's own commits ended.
	ownEnded endedVersions
	// loggedEnded tracks the ended node versions that were read from the transaction log.
	loggedEnded      endedVersions
	manifestIndex    *manifestIndex // nil in a read-only catalog
	isLive           atomic.Bool    // the file belongs to replicate --live; see Tx.MakeLive
	openedAtVersion1 bool           // the schema version was 1 when the catalog was opened

	warmReadsLeft   atomic.Int64 // how many more reads may share the connection with a warm page cache; see borrowWarm
	fastCommitsOn   atomic.Bool  // the file has fast commits turned on
	recordCopyBytes int64        // total size of the record copies in the carried table; used only by the writer
}

// Open opens the tables of the SQLite database at the URI dsn. It creates the tables if the database is empty and
// options.ReadOnly is false.
func Open(dsn string, options Options) (*Catalog, error) {
	if options.Readers <= 0 {
		options.Readers = 4
	}
	c := &Catalog{dsn: dsn, options: options, codec: newRecordCodec()}
	c.ownEnded.restart(Live)
	if !options.ReadOnly {
		c.manifestIndex = &manifestIndex{blocks: make(map[int64]rowRange)}
	}
	c.readers = newPool(options.Readers, func() (*conn, error) { return c.connect(true) })
	c.writer = newPool(1, func() (*conn, error) { return c.connect(false) })
	if err := c.initSchema(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// initSchema checks the schema's version and creates the tables of a new file.
func (c *Catalog) initSchema() error {
	var version, tables int64
	err := c.Read(context.Background(), Live, func(v *View) (err error) {
		live, err := v.isLive()
		if err != nil {
			return err
		}
		c.isLive.Store(live)
		version, tables, err = schemaOf(v.conn)
		last, errLast := v.LastRevision()
		// This catalog makes all later commits, so it sees every version that they end.
		if !c.options.ReadOnly && (errLast == nil || tables == 0) {
			c.ownEnded.restart(last)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case version == 0 && tables == 0 && !c.options.ReadOnly:
		if c.options.BeforeCreate != nil {
			if err := c.options.BeforeCreate(); err != nil {
				return err
			}
		}
		return c.Write(context.Background(), func(t *Tx) error {
			err := translate(t.conn.sqlite.Exec(schema + removedTable + digestPrefixIndexes + upgradeToVersion6 + setOwnerFormsVersion))
			if err == nil && c.options.OnCreate != nil {
				err = c.options.OnCreate(t)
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
	c.fastCommitsOn.Store(version >= fastCommitsVersion)
	c.openedAtVersion1 = version < removedTableVersion
	return nil
}

// CheckVersion returns an error that wraps ErrNewer if a schema version is too new for this release.
func CheckVersion(version int64) error {
	if version > newestVersion {
		return fmt.Errorf("%w: tables of version %d, this software knows %d; use a newer one", ErrNewer, version, newestVersion)
	}
	return nil
}

// schemaOf returns the schema version and the number of tables and indexes.
func schemaOf(c *conn) (version, tables int64, err error) {
	if version, err = c.version(); err != nil {
		return 0, 0, err
	}
	tables, err = c.queryInt(`SELECT count(*) FROM sqlite_schema`)
	return version, tables, err
}

// version returns the schema version.
func (c *conn) version() (int64, error) { return c.queryInt(`PRAGMA user_version`) }

// connect opens and configures a SQLite connection. If readOnly is set, the connection can only query.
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
	// Another process holds SQLite's locks briefly while it opens, closes or recovers the file. No other process
	// writes, so the wait for a lock always ends.
	if err := sq.BusyTimeout(busyTimeout); err != nil {
		return nil, errors.Join(translate(err), sq.Close())
	}
	// Enable SQLite's query planner stability guarantee. Without it, the planner inspects bound values, and
	// recompiles a statement whenever a value is 0 or 1. That happens at every lookup in the root directory.
	if _, err := sq.Config(sqlite3.DBCONFIG_ENABLE_QPSG, true); err != nil {
		return nil, errors.Join(translate(err), sq.Close())
	}
	// Triggers only lock older releases out; see liveTriggers.
	if _, err := sq.Config(sqlite3.DBCONFIG_ENABLE_TRIGGER, false); err != nil {
		return nil, errors.Join(translate(err), sq.Close())
	}
	made := &conn{sqlite: sq, stmts: make(map[string]*sqlite3.Stmt), codec: c.codec, lastDamagedPage: c.options.LastDamagedPage, checkAtPath: c.options.CheckAtPath}
	made.manifestIndex = c.manifestIndex
	// The write connection sees uncommitted transactions, so it does not share c.loggedEnded.
	made.ownEnded, made.loggedEnded = &c.ownEnded, new(endedVersions)
	pragmas := c.options.Pragmas
	if readOnly {
		made.loggedEnded = &c.loggedEnded
		pragmas = append(slices.Clip(pragmas), `PRAGMA query_only = ON`)
	}
	for _, pragma := range pragmas {
		err := retryWhileWALIndexChanges(func() error { return sq.Exec(pragma) })
		if err != nil {
			return nil, errors.Join(made.translate(fmt.Errorf("%s: %w", pragma, err)), sq.Close())
		}
	}
	return made, nil
}

// ReadOne calls fn with a view for a single query. One query sees one snapshot without a read transaction, so
// ReadOne is cheaper than Read. For a past revision, ReadOne just calls Read, which first checks that the revision
// is readable.
func (c *Catalog) ReadOne(ctx context.Context, at int64, fn func(*View) error) error {
	if at != Live {
		return c.Read(ctx, at, fn)
	}
	return c.readOne(ctx, at, fn)
}

// readOne calls fn with a view on a pooled connection, without beginning a read transaction.
func (c *Catalog) readOne(ctx context.Context, at int64, fn func(*View) error) error {
	got, err := c.readers.borrow(ctx)
	if err != nil {
		return err
	}
	defer c.readers.giveBack(got)
	return fn(&View{got, at})
}

// Read calls fn with a view of revision at, whose queries all see one snapshot. If that revision was forgotten,
// Read returns a [*ForgottenError] and does not call fn.
func (c *Catalog) Read(ctx context.Context, at int64, fn func(*View) error) error {
	return c.readOne(ctx, at, func(v *View) error { return v.inSnapshot(fn) })
}

// inSnapshot calls fn within a read transaction.
func (v *View) inSnapshot(fn func(*View) error) error {
	if err := v.conn.exec(`BEGIN`); err != nil {
		return err
	}
	err := v.checkReadable()
	if err == nil {
		err = fn(v)
	}
	return v.endSnapshot(err)
}

// endSnapshot ends a read transaction. It returns err, the result of the reads, joined with any error from ending
// the transaction.
func (v *View) endSnapshot(err error) error {
	if v.conn.sqlite.GetAutocommit() {
		return err // SQLite has ended the transaction, as it may after a disk error
	}
	// Nothing was written, so a failed COMMIT loses nothing. But the connection must not return to the pool with an
	// open transaction.
	if end := v.conn.exec(`COMMIT`); end != nil {
		err = errors.Join(err, end, translate(v.conn.sqlite.Exec(`ROLLBACK`)))
	}
	return err
}

// Write calls fn with a Tx. If fn returns nil, Write commits the changes durably, and the next Write sees them.
// Otherwise nothing is written.
func (c *Catalog) Write(ctx context.Context, fn func(*Tx) error) error {
	return c.withWriter(ctx, func(got *conn) error {
		c.walLimiter.limit(ctx, got)
		return c.transact(got, fn)
	})
}

// transact runs fn in one SQLite transaction, which is durable when transact returns nil. Tables of schema version
// 1 are upgraded only if fn changes a row.
func (c *Catalog) transact(conn *conn, fn func(*Tx) error) error {
	c.digests.refill(conn)
	t := &Tx{View: View{conn, Live}, digests: &c.digests, isLiveFile: &c.isLive}
	if err := t.loadCounters(); err != nil {
		return err
	}
	defer func() { conn.uncommittedTotals = Totals{} }()
	if err := conn.exec(`BEGIN IMMEDIATE`); err != nil {
		return err
	}
	defer t.endBulk()
	var err error
	if c.openedAtVersion1 {
		err = t.upgradeSchema(removedTableVersion, removedTable+setRemovedTableVersion)
	}
	changes := conn.sqlite.TotalChanges()
	if err == nil {
		err = fn(t)
	}
	if err == nil {
		err = t.commitTotals()
	}
	t.changed.all = t.changed.all || conn.sqlite.TotalChanges()-changes != t.changed.accounted
	if err == nil && !t.changed.all && t.changed.accounted > 0 {
		err = t.countLogOnlyCommit()
	}
	if err == nil {
		err = c.makeDurable(t)
	}
	commits := err == nil && (t.upgradedTo != removedTableVersion || conn.sqlite.TotalChanges() != changes)
	if commits {
		err = c.commit(t)
		if err == nil && t.upgradedTo != 0 && c.options.OnUpgrade != nil {
			c.options.OnUpgrade(int(t.upgradedFrom), int(t.upgradedTo))
		}
		for _, fn := range t.commitHooks {
			if err == nil {
				fn()
			}
		}
	}
	if !conn.sqlite.GetAutocommit() {
		if undo := conn.sqlite.Exec(`ROLLBACK`); undo != nil {
			err = errors.Join(err, translate(undo))
		}
	}
	if err != nil && (commits || errors.Is(err, ErrFull)) {
		return c.eraseFailed(conn, err)
	}
	return err
}

// eraseFailed removes a failed transaction from SQLite's WAL. It returns cause, joined with any error from the
// removal.
func (c *Catalog) eraseFailed(conn *conn, cause error) error {
	if c.options.EraseFailed == nil {
		return cause
	}
	if err := c.options.EraseFailed(conn.sqlite); err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	return cause
}

// commit commits t, and invalidates the cached rows that t has changed.
func (c *Catalog) commit(t *Tx) error {
	if t.changed.any() {
		c.cache.setCommitting(t.changed)
		defer c.cache.setCommitting(invalidation{})
	}
	err := t.conn.exec(`COMMIT`)
	if err == nil && t.hasTotals && !t.changed.all {
		t.conn.lastCounters = new(t.counters)
	}
	c.warmReadsLeft.Store(warmReads)
	return err
}

// Close waits for the calls in progress and closes every connection. The catalog must not be used afterwards.
func (c *Catalog) Close() error {
	conns := append(c.readers.drain(), c.writer.drain()...)
	c.lookupConn.drop()
	var errs []error
	for i, got := range conns {
		if i == len(conns)-1 && !c.options.ReadOnly && c.options.CheckAtPath != nil {
			got.truncateWAL()
		}
		errs = append(errs, got.close())
	}
	return errors.Join(errs...)
}

// ErrCorrupt is wrapped by every error that means stored metadata is damaged.
var ErrCorrupt = errors.New("stored metadata is damaged")

// ErrNewer is wrapped by the error for tables whose schema version is too new for this release.
var ErrNewer = errors.New("the tables have a newer format")

// ErrFull is wrapped by errors that mean the disk is full.
var ErrFull = errors.New("disk is full")

// corrupt returns a formatted error that wraps ErrCorrupt.
func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// translate wraps a SQLite error in ErrCorrupt if it means damage, and in ErrFull if it means a full disk. An error
// caused by another process that is still opening the file becomes a conflict.
func translate(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrCorrupt), errors.Is(err, ErrFull):
		return err
	case errors.Is(err, sqlite3.CORRUPT), errors.Is(err, sqlite3.NOTADB),
		errors.Is(err, sqlite3.IOERR_DATA), errors.Is(err, sqlite3.IOERR_CORRUPTFS),
		errors.Is(err, sqlite3.IOERR_SHORT_READ):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, sqlite3.FULL), errors.Is(err, sqlite3.IOERR_SHMSIZE): // no space for SQLite's shared memory file
		return fmt.Errorf("%w: %w", ErrFull, err)
	case errors.Is(err, sqlite3.PROTOCOL), errors.Is(err, sqlite3.BUSY_RECOVERY):
		return &status.Error{Status: status.Conflict, Code: status.CodeInUse, Message: "another process has not finished opening the file, and may be stopped", Err: err}
	}
	return err
}

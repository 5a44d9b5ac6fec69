package catalog

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/ncruces/go-sqlite3"
)

// imageTables are the tables of an image: the log, and the tables derived from its
// transactions.
func imageTables() []string { return []string{"log", "node", "version", "attribute"} }

// ImageDSN returns the URI of an image, for Open with Options.ReadOnly.
func ImageDSN(path string) string {
	uri := url.URL{Scheme: "file", Path: path, OmitHost: true}
	return uri.String() + "?vfs=os&mode=ro&immutable=1"
}

// WriteImage copies the log, and the tables of the tree and its history, as they are
// now, to a new SQLite file of their own, without indexes. It returns the database's
// position.
func (c *Catalog) WriteImage(ctx context.Context, path string) (at Position, err error) {
	to, err := openImage(path)
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, to.close()) }()
	to.sq.SetInterrupt(ctx)
	err = to.execAll(
		// An incomplete file is simply recreated.
		`PRAGMA journal_mode = OFF`, `PRAGMA synchronous = OFF`, `PRAGMA trusted_schema = OFF`,
		`ATTACH `+sqlite3.Quote(c.dsn)+` AS source`, `BEGIN`)
	if err != nil {
		return at, err
	}
	for _, table := range imageTables() {
		sql, err := to.madeBy("source", table)
		if err != nil {
			return at, err
		}
		if err := to.execAll(sql, `INSERT INTO main.`+table+` SELECT * FROM source.`+table); err != nil {
			return at, err
		}
	}
	if at, err = to.sourcePosition(); err != nil {
		return at, err
	}
	version, err := to.number(`PRAGMA source.user_version`)
	if err != nil {
		return at, err
	}
	if version == partialVersion { // which is about other tables
		version = shortVersion
	}
	return at, to.execAll(fmt.Sprintf(`PRAGMA main.user_version = %d`, version), `COMMIT`)
}

func openImage(path string) (*conn, error) {
	uri := url.URL{Scheme: "file", Path: path, OmitHost: true}
	sq, err := sqlite3.OpenFlags(uri.String()+"?vfs=os", sqlite3.OPEN_URI|sqlite3.OPEN_READWRITE|sqlite3.OPEN_CREATE)
	if err != nil {
		return nil, translate(fmt.Errorf("make an image of the tables: %w", err))
	}
	c := &conn{sq: sq, stmts: make(map[string]*sqlite3.Stmt)}
	if err := sq.BusyTimeout(busyTimeout); err != nil {
		return nil, errors.Join(translate(err), c.close())
	}
	return c, nil
}

// sourcePosition is [View.Position] of the tables that are copied.
func (c *conn) sourcePosition() (p Position, err error) {
	for query, to := range map[string]*int64{
		`SELECT max(id) FROM source.log`: &p.Transaction,
		`SELECT max((SELECT coalesce(max(id), 0) FROM source.chunk),
			(SELECT coalesce(max(id), 0) FROM source.removed WHERE kind = 1))`: &p.Chunk,
		`SELECT max((SELECT coalesce(max(id), 0) FROM source.payload),
			(SELECT coalesce(max(id), 0) FROM source.removed WHERE kind = 2))`: &p.Payload,
	} {
		if *to, err = c.number(query); err != nil {
			return p, err
		}
	}
	return p, nil
}

// madeBy returns the statement that made a table of an attached database.
func (c *conn) madeBy(database, table string) (sql string, err error) {
	err = c.query(`SELECT sql FROM `+database+`.sqlite_schema WHERE type = 'table' AND CAST(name AS BLOB) = ?`,
		func(s *sqlite3.Stmt) (bool, error) { sql = s.ColumnText(0); return false, nil }, []byte(table))
	if err == nil && sql == "" {
		err = corrupt("there is no table %s", table)
	}
	return sql, err
}

func (c *conn) execAll(statements ...string) error {
	for _, s := range statements {
		if err := c.sq.Exec(s); err != nil {
			return c.translate(err)
		}
	}
	return nil
}

// LoadImage copies the rows of an image into tables that have no transactions yet, but
// have all payloads that the image references, in one durable commit. check sees the
// tables before the commit, and may refuse them. A bad image causes an error that wraps
// ErrCorrupt or ErrNewer, and changes nothing.
func (c *Catalog) LoadImage(ctx context.Context, path string, check func(*Tx) error) error {
	got, err := c.borrow(ctx, c.writer, false)
	if err != nil {
		return err
	}
	defer func() { c.writer <- got }()
	if err := got.execAll(`ATTACH ` + sqlite3.Quote(ImageDSN(path)) + ` AS image`); err != nil {
		return err
	}
	err = c.transact(got, func(tx *Tx) error {
		if err := tx.loadImage(); err != nil {
			return err
		}
		return check(tx)
	})
	return errors.Join(err, got.execAll(`DETACH image`))
}

func (t *Tx) loadImage() error {
	version, err := t.conn.number(`PRAGMA image.user_version`)
	if err != nil {
		return err
	}
	if version > newestVersion {
		return fmt.Errorf("%w: an image of tables of version %d", ErrNewer, version)
	}
	ours, err := t.version()
	if err == nil && version >= shortVersion && version > ours {
		err = fmt.Errorf("%w: an image of version %d cannot be loaded into older tables", ErrNewer, version)
	}
	if err == nil && version >= compressedVersion {
		err = t.makeCompressed()
	}
	if err != nil {
		return err
	}
	for _, table := range imageTables() {
		if err := t.loadTable(table); err != nil {
			return err
		}
	}
	if version < denseVersion && ours >= denseVersion {
		return t.conn.execAll(shortenNames)
	}
	return nil
}

// loadTable copies the rows of one table, and sorts its indexes once instead of for
// each row.
func (t *Tx) loadTable(table string) error {
	ours, err := t.conn.madeBy("main", table)
	if err != nil {
		return err
	}
	theirs, err := t.conn.madeBy("image", table)
	if err != nil {
		return err
	}
	if ours != theirs {
		return corrupt("table %s of an image has different columns", table)
	}
	if rows, err := t.conn.number(`SELECT EXISTS(SELECT 1 FROM main.` + table + `)`); err != nil || rows != 0 {
		return errors.Join(err, corrupt("table %s is not empty", table))
	}
	var names, indexes []string
	err = t.conn.query(`SELECT name, sql FROM main.sqlite_schema WHERE type = 'index' AND sql IS NOT NULL AND CAST(tbl_name AS BLOB) = ?`,
		func(s *sqlite3.Stmt) (bool, error) {
			names, indexes = append(names, `DROP INDEX main.`+s.ColumnText(0)), append(indexes, s.ColumnText(1))
			return true, nil
		}, []byte(table))
	if err != nil {
		return err
	}
	statements := append(names, `INSERT INTO main.`+table+` SELECT * FROM image.`+table)
	return t.conn.execAll(append(statements, indexes...)...)
}

package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
)

// Sealed reports whether the file is encrypted, in which case none of its data may be
// written to other files in plaintext, even temporarily.
func (d *DB) Sealed() bool { return d.parts.Sealed }

// WriteImage copies the transactions and the tables that they make, as they are now, to
// a new file, and returns the database's position. It does not wait for writers.
func (d *DB) WriteImage(ctx context.Context, path string) (at Position, err error) {
	inner, end, err := d.parts.Begin(ctx)
	if err != nil {
		return at, err
	}
	at, err = d.parts.Catalog.WriteImage(inner, path)
	if err := end(err); err != nil {
		return at, err
	}
	now, err := d.Position(ctx)
	at.Forgets = now.Forgets // if there are any, the image may be of a state after them
	return at, err
}

// LoadImage copies an image into a database that has no transactions yet, but all
// chunks and payloads up to a position. Its rows are checked before the commit; invalid
// rows cause an error that wraps [catalog.ErrCorrupt], and nothing changes. ErrMoved
// says that the database has other rows.
func (d *DB) LoadImage(ctx context.Context, path string, to Position) error {
	return d.queued(ctx, func(ctx context.Context, q *commit.Queue) error {
		return q.LoadImage(ctx, path, func(tx *catalog.Tx) error {
			at, err := tx.Position()
			if err != nil {
				return err
			}
			if at != to {
				return fmt.Errorf("%w: it is at %+v, not at %+v", ErrMoved, at, to)
			}
			var first error
			err = tx.CheckTree(ctx, func(problem error) {
				if first == nil {
					first = fmt.Errorf("%w: %w", catalog.ErrCorrupt, problem)
				}
			})
			return errors.Join(err, first)
		})
	})
}

// Image is the transactions of a database, in a file that WriteImage made. It reads
// like a DB that has nothing else.
type Image struct {
	*DB
	catalog *catalog.Catalog
}

// OpenImage opens the image at path. The caller closes it.
func OpenImage(path string) (*Image, error) {
	c, err := catalog.Open(catalog.ImageDSN(path), catalog.Options{
		ReadOnly: true, Readers: 1,
		Pragmas: []string{`PRAGMA trusted_schema = OFF`, `PRAGMA cell_size_check = ON`, `PRAGMA mmap_size = 0`},
	})
	if err != nil {
		return nil, err
	}
	begin := func(ctx context.Context) (context.Context, func(error) error, error) {
		return ctx, func(err error) error { return err }, nil
	}
	return &Image{New(Parts{Catalog: c, Begin: begin}), c}, nil
}

// Close closes the image.
func (i *Image) Close() error { return i.catalog.Close() }

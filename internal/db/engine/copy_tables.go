package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// CopyTables copies a partial file to a new one at path, which has the same identity, no content, and no bytes of what
// was forgotten. finish may change the copy's tables. CopyTables fails if some content is not known to be in the bucket.
// The caller removes the copy after a failure.
func (e *Engine) CopyTables(ctx context.Context, path string, finish func(*catalog.Tx) error) error {
	bookmarks, err := e.Container.Bookmarks() // first, so that they refer only to states that the copy includes
	if err != nil {
		return err
	}
	sealing := e.Container.Sealing()
	pages, err := container.CreatePageFile(path, e.Container.Identity(), sealing)
	if err != nil {
		return err
	}
	err = pages.FillFromSQLite(func(dsn string) error { return e.Catalog.CopyWithoutForgotten(ctx, dsn) })
	if err == nil {
		err = pages.Finish()
	}
	if err := cmp.Or(err, pages.Close()); err != nil {
		return err
	}
	options := container.Options{Logger: e.options.Logger}
	if sealing != nil {
		options.Credentials = &seal.Credentials{Key: &sealing.Key}
	}
	copied, err := container.Open(path, options)
	if err != nil {
		return err
	}
	return cmp.Or(copied.SetBookmarks(bookmarks...), adaptCopiedTables(ctx, copied, finish), copied.Close())
}

func adaptCopiedTables(ctx context.Context, copied *container.Container, finish func(*catalog.Tx) error) error {
	tables, err := catalog.Open(copied.DSN(), catalog.Options{Pragmas: container.Pragmas(), Terms: tree.Terms})
	if err != nil {
		return err
	}
	if err = tables.Migrate(ctx); err == nil {
		err = tables.Write(ctx, func(tx *catalog.Tx) error {
			return cmp.Or(dropRowsOfSource(tx), evictAllChunks(tx), tx.RecordClean(), finish(tx))
		})
	}
	return errors.Join(err, tables.Close())
}

// evictAllChunks marks every chunk as missing from the file.
func evictAllChunks(tx *catalog.Tx) error {
	for after := int64(0); tx.MayHaveLocalChunks(); {
		var batch []catalog.Chunk
		err := tx.LocalChunks(after, func(c *catalog.Chunk) bool {
			batch = append(batch, *c)
			return len(batch) < maxBackupBatchChunks
		})
		if err != nil || len(batch) == 0 {
			return err
		}
		for _, c := range batch {
			isEvicted, err := tx.EvictChunk(c.ID, c.Offset)
			if err != nil || !isEvicted {
				return cmp.Or(err, fmt.Errorf("the location of chunk %v in the bucket is unknown", c.Digest))
			}
			after = c.ID
		}
	}
	return nil
}

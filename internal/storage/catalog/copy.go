package catalog

import (
	"cmp"
	"context"
	"errors"
)

// pagesPerCopyStep is how many pages are copied between two looks at the context.
const pagesPerCopyStep = 1024

// CopyWithoutForgotten copies the latest state of the tables to the empty SQLite database at dsn. No page of the copy has
// bytes of forgotten rows, which the copy should record with [Tx.RecordClean]. Reads and writes continue meanwhile.
func (c *Catalog) CopyWithoutForgotten(ctx context.Context, dsn string) error {
	return c.readWithoutTransaction(ctx, LatestRevision, func(v *View) error {
		isClean := false
		err := v.inSnapshot(func(v *View) error {
			forgot, err := v.Setting(settingHasForgottenBytes)
			pending, errWipe := v.PendingWipe()
			if isClean = forgot == "" && pending.Revision == 0; err != nil || errWipe != nil || !isClean {
				return cmp.Or(err, errWipe)
			}
			return v.conn.translateError(v.conn.call(func() error { return v.conn.copyPages(ctx, dsn) }))
		})
		if err != nil || isClean {
			return err
		}
		return v.conn.copyRows(ctx, dsn)
	})
}

func (c *conn) copyPages(ctx context.Context, dsn string) error {
	backup, err := c.sqlite.BackupInit("main", dsn)
	if err != nil {
		return err
	}
	for done := false; !done && err == nil; {
		done, err = backup.Step(pagesPerCopyStep)
		err = cmp.Or(err, ctx.Err())
	}
	return cmp.Or(err, backup.Close())
}

// copyRows takes several times as long as copyPages, but leaves out the unused parts of pages.
func (c *conn) copyRows(ctx context.Context, dsn string) error {
	if err := c.execAll(`PRAGMA query_only = OFF`); err != nil {
		return err
	}
	err := c.interruptible(ctx, func() error { return c.exec(`VACUUM INTO CAST(? AS TEXT)`, []byte(dsn)) })
	return errors.Join(err, c.execAll(`PRAGMA query_only = ON`))
}

// RecordClean records that the file has no bytes of anything that was forgotten or purged.
func (t *Tx) RecordClean() error {
	pending, err := t.PendingWipe()
	if err == nil && pending.Revision != 0 {
		err = t.EndWipe(pending)
	}
	return cmp.Or(err, t.RemoveSetting(settingHasForgottenBytes))
}

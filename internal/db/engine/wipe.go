package engine

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// wipe runs the compaction, and records how far the last purge is wiped, so that another process can finish that.
func (c *compaction) wipe(ctx context.Context) error {
	e := c.engine
	var pending catalog.PendingWipe
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		pending, err = v.PendingWipe()
		return err
	})
	if err != nil {
		return err
	}
	// A full disk must get its room back first, so this error waits.
	errBegin := c.beginWipe(ctx, pending)
	err = c.run(ctx)
	if err == nil && errBegin != nil {
		err = c.beginWipe(ctx, pending)
	}
	if err != nil || pending.Revision == 0 || c.report.Unerased {
		return err
	}
	if err := e.Heap.Sync(); err != nil {
		return err
	}
	err = e.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.EndWipe(pending) })
	if err == nil {
		_, err = e.Catalog.Settle(ctx, func() error { return nil }) // so that the log is empty again
	}
	return err
}

func (c *compaction) beginWipe(ctx context.Context, pending catalog.PendingWipe) error {
	err := c.engine.Payloads.FlushFetched(ctx)
	if err != nil || pending.Revision == 0 || pending.Begun {
		return err
	}
	return c.engine.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.BeginWipe(pending) })
}

package catalog

import "context"

// SQLite empties a connection's cache of pages whenever another connection has committed. A program that
// reads and writes in turns would then fetch all that it has just written, once for each connection.
//
// So the first few short reads after a commit share one connection. The process that writes the file uses its
// write connection if that is idle, since its cache is still valid. Other processes use the first of their pool.

// warmReads is how many reads after a commit do so. Later reads leave the write connection free for the next write.
const warmReads = 16

// borrowWarm takes a connection for a few single rows, and returns the pool to give it back to.
// It never waits for a write. early says that the read is among the first after a commit.
func (c *Catalog) borrowWarm(ctx context.Context) (got *conn, from *pool, early bool, err error) {
	early = c.warmLeft.Load() > 0 && c.warmLeft.Add(-1) >= 0
	if early && ctx.Err() == nil {
		got = c.writer.borrowIdle()
	}
	if got != nil && got.sq.GetAutocommit() {
		return got, c.writer, true, nil
	}
	if got != nil { // a rollback has failed
		c.writer.giveBack(got)
	}
	got, err = c.readers.borrow(ctx)
	return got, c.readers, early, err
}

// ReadFew is [Catalog.ReadOne] for a few single rows. The next write may wait for fn, so fn must wait for nothing.
func (c *Catalog) ReadFew(ctx context.Context, at int64, fn func(*View) error) error {
	got, from, _, err := c.borrowWarm(ctx)
	if err != nil {
		return err
	}
	defer from.giveBack(got)
	v := &View{got, at}
	if at == Live {
		return fn(v)
	}
	return v.inSnapshot(fn)
}

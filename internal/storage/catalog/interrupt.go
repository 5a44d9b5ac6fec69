package catalog

import "context"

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

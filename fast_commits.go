package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
)

// SetFastCommits turns a stored option of the file on or off, for all processes. With it, a commit of less than
// 16 KiB of new content flushes the disk once instead of twice, and is as durable. Release 0.7 refuses the file
// until it is turned off again. Backups keep it; buckets and their clones do not.
//
// It returns StatusConflict with CodeInUse while a process of release 0.7 or earlier has the file open, or on
// Windows any other process. It also returns the errors of any write.
func (db *DB) SetFastCommits(ctx context.Context, on bool) error {
	const op = "fast_commits"
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	return db.run(ctx, op, func(ctx context.Context) error { return db.engine().SetFastCommits(ctx, on) })
}

// applyFastCommits does what the options of an Open say.
func (db *DB) applyFastCommits() {
	o := &db.options
	if !o.FastCommits && !o.endsFastCommits {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), engine.TakeoverTimeout)
	defer cancel()
	if err := db.SetFastCommits(ctx, o.FastCommits); err != nil {
		o.Logger.Warn("the option fast_commits was not applied", "path", db.opened.Container.Path(), "error", err)
	}
}

package stardust

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
)

// MaintainOptions are the options of [DB.Maintain] and [DB.Expire]. A nil pointer means the
// zero value.
type MaintainOptions struct {
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Logger is told what is forgotten, of series that keep deleted files, of deleted files that no series
	// has kept, and of Maintain's failures. Nil means the database's.
	Logger *slog.Logger
}

// Expire applies the stored policies once, if there are any, logs what went, and gives the space
// back. Unlike [DB.Forget], it gives a policy without KeepWithin one of [UnattendedWindow]. Of the
// runs before that window, KeepWithin keeps only those of imports that have stopped.
//
// With an upstream it ignores Unnamed, since other writers' uploads may be waiting for their
// names. It returns the errors of Forget and [DB.Compact].
func (db *DB) Expire(ctx context.Context, options *MaintainOptions) error {
	return db.newMaintenance(options).Expire(ctx)
}

// Maintain calls [DB.Expire] whenever something may have expired, until ctx ends or the database is
// closed. Passes follow each other so slowly that they take a small part of the time, but at least
// every ten minutes, and sooner while the file grows quickly. Calls under way are not disturbed: a
// revision stays for a second after the next one, and an upload has half an hour to get its name.
// Failures are logged, at most every ten minutes, and tried again.
//
// It also finishes a [DB.Erase] that was cut short, or whose bytes a reader has kept. At its start it
// erases the bytes of any purge that was not followed by [DB.Compact].
//
// Meanwhile it keeps 4 MiB of the volume in reserve, so that removing, forgetting and compacting
// work when the volume is full.
//
// Several processes may call it on one file, holder or guests. One of them does the work, and another
// goes on when that one stops.
//
// It returns nil when it ends, and StatusUnavailable at once on a read-only database.
func (db *DB) Maintain(ctx context.Context, options *MaintainOptions) error {
	const op = "maintain"
	ctx, end, err := db.task(ctx)
	if err != nil {
		return withOp(op, err)
	}
	if db.engine().Queue == nil {
		return withOp(op, end(db.writable()))
	}
	db.newMaintenance(options).Run(ctx, db.opened.Container)
	return end(nil)
}

func (db *DB) newMaintenance(options *MaintainOptions) *engine.Maintenance {
	o := orZero(options)
	return engine.NewMaintenance(maintainedDB{db}, o.Zone, cmp.Or(o.Logger, db.options.Logger))
}

// maintainedDB implements [engine.Handle].
type maintainedDB struct{ db *DB }

func (m maintainedDB) Engine() *engine.Engine { return m.db.engine() }

func (m maintainedDB) CheckWritable() error { return m.db.writable() }

func (m maintainedDB) Call(ctx context.Context, op string, fn func(context.Context) error) error {
	return m.db.run(ctx, op, fn)
}

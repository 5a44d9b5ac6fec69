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

// CompactOptions are the options of [DB.Compact]. A nil pointer means the zero
// value.
type CompactOptions struct {
	// Progress, when not nil, is called now and then, one call at a time.
	Progress func(CompactProgress)
	// Quick gives space back, but does not erase the bytes of forgotten content and names that
	// share a page with others, which takes rewriting the tables.
	Quick bool
}

// CompactProgress says how many bytes of free space were examined. TotalBytes grows when
// rewriting the tables frees more.
type CompactProgress struct{ Bytes, TotalBytes int64 }

// CompactReport says what a compaction did.
type CompactReport struct {
	// SizeBefore and SizeAfter are the file's size, StoredBefore and StoredAfter its
	// disk usage, in bytes.
	SizeBefore, SizeAfter     int64
	StoredBefore, StoredAfter int64
	// FreeBytes is the free space within the file. It is held in holes, which use no
	// disk space, except for pieces smaller than a 4096-byte page.
	FreeBytes int64
	// Holes says that the file system can make holes. Where it cannot, only the
	// end of the file was given back.
	Holes bool
	// Tables says that the tables were rewritten without their free pages.
	Tables bool
	// Waiting reports that work may be left for the next compaction: a reader was
	// holding the log, or reading forgotten content.
	Waiting bool
	// Unerased says that bytes of forgotten content or names are among what is left.
	Unerased bool
}

// Compact gives the file's free space back to the file system, while others read and
// write. It converts tables written by older versions to the smaller format (which
// those versions then reject as newer_format), rewrites tables with many free pages,
// cuts free space off the end of the file, and turns the rest into holes. Chunks stay
// where they are. Space that Forget freed in this session is given back, too, unless a
// reader is holding the log. Unless the report says Unerased, no byte of forgotten content or
// names is left in the file afterwards.
//
// Other writes wait while tables are rewritten, about a second for 100 MB, and only
// briefly otherwise. It can be stopped and restarted at any time.
//
// It returns StatusConflict while the database holds writes, StatusUnavailable on
// a read-only database, StatusIO when the disk fails or is full, StatusCanceled when
// ctx ends first, and StatusClosed.
func (db *DB) Compact(ctx context.Context, options *CompactOptions) (*CompactReport, error) {
	progress := callback(orZero(options).Progress, func(p engine.CompactProgress) CompactProgress { return CompactProgress(p) })
	var report engine.CompactReport
	err := db.run(ctx, "compact", func(ctx context.Context) (err error) {
		if err = db.writable(); err == nil {
			report, err = db.engine().Compact(ctx, orZero(options).Quick, progress)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &CompactReport{
		SizeBefore: report.SizeBefore, SizeAfter: report.SizeAfter, StoredBefore: report.StoredBefore, StoredAfter: report.StoredAfter,
		FreeBytes: report.FreeBytes, Holes: report.Holes, Tables: report.Tables, Waiting: report.Waiting, Unerased: report.Unerased,
	}, nil
}

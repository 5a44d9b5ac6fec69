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
	// Zone is the time zone that defines the start of a day. Nil means UTC.
	Zone *time.Location
	// Logger receives messages about what is forgotten, about series that retain deleted files, about deleted files
	// that no series has retained, and about failures of Maintain. Nil means the database's logger.
	Logger *slog.Logger
}

// Expire applies the stored retention policies once, if there are any, logs what was forgotten, and frees the
// space. Unlike [DB.Forget], it uses [UnattendedWindow] as the KeepWithin of a policy that has none. Of the runs
// before that window, KeepWithin keeps only the runs of import jobs that have stopped.
//
// A database with an upstream bucket ignores Unnamed, since other writers may have uploads that are not named yet.
// Expire returns the errors of Forget and [DB.Compact].
func (db *DB) Expire(ctx context.Context, options *MaintainOptions) error {
	return db.newMaintenance(options).Expire(ctx)
}

// Maintain calls [DB.Expire] whenever something may have expired, until ctx ends or the database is closed. The
// passes are spaced so that they take a small fraction of the time. They run at least every ten minutes, and more
// often while the file grows quickly. Calls in progress are not disturbed: a revision is kept for a second after
// the next commit, and a finished upload has half an hour to get a name. Failures are logged, at most every ten
// minutes, and retried.
//
// Maintain also finishes a [DB.Erase] that was interrupted, or whose bytes a reader kept in the file. When it
// starts, it erases the bytes of any purge that was not followed by [DB.Compact].
//
// While it runs, it reserves 4 MiB of the volume, so that removing, forgetting and compacting work when the volume
// is full.
//
// Several processes, holder or guests, may call Maintain on one file. One of them does the work, and another takes
// over when that one stops.
//
// It returns nil when it ends, and StatusUnavailable at once on a read-only database.
func (db *DB) Maintain(ctx context.Context, options *MaintainOptions) error {
	const op = "maintain"
	ctx, end, err := db.beginCancelableCall(ctx)
	if err != nil {
		return withOp(op, err)
	}
	if db.engine().Queue == nil {
		return withOp(op, end(db.checkWritable()))
	}
	db.newMaintenance(options).Run(ctx, db.initialEngine.Container)
	return end(nil)
}

func (db *DB) newMaintenance(options *MaintainOptions) *engine.Maintenance {
	o := orZero(options)
	return engine.NewMaintenance(maintenanceAdapter{db}, o.Zone, cmp.Or(o.Logger, db.options.Logger))
}

// maintenanceAdapter implements [engine.MaintainedDB].
type maintenanceAdapter struct{ db *DB }

func (m maintenanceAdapter) Engine() *engine.Engine { return m.db.engine() }

func (m maintenanceAdapter) CheckWritable() error { return m.db.checkWritable() }

func (m maintenanceAdapter) Call(ctx context.Context, op string, fn func(context.Context) error) error {
	return m.db.runCancelableCall(ctx, op, fn)
}

// CompactOptions are the options of [DB.Compact]. A nil pointer means the zero
// value.
type CompactOptions struct {
	// Progress, if not nil, is called periodically, one call at a time.
	Progress func(CompactProgress)
	// Quick frees space, but skips rewriting the tables. So it does not erase the bytes of forgotten content and
	// names that share a page with live data.
	Quick bool
}

// CompactProgress reports how many bytes of free space were examined. TotalBytes grows when rewriting the tables
// frees more space.
type CompactProgress struct{ Bytes, TotalBytes int64 }

// CompactReport describes what a compaction did.
type CompactReport struct {
	// SizeBefore and SizeAfter are the file's size, StoredBefore and StoredAfter its
	// disk usage, in bytes. On btrfs, the volume may gain that difference only after
	// "btrfs filesystem defragment -czstd FILE", since btrfs frees only extents that are wholly unused.
	SizeBefore, SizeAfter     int64
	StoredBefore, StoredAfter int64
	// FreeBytes is the free space within the file. It is held in holes, which use no
	// disk space, except for pieces smaller than a 4096-byte page.
	FreeBytes int64
	// Holes reports that the file system supports holes. If it does not, only the free space at the end of the file
	// was released.
	Holes bool
	// Tables reports that the tables were rewritten without their free pages.
	Tables bool
	// Waiting reports that work may be left for the next compaction, because a reader was using the write-ahead
	// log, or reading forgotten content.
	Waiting bool
	// Unerased reports that bytes of forgotten content or names are still in the file.
	Unerased bool
}

// Compact returns the file's free space to the file system, while others read and write. It converts tables written
// by older versions to the smaller format (which those versions then reject as newer_format), rewrites tables with
// many free pages, truncates free space at the end of the file, and turns the rest into holes. Chunks are not
// moved. Space that Forget freed in this session is released too, unless a reader is using the write-ahead log.
// Unless the report has Unerased set, no byte of forgotten content or names is left in the file afterwards.
//
// Other writes wait while tables are rewritten, about a second for 100 MB, and only briefly otherwise. A compaction
// can be stopped and restarted at any time.
//
// It returns StatusConflict while the database holds writes, StatusUnavailable on
// a read-only database, StatusIO when the disk fails or is full, StatusCanceled when
// ctx ends first, and StatusClosed.
func (db *DB) Compact(ctx context.Context, options *CompactOptions) (*CompactReport, error) {
	progress := adaptCallback(orZero(options).Progress, func(p engine.CompactProgress) CompactProgress { return CompactProgress(p) })
	var report engine.CompactReport
	err := db.runCancelableCall(ctx, "compact", func(ctx context.Context) (err error) {
		if err = db.checkWritable(); err == nil {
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

package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
)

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

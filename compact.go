package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/engine"
)

// CompactOptions are the options of [DB.Compact]. A nil pointer means the zero
// value.
type CompactOptions struct {
	// Progress, when not nil, is called now and then, one call at a time.
	Progress func(CompactProgress)
}

// CompactProgress says how many bytes of free space were examined.
type CompactProgress struct{ Bytes, TotalBytes int64 }

// CompactReport says what a compaction did.
type CompactReport struct {
	// SizeBefore and SizeAfter are the file's size, StoredBefore and StoredAfter
	// what it takes of the file system, in bytes.
	SizeBefore, SizeAfter     int64
	StoredBefore, StoredAfter int64
	// FreeBytes is the free space within the file. It is in holes, which take
	// nothing, but for pieces of less than a page of 4096 bytes.
	FreeBytes int64
	// Holes says that the file system can make holes. Where it cannot, only the
	// end of the file was given back.
	Holes bool
	// Tables says that the tables were rewritten without their free pages.
	Tables bool
	// Waiting says that something may be left for the next time: a reader kept the
	// log, so that the tables' free space stays.
	Waiting bool
}

// Compact gives the file's free space back to the file system, while others read
// and write: it gives tables of earlier software their smaller form, which that software
// then refuses as newer_format, rewrites tables with many free pages, cuts free space
// off the end of the file, and turns the rest into holes. Chunks stay where they are.
// What Forget freed in this session is given back, too, unless a reader keeps the log.
//
// Other writes wait while tables are rewritten, about a second for 100 MB, and for
// moments otherwise. It can be stopped and begun again at any time.
//
// It returns StatusConflict while the database holds writes, StatusUnavailable on
// a read-only database, StatusIO when the disk fails or is full, StatusCanceled when
// ctx ends first, and StatusClosed.
func (db *DB) Compact(ctx context.Context, options *CompactOptions) (*CompactReport, error) {
	progress := callback(orZero(options).Progress, func(p engine.CompactProgress) CompactProgress { return CompactProgress(p) })
	var report engine.CompactReport
	err := db.run(ctx, "compact", func(ctx context.Context) (err error) {
		if err = db.writable(); err == nil {
			report, err = db.engine.Compact(ctx, progress)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return (*CompactReport)(&report), nil
}

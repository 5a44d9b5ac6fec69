package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/engine"
	"github.com/stardustdb/stardust/internal/retain"
)

// ForgetOptions select the revisions that [DB.Forget] keeps: those matched by any
// option, tagged revisions, and the latest. The rules count finished runs (see [DB.Run]) and
// commits that stand alone, in all and for each destination; of a run they keep the last
// revision. Each count keeps that many, or all if it is negative, and the oldest while it has
// room. Revisions that only set or removed a tag are not counted.
type ForgetOptions struct {
	KeepLast int // the newest revisions
	// These keep the newest revision in each of the most recent hours, days, weeks
	// (starting on Monday), months and years that have a revision.
	KeepHourly, KeepDaily, KeepWeekly, KeepMonthly, KeepYearly int
	// KeepWithin keeps revisions that are at most this much older than the latest one.
	// If the latest is dated in the future, age is measured from now.
	KeepWithin time.Duration
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Unnamed also frees the payloads that no file ever named, such as the parts of S3
	// multipart uploads, which would keep a forgotten object's chunks. Set it only if
	// no program finds payloads by digest alone. An upload that has finished but has
	// no name yet is freed, too: naming it then fails with CodeUnpublished. Without
	// any of the rules above, every revision is kept.
	Unnamed bool
	// Revision, if not zero, is forgotten whatever the rules say, with the other commits of
	// its run. It must be neither tagged nor the latest. Without rules, all others stay.
	Revision int64
	// Grace also keeps each revision until another has followed it for this long, so that
	// reads under way in a running program can finish. It is no rule by itself.
	Grace time.Duration
	// DryRun only reports what would be forgotten. It works on a read-only database,
	// too.
	DryRun bool
}

func (o *ForgetOptions) policy() retain.Policy {
	return retain.Policy{
		Last: o.KeepLast, Hourly: o.KeepHourly, Daily: o.KeepDaily, Weekly: o.KeepWeekly,
		Monthly: o.KeepMonthly, Yearly: o.KeepYearly, Within: o.KeepWithin, Zone: o.Zone,
	}
}

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Revisions lists all revisions that were readable before the call, oldest first.
	Revisions []RetainedRevision
	// Kept and Forgotten count the revisions kept and forgotten.
	Kept, Forgotten int64

	Versions     int64 // file and directory versions removed
	Payloads     int64 // that go
	PayloadBytes int64
	// Chunks and ChunkBytes count the chunks freed; LeftChunks and LeftBytes count
	// those still stored.
	Chunks, ChunkBytes    int64
	LeftChunks, LeftBytes int64
}

// RetainedRevision is a revision, and why it stays.
type RetainedRevision struct {
	ID   int64
	Time time.Time
	// Reasons are the rules that keep it: last, hourly, daily, weekly, monthly, yearly,
	// within, oldest, recent, latest, tag and a name, unchanged if it has the tree of the kept revision
	// before it, or all if no rule was given. It is empty if the revision is forgotten.
	Reasons []string
}

// Forget permanently drops the revisions that the options do not keep. It removes the
// file and directory versions that no kept revision shows, the payloads that only those
// versions referenced, and their unshared chunks. Payloads that no file ever referenced
// are kept unless Unnamed is set. The latest state and its revisions do not change, nor
// does the content of any kept revision.
//
// Reading a forgotten revision returns StatusNotFound and CodeForgotten.
// [DB.Transactions] yields what is left of the log: the kept transactions, and those
// facts of the others that led to surviving versions. Forget is a single commit.
// Readers that have a payload open can keep reading. The space is used again when the
// database is opened next, or after Compact. Replicas forget the same with their next pull.
//
// It takes memory for each version and chunk it removes, and other writes wait until it
// is done.
//
// It returns StatusInvalidArgument when the options keep nothing;
// StatusEvaluationFailed when the rows that track usage are damaged (nothing is changed
// in that case); StatusConflict while the database holds writes; StatusUnavailable on a
// read-only database; StatusCanceled and StatusClosed.
func (db *DB) Forget(ctx context.Context, options *ForgetOptions) (*ForgetReport, error) {
	report, err := db.forget(ctx, "forget", orZero(options), engine.ForgetOptions{})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
}

// forget adds a caller's options to the engine's, and runs it.
func (db *DB) forget(ctx context.Context, op string, o ForgetOptions, with engine.ForgetOptions) (report *engine.ForgetReport, err error) {
	with.Policy, with.Unnamed, with.Grace, with.DryRun = o.policy(), o.Unnamed, o.Grace, o.DryRun
	if o.Revision != 0 {
		with.Revisions = []int64{o.Revision}
	}
	if with.Policy.Empty() && !o.Unnamed && o.Revision == 0 && with.Purge == nil && with.Versions == nil || o.KeepWithin < 0 {
		return nil, withOp(op, errKeepsNothing())
	}
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			report, err = db.engine.Forget(ctx, with)
		}
		return err
	})
	return report, err
}

func errKeepsNothing() error {
	return invalid("the options keep nothing; set KeepLast to 1 to keep only the latest revision")
}

func newForgetReport(from *engine.ForgetReport) *ForgetReport {
	gone := from.Gone
	r := &ForgetReport{
		Versions: gone.Versions, Payloads: int64(len(gone.Payloads)), PayloadBytes: gone.PayloadBytes,
		Chunks: int64(len(gone.Chunks)), ChunkBytes: gone.ChunkBytes,
		LeftChunks: from.LeftChunks, LeftBytes: from.LeftBytes,
	}
	for _, revision := range from.Revisions {
		r.Revisions = append(r.Revisions, RetainedRevision(revision))
		if revision.Reasons != nil {
			r.Kept++
		} else {
			r.Forgotten++
		}
	}
	return r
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
}

// Compact gives the file's free space back to the file system, while others read and
// write. It converts tables written by older versions to the smaller format (which
// those versions then reject as newer_format), rewrites tables with many free pages,
// cuts free space off the end of the file, and turns the rest into holes. Chunks stay
// where they are. Space that Forget freed in this session is given back, too, unless a
// reader is holding the log. Unless the report says Waiting, no byte of forgotten content or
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
			report, err = db.engine.Compact(ctx, orZero(options).Quick, progress)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return (*CompactReport)(&report), nil
}

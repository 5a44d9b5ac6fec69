package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/engine"
	"github.com/stardustdb/stardust/internal/retain"
)

// ForgetOptions say which revisions [DB.Forget] keeps: those that any of them
// wants, those that a tag names, and the latest. A number keeps that many, and all
// when it is negative. Revisions that only set or removed a tag are not counted.
type ForgetOptions struct {
	KeepLast int // the newest revisions
	// Of each of the newest hours, days, weeks (from Monday on), months and years
	// that have a revision, the newest one.
	KeepHourly, KeepDaily, KeepWeekly, KeepMonthly, KeepYearly int
	// KeepWithin keeps the revisions that are at most so much older than the
	// latest, or than now, when the latest was written by a clock that was ahead.
	KeepWithin time.Duration
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Unnamed also frees the payloads that no file ever named, such as the parts of
	// multipart uploads over S3, which would keep a forgotten object's chunks. Set it
	// only if no program finds payloads by digest alone. An upload that has finished
	// and is not named yet goes, too: naming it then fails with CodeUnpublished.
	// Without any of the rules above, it keeps every revision.
	Unnamed bool
	// DryRun only finds out what would go. It works on a read-only database, too.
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
	// Revisions are all that could be read before, the oldest first.
	Revisions []RetainedRevision
	// Kept and Forgotten are how many of them stay and go.
	Kept, Forgotten int64

	Versions     int64 // of files and directories, that go
	Payloads     int64 // that go
	PayloadBytes int64
	// Chunks and ChunkBytes are what becomes free space; LeftChunks and LeftBytes
	// are what stays stored.
	Chunks, ChunkBytes    int64
	LeftChunks, LeftBytes int64
}

// RetainedRevision is a revision, and why it stays.
type RetainedRevision struct {
	ID   int64
	Time time.Time
	// Reasons are the rules that keep it: last, hourly, daily, weekly, monthly,
	// yearly, within, latest, tag and a name, or all if no rule was given. There are
	// none when it goes.
	Reasons []string
}

// Forget ends the revisions that the options do not keep, for good: the versions
// of files and directories that no kept revision shows, and the payloads that only
// such versions named, with the chunks that nothing else has. Payloads that no
// file ever named stay, unless Unnamed is set. The latest state and its revisions do not change, and
// every kept revision shows what it showed.
//
// A forgotten revision answers reads with StatusNotFound and CodeForgotten.
// [DB.Transactions] yields what is left of the log: the kept transactions, and
// of others what led to versions that are still there. It is one commit. Readers
// that have a payload open go on. The space is used again when the database is
// opened next, or after Compact; a database that has forgotten can no longer
// be pushed to a bucket or pulled from one.
//
// It takes memory for each version and chunk that goes, and other writes wait
// until it is done.
//
// It returns StatusInvalidArgument when the options keep nothing,
// StatusEvaluationFailed when rows that say what is in use are damaged; nothing is
// changed then; StatusConflict while the database holds writes,
// StatusUnavailable on a read-only database, StatusCanceled and StatusClosed.
func (db *DB) Forget(ctx context.Context, options *ForgetOptions) (*ForgetReport, error) {
	const op = "forget"
	o := orZero(options)
	policy := o.policy()
	if policy.Empty() && !o.Unnamed || o.KeepWithin < 0 {
		return nil, withOp(op, invalid("the options keep nothing; KeepLast of 1 keeps the latest revision alone"))
	}
	var report *engine.ForgetReport
	err := db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			report, err = db.engine.Forget(ctx, engine.ForgetOptions{Policy: policy, Unnamed: o.Unnamed, DryRun: o.DryRun})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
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

package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// ForgetOptions select the revisions that [DB.Forget] keeps; docs/retention.md has the rules.
// They count finished runs (see [DB.Run]) and commits that stand alone, in the order of their
// times: all together, and again each [Series] by itself. Of a run they keep the last revision.
// Each count keeps that many, or all if it is negative, and the oldest while it has room.
// Revisions that only set or removed a tag are not counted.
//
// A policy that is stored for a path holds there in place of these rules.
type ForgetOptions struct {
	KeepLast int // the newest revisions
	// These keep the newest revision in each of the most recent hours, days, weeks
	// (starting on Monday), months and years that have a revision.
	KeepHourly, KeepDaily, KeepWeekly, KeepMonthly, KeepYearly int
	// KeepWithin keeps every state that was current at some moment of this much time before
	// now. It also keeps the runs that are at most this much older than the latest one. A gap
	// of more than 300 days, which a wrong clock may have made, does not count.
	KeepWithin time.Duration
	// In, if not empty, limits the rules to the runs that import or put to this path, or beneath
	// it. All other revisions stay.
	In string
	// Stored applies the stored policies if no Keep option is set.
	Stored bool
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Unnamed also frees the payloads that no file ever named. Set it only if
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
	// Detach also makes the file forget its origin and the places that it was pushed to, so
	// that nothing stays for their sake. A file with a part of the content keeps its origin.
	// Without any of the rules above, every revision is kept.
	Detach bool
	// DetachFrom, if not empty, is Detach for only the [Place] with this name. An unknown one is
	// StatusNotFound.
	DetachFrom string
	// DryRun only reports what would be forgotten. It works on a read-only database,
	// too.
	DryRun bool
}

func (o *ForgetOptions) policy() retain.Policy {
	return retain.Policy{
		Last: o.KeepLast, Hourly: o.KeepHourly, Daily: o.KeepDaily, Weekly: o.KeepWeekly,
		Monthly: o.KeepMonthly, Yearly: o.KeepYearly, Within: o.KeepWithin,
	}
}

// Rule lists the Keep options for people, as in "daily 7, within 36h".
func (o *ForgetOptions) Rule() string { return o.policy().String() }

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Revisions lists all revisions that were readable before the call, oldest first.
	Revisions []RetainedRevision
	// Kept and Forgotten count the revisions kept and forgotten.
	Kept, Forgotten int64
	// Series lists each job, with the rule that was applied to it.
	Series []Series
	// Overridden has the reasons, such as a reader or a share link, that would have kept
	// [ForgetOptions.Revision].
	Overridden []string
	// LostPuts has the paths of deleted files that go, and that a run had put only once. One put is no [Series].
	LostPuts []string

	Versions     int64 // file and directory versions removed
	Payloads     int64 // that go
	PayloadBytes int64
	// Chunks and ChunkBytes count the chunks freed; LeftChunks and LeftBytes count
	// those still stored.
	Chunks, ChunkBytes    int64
	LeftChunks, LeftBytes int64
	// ContentBytes is the size of the freed chunks before compression, also of those that only a bucket has.
	ContentBytes int64
}

// RetainedRevision is a revision, and why it stays.
type RetainedRevision struct {
	ID   int64
	Time time.Time
	// Reasons are the rules that keep it: last, hourly, daily, weekly, monthly, yearly,
	// within, oldest, recent, latest, tag and a name, being read, shared with a replica, the reason
	// of [DB.KeepNeeded], unchanged if it has the tree of the kept revision before it, or all if no
	// rule applies. It is empty if the revision is forgotten.
	Reasons []string
}

// Forget permanently drops the revisions that the options do not keep. It removes the
// file and directory versions that no kept revision shows, the payloads that only those
// versions referenced, and their unshared chunks. Payloads that no file ever referenced
// are kept unless Unnamed is set, or a released [Scratch] held them. The latest state and
// its revisions do not change, nor does the content of any kept revision.
//
// Whatever the options say, it keeps the latest revision, tagged ones, those that a reader
// in any process is using (see [Snapshot.Pin]), those of [DB.KeepNeeded], and the last one
// that the file shared with each of its replicas.
//
// Reading a forgotten revision returns StatusNotFound and CodeForgotten.
// [DB.Transactions] yields what is left of the log: the kept transactions, and those
// facts of the others that led to surviving versions.
// Readers that have a payload open, in any process, can keep reading. The space is used again when the
// database is opened next, or after Compact. Replicas forget the same with their next pull.
//
// The file's holder checks all tables before its first forget, and again after a day. A forget
// takes short commits, the oldest revisions first. Other writes go on. What they tag, pin or use
// meanwhile stays. After an error or a crash the history is valid, but only a part may be forgotten:
// call it again. With Revision, Detach, DetachFrom or an upstream it is one commit, for which other
// writes wait. So is [DB.EndSeries].
// It takes memory for each version and chunk it removes.
//
// It returns StatusInvalidArgument when the options keep nothing;
// StatusEvaluationFailed when the tables are damaged (nothing is changed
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
	with.Policy, with.Stored, with.Zone = o.policy(), o.Stored, o.Zone
	with.Unnamed, with.Grace, with.Detach, with.DryRun = o.Unnamed, o.Grace, o.Detach, o.DryRun
	with.DetachFrom = o.DetachFrom
	if o.Revision != 0 {
		with.Revisions = []int64{o.Revision}
	}
	selects := !with.Policy.Empty() || o.Stored || o.Unnamed || o.Revision != 0 || with.Purge != nil || with.Versions != nil
	selects = selects || o.Detach || o.DetachFrom != "" || with.EndSeries != nil
	if !selects || o.KeepWithin < 0 {
		return nil, withOp(op, errKeepsNothing())
	}
	if with.In, err = o.in(); err != nil {
		return nil, withOp(op, err)
	}
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			report, err = db.engine().Forget(ctx, with)
		}
		return err
	})
	return report, err
}

// in returns In in the form that runs record, or nothing.
func (o *ForgetOptions) in() (string, error) {
	if o.In == "" {
		return "", nil
	}
	return runPath("In", o.In)
}

func errKeepsNothing() error {
	return invalid("the options keep nothing; set KeepLast to 1 to keep only the latest revision")
}

func newForgetReport(from *engine.ForgetReport) *ForgetReport {
	gone := from.Freed
	r := &ForgetReport{
		Versions: gone.Versions, Payloads: gone.Payloads, PayloadBytes: gone.PayloadBytes,
		Chunks: gone.Chunks, ChunkBytes: gone.ChunkBytes, ContentBytes: gone.ContentBytes,
		LeftChunks: from.LeftChunks, LeftBytes: from.LeftBytes, Series: newSeries(from.Series), Overridden: from.Overridden,
		LostPuts: from.LostPuts,
	}
	for i, path := range from.Deleted {
		r.Series[i].Deleted = path
	}
	for i, commit := range from.Commits {
		r.Revisions = append(r.Revisions, RetainedRevision{commit.ID, commit.Time, from.Reasons[i]})
		if from.Reasons[i] != nil {
			r.Kept++
		} else {
			r.Forgotten++
		}
	}
	return r
}

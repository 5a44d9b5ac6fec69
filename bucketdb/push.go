package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// Push uploads everything that a file has when the call begins and the database in a
// store lacks. The first push creates that database. The file may be open read-only,
// even while another process writes it.
//
// It returns [DivergedError] when the two have diverged, including when a concurrent push of
// different data wins; ErrBehind when the store has data that the file lacks;
// ErrUnknown when an answer was lost and asking again failed;
// objectstore.ErrUnsupported when the store does not honor create-only writes; and
// ErrEncrypted for an encrypted file unless the options allow it. Data written before
// an error is kept, and the next push resumes from there; only the packs of an
// unwritten batch are sent again. StatusNotFound means that the file has no revision
// At, StatusConflict that the store is beyond it.
//
// What the file has forgotten, the database there forgets too; [GC] frees the space. After
// everything is pushed, ErrDamaged says that an object that a clone needs is lost; see [Repair].
//
// Keys that were added to the file or removed from it are added and removed in a bucket with
// the same file key. [stardust.CodeWrongKey] says that all of the file's were removed there.
//
// The report is never nil.
func Push(ctx context.Context, db *stardust.DB, store objectstore.Store, options *PushOptions) (*Report, error) {
	return (&route{db: db, store: store}).push(ctx, options)
}

// route is a file and the store that it is pushed to again and again, by one goroutine at a time.
type route struct {
	db    *stardust.DB
	store objectstore.Store
	log   *bucket.Writer // as the last push left it; nil unless that succeeded
}

// push is Push. With the option brief it goes on from the last one, if the bucket has not changed since.
func (r *route) push(ctx context.Context, options *PushOptions) (*Report, error) {
	p := newPusher(rowsOfFile(r.db), options.normalize())
	p.audits = !p.options.unaudited
	last := r.log
	r.log = nil
	unpin, err := r.db.Replica().Pin(ctx)
	if err != nil {
		return p.report, err
	}
	defer unpin()
	err = errChanged
	if p.options.brief && last != nil && last.Last != nil {
		err = p.resume(ctx, last)
	}
	if errors.Is(err, errChanged) {
		err = r.pushAnew(ctx, p)
	}
	if err == nil {
		r.log = p.log
	}
	return p.report, advise(err, pushRights)
}

// pushAnew assumes nothing of the store.
func (r *route) pushAnew(ctx context.Context, p *pusher) error {
	store, err := withKeysOf(ctx, r.store, r.db, p.options.Plain)
	if err == nil {
		err = p.run(ctx, store)
	}
	if err == nil {
		err = syncKeys(ctx, r.db, store, p.options.Problem)
	}
	if err == nil && p.damaged != nil {
		err = fmt.Errorf("everything was pushed, but a clone would fail: %w", p.damaged)
	}
	return err
}

// pusher is one Push under way.
type pusher struct {
	sender
	options PushOptions
	report  *Report
	log     *bucket.Writer
	// wrote, if not nil, is called with each batch that was written.
	wrote func(*batchlog.Batch)
	// put, if not nil, appends a batch in place of log.Append.
	put func(context.Context, *bucketformat.Batch) error
	// uploaded has packs that are in the bucket already.
	uploaded *uploadedPacks

	abandoned bool // it has given up another's unfinished push

	audits  bool            // it is yet to look for lost objects
	damaged error           // what it found
	seen    check.Inventory // the objects, unless one is lost
}

func newPusher(db database, o PushOptions) *pusher {
	report := new(Report)
	return &pusher{
		sender:  sender{db: db, revision: o.At, differenceBytes: o.differenceBytes, together: o.together, tally: &tally{report: report, progress: o.Progress}},
		options: o, report: report, uploaded: newUploadedPacks(),
	}
}

func (p *pusher) run(ctx context.Context, store objectstore.Store) error {
	b, err := bucket.OpenOrCreate(ctx, store)
	if err != nil {
		return err
	}
	b.Configure(p.options.sizes, p.options.Problem)
	p.log = b.NewWriter(p.options.Now, p.options.random)
	p.report.Identity = b.Identity.String()
	// When somebody else's batch is there, comparing it will show what that means.
	err = untilAlone(b.Known, func() error {
		return b.BesideGC(func() error { return p.attempt(ctx) })
	})
	if err != nil {
		return err
	}
	return p.finish(ctx)
}

// errChanged says that a push cannot go on from the last one.
var errChanged = errors.New("the bucket has changed since the last push")

// resume is run for a log whose last batch is known. One read shows that the bucket has not gone
// back, and the write itself that it has not gone on.
func (p *pusher) resume(ctx context.Context, log *bucket.Writer) error {
	p.log, p.report.Identity = log, log.Identity.String()
	r := &relation{log: log.View(log.Last)}
	err := log.Log.Confirm(ctx, log.Last)
	if err == nil {
		r.Relation, err = lineage.Relate(ctx, p.db, r.log, placeOf(log.Bucket))
	}
	if err == nil && r.Order != lineage.Ahead {
		err = errChanged
	}
	if err == nil {
		err = p.sendAfter(ctx, r)
	}
	switch {
	case err == nil:
		return p.finish(ctx)
	case errors.Is(err, ErrDamaged), errors.Is(err, bucket.ErrTaken), errors.Is(err, errOvertaken), batchlog.IsExpired(err):
		return errChanged
	}
	return err
}

// finish follows the last batch of a push.
func (p *pusher) finish(ctx context.Context) error {
	if p.goal.Reaches(p.log.End()) {
		setBookmark(p.db, p.log.Bucket, p.log.Last, p.seen, p.options.Place)
	}
	return p.bundles(ctx)
}

// untilAlone repeats an attempt during which another writer has appended to the log, or the file has
// forgotten. reached says how far the work has come, as for [batchlog.Restarts].
func untilAlone(reached func() int64, attempt func() error) error {
	var restarts batchlog.Restarts
	for {
		err := attempt()
		if !errors.Is(err, bucket.ErrTaken) && !errors.Is(err, errOvertaken) {
			return err
		}
		if !restarts.Allow(reached()) {
			return restarts.GaveUp(err)
		}
	}
}

// leaseForRetry has other writers wait while a job repeats an attempt that took some time, and came too late.
// The job's push ends the lease.
func leaseForRetry(ctx context.Context, store objectstore.Store, took time.Duration) error {
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	options := new(PushOptions).normalize()
	log := b.NewWriter(options.Now, options.random)
	log.Last, err = b.Head(ctx)
	if err != nil {
		return err
	}
	return lease.NewJob(log, func(context.Context, *batchlog.Batch) error { return nil }).Acquire(ctx, 2*took+time.Second)
}

// bundles writes bundles, which shorten the log for readers, once its length has passed
// a multiple of the bundle size. Their failure does not fail the push.
func (p *pusher) bundles(ctx context.Context) error {
	if p.report.Batches == 0 {
		return nil
	}
	b, last := p.log.Bucket, p.log.Last
	since, size := last.Number-p.report.Batches, b.Log.BundleSizes[0]
	if last.Number/size == since/size {
		return nil
	}
	if err := b.Log.WriteBundles(ctx, last.Base.Number, since, last.Number); err != nil {
		b.Tell(fmt.Errorf("everything was pushed, but a bundle of batches, which only saves time, was not written: %w", err))
	}
	return ctx.Err()
}

// attempt writes batches until the bucket has what the file had when the push began,
// or another's batch comes in between.
func (p *pusher) attempt(ctx context.Context) error {
	r, err := relate(ctx, p.db, p.log.Bucket)
	if err != nil {
		return err
	}
	return p.sendAfter(ctx, r)
}

// sendAfter writes the batches that follow the head with which the file was compared.
func (p *pusher) sendAfter(ctx context.Context, r *relation) error {
	p.log.Last = r.log.Head()
	switch {
	case p.options.presence.withholds(r):
		p.report.Revision = r.End.Transaction
		return nil
	case r.Order == lineage.Behind && (r.Reload || r.Local.WithoutChunks() != r.End.WithoutChunks()):
		return behind(p.log.Store.String(), r.Local, r.End)
	case r.Unfinished && p.abandoned: // or two pushes could go on abandoning each other
		return &DivergedError{Revision: r.End.Transaction, What: "another file is being pushed there"}
	}
	// Another push may have sent chunks beyond the goal, but not its commits. The goal must then include those chunks.
	partlyPassed := !p.goal.Reaches(r.End) && !r.End.Reaches(p.goal)
	if p.goal == (replica.Position{}) || p.goal.Forgets != r.Local.Forgets || partlyPassed {
		if err := p.setGoal(ctx, "push", r.Local, r.End, p.log.Store.String()); err != nil {
			return err
		}
	}
	if err := p.audit(ctx); err != nil {
		return err
	}
	p.report.Revision = r.End.Transaction
	if err := p.options.presence.yield(p.log.Last); err != nil && !r.End.Reaches(p.goal) {
		return err
	}
	return p.send(ctx, r.End, p.beginBatch)
}

// audit looks for lost objects, once. They do not keep the push from sending what it has.
func (p *pusher) audit(ctx context.Context) error {
	if !p.audits {
		return nil
	}
	var err error
	p.seen, err = audit(ctx, p.db, p.log.Bucket, p.log.Last)
	p.audits = false
	if errors.Is(err, ErrDamaged) {
		p.damaged, p.seen = err, check.Inventory{}
		return nil
	}
	if p.log.Last == nil || p.seen != (check.Inventory{}) {
		p.wrote = p.seen.AddBatch
	}
	return err
}

// audit is [check.Audit] from a file's bookmark. It starts again from the latest batch if a GC interferes.
func audit(ctx context.Context, db database, b *bucket.Bucket, head *batchlog.Batch) (seen check.Inventory, err error) {
	again := false
	err = b.BesideGC(func() (err error) {
		if again {
			head, err = b.Head(ctx)
		}
		if err == nil {
			seen, err = check.Audit(ctx, b, head, lineage.BookmarkOf(db, placeOf(b)))
		}
		again = true
		return err
	})
	return seen, err
}

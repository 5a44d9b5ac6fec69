package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// TrackOptions are the options of [Track]. A nil pointer means the zero value.
type TrackOptions struct {
	// Every is how often to look for new commits; zero means a second. While there are
	// none, or the bucket fails, it doubles up to ten times as long.
	Every time.Duration
	// Changed is called with the latest revision after commits have arrived.
	Changed func(revision int64)
	// Problem is called for each failure that is tried again.
	Problem func(error)
	// Current is called each time that the file is found or made level with the bucket.
	Current func()
	// Sleep waits; nil means a real timer.
	Sleep func(ctx context.Context, d time.Duration) error
}

// Track pulls what others commit to a bucket into a file, until ctx ends, and returns
// ctx's error. It is for replicas that only read: it needs no permission to write to
// the bucket, and a poll that finds nothing is one request, or two once GCOptions.KeepTombstones
// was used. The database may be read meanwhile, also with a [Fetcher], but nothing else may
// write to it. Callbacks run on the caller's goroutine.
//
// Track calls from until that returns a store, which stays the caller's to close; so it
// can begin while the bucket is unreachable. It waits out transient failures and
// returns the permanent errors of [Pull], such as [DivergedError] and ErrDamaged.
func Track(ctx context.Context, db *stardust.DB, from func(context.Context) (objectstore.Store, error), options *TrackOptions) error {
	t := tracker{db: db, from: from, options: options.normalize()}
	return t.run(ctx, t.look)
}

func (o *TrackOptions) normalize() (options TrackOptions) {
	if o != nil {
		options = *o
	}
	if options.Every <= 0 {
		options.Every = time.Second
	}
	if options.Sleep == nil {
		options.Sleep = clock.Sleep
	}
	return options
}

// Track is [Track] for a reader that is Held or in the cache. It holds one in the cache only while
// it pulls, so other processes can use that too. Do not close the replica before it has returned.
func (r *Replica) Track(ctx context.Context, from func(context.Context) (objectstore.Store, error), options *TrackOptions) error {
	t := tracker{db: r.DB, from: from, options: options.normalize()}
	if !r.isCached() {
		return t.run(ctx, t.look)
	}
	var log *batchlog.Log
	var level *batchlog.Batch // the head that the file was last found to have
	return t.run(ctx, func(ctx context.Context, report *Report) error {
		if level != nil {
			if more, err := log.GoesOn(ctx, level); err != nil || !more {
				return err
			}
		}
		store, err := from(ctx)
		if err == nil {
			log, level, err = r.refresh(ctx, store, report)
		}
		return err
	})
}

// tracker is one Track under way.
type tracker struct {
	db      *stardust.DB
	from    func(context.Context) (objectstore.Store, error)
	options TrackOptions

	store objectstore.Store // nil until it could be opened
	// follower goes on from the last pull. It is nil before the first, and after an error.
	follower *follower
}

func (t *tracker) run(ctx context.Context, look func(context.Context, *Report) error) error {
	o, reclaim := &t.options, newReclaimer(t.db)
	return poller{every: o.Every, sleep: o.Sleep}.run(ctx, func(ctx context.Context) (pollResult, error) {
		var report Report
		err := advise(look(ctx, &report), pullRights)
		errReclaim := reclaim.afterLook(ctx, report.Forgot)
		if errReclaim != nil && ctx.Err() == nil && o.Problem != nil {
			o.Problem(errReclaim)
		}
		if report.Transactions > 0 && o.Changed != nil {
			o.Changed(report.Revision)
		}
		switch {
		case err == nil && o.Current != nil:
			o.Current()
		case err == nil:
		case ctx.Err() != nil, lasting(err), errors.Is(err, stardust.StatusUnavailable):
			return pollFailed, cmp.Or(ctx.Err(), err)
		case o.Problem != nil:
			o.Problem(err)
		}
		if report.Batches > 0 {
			return pollChanged, nil
		}
		return pollIdle, nil
	})
}

// look pulls new commits.
func (t *tracker) look(ctx context.Context, report *Report) (err error) {
	if t.store == nil {
		if t.store, err = t.from(ctx); err != nil {
			t.store = nil
			return err
		}
	}
	if t.follower != nil {
		err := t.follow(ctx, report)
		if err != nil {
			t.follower = nil
		}
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, errBetween) { // a pull tells what those mean
			return err
		}
	}
	store, err := withKeysOf(ctx, t.store, t.db, true)
	if err != nil {
		return err
	}
	p := newPuller(rowsOfFile(t.db), (&PullOptions{Problem: t.options.Problem}).normalize())
	p.report, p.tally.report = report, report
	err = p.rows(ctx, store)
	if err == nil {
		t.follower = newFollower(p, p.head)
	}
	return err
}

// follow catches up without comparing the file and the log.
func (t *tracker) follow(ctx context.Context, report *Report) error {
	f := t.follower
	before := f.last.Load()
	err := f.catchUp(ctx)
	arrived := f.arrived.Swap(nil)
	if arrived != nil {
		report.Batches, report.Forgot = 1, f.forgot.Swap(false)
		report.Revision, report.Transactions = arrived.Transaction, arrived.Transaction-endOf(before).Transaction
	}
	return err
}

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
	// Every is how often to poll for new commits; zero means a second. While there are none, or the bucket fails,
	// the interval doubles, up to ten times Every.
	Every time.Duration
	// Changed is called with the latest revision after commits have arrived.
	Changed func(revision int64)
	// Problem is called for each failure that will be retried.
	Problem func(error)
	// Current is called after each poll that leaves the file up to date with the bucket.
	Current func()
	// Sleep pauses between polls; nil means a real timer.
	Sleep func(ctx context.Context, d time.Duration) error
}

// Track pulls what others commit to a bucket into a file, until ctx ends, and returns
// ctx's error. It is for replicas that only read: it needs no permission to write to
// the bucket, and a poll that finds nothing is one request, or two once GCOptions.KeepTombstones
// was used. The database may be read meanwhile, also with a [Fetcher], but nothing else may
// write to it. Callbacks run on the caller's goroutine.
//
// Track calls from until it returns a store, so Track can start while the bucket is unreachable. The caller remains
// responsible for closing that store. Track waits out transient failures and returns the permanent errors of
// [Pull], such as [DivergedError] and ErrDamaged.
func Track(ctx context.Context, db *stardust.DB, from func(context.Context) (objectstore.Store, error), options *TrackOptions) error {
	t := tracker{db: db, openStore: from, options: options.normalize()}
	return t.run(ctx, t.pollOnce)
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

// Track keeps a read-only replica up to date, like the function [Track]. A replica that is not
// Held is locked only during each pull, so other processes can use it too. Do not close the replica
// before Track has returned.
func (r *Replica) Track(ctx context.Context, from func(context.Context) (objectstore.Store, error), options *TrackOptions) error {
	t := tracker{db: r.DB, openStore: from, options: options.normalize()}
	if r.live != nil {
		at, err := newFileDatabase(r.DB).Position(ctx)
		if err != nil {
			return err
		}
		t.reportedRevision = at.Transaction
		return t.run(ctx, t.catchUpLive)
	}
	if r.Held {
		t.options.Sleep = r.wakingSleep(t.options.Sleep)
		return t.run(ctx, t.pollOnce)
	}
	var log *batchlog.Log
	var level *batchlog.Batch // the head that the file last matched, or nil
	return t.run(ctx, func(ctx context.Context, report *Report) error {
		if level != nil {
			if more, err := log.HasBatchAfter(ctx, level); err != nil || !more {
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

// tracker holds the state of one call of Track.
type tracker struct {
	db        *stardust.DB
	openStore func(context.Context) (objectstore.Store, error)
	options   TrackOptions

	store objectstore.Store // nil until openStore has succeeded
	// follower continues from the last pull. It is nil before the first pull, and after an error.
	follower *follower
	// reportedRevision is the last revision that catchUpLive has seen.
	reportedRevision int64
}

func (t *tracker) run(ctx context.Context, look func(context.Context, *Report) error) error {
	o, reclaim := &t.options, newSpaceReclaimer(t.db)
	return poller{interval: o.Every, sleep: o.Sleep}.run(ctx, func(ctx context.Context) (pollResult, error) {
		var report Report
		err := withErrorHint(look(ctx, &report), pullPermissionsHint)
		errReclaim := reclaim.afterPoll(ctx, report.Forgot)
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
		case ctx.Err() != nil, isPermanent(err), errors.Is(err, stardust.StatusUnavailable):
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

// pollOnce pulls new commits: through the follower if there is one, and otherwise by a full pull.
func (t *tracker) pollOnce(ctx context.Context, report *Report) (err error) {
	if t.store == nil {
		if t.store, err = t.openStore(ctx); err != nil {
			t.store = nil
			return err
		}
	}
	if t.follower != nil {
		err := t.follow(ctx, report)
		if err != nil {
			t.follower = nil
		}
		// After these two errors, a full pull finds out what is wrong.
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, errUnbatchedChanges) {
			return err
		}
	}
	store, err := encryptWithKeysOf(ctx, t.store, t.db, true)
	if err != nil {
		return err
	}
	p := newPuller(newFileDatabase(t.db), (&PullOptions{Problem: t.options.Problem}).normalize())
	p.report, p.progress.report = report, report
	err = p.pullRows(ctx, store)
	if err == nil {
		p.bucket.ResendSilentRequests(0)
		t.follower = newFollower(p, p.head)
	}
	return err
}

// catchUpLive is pollOnce for a live database, which has its own follower.
func (t *tracker) catchUpLive(ctx context.Context, report *Report) error {
	file := newFileDatabase(t.db)
	err := file.CatchUp(ctx)
	at, errAt := file.Position(ctx)
	if at.Transaction > t.reportedRevision {
		report.Batches, report.Transactions, report.Revision = 1, at.Transaction-t.reportedRevision, at.Transaction
		t.reportedRevision = at.Transaction
	}
	return cmp.Or(err, errAt)
}

// follow applies the next batches through the follower, without comparing the file with the log, and fills in
// report.
func (t *tracker) follow(ctx context.Context, report *Report) error {
	f := t.follower
	before := f.lastBatch.Load()
	err := f.catchUp(ctx)
	arrived := f.unreportedPosition.Swap(nil)
	if arrived != nil {
		report.Batches, report.Forgot = 1, f.hasUnreportedForget.Swap(false)
		report.Revision, report.Transactions = arrived.Transaction, arrived.Transaction-batchEndPosition(before).Transaction
	}
	return err
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/clock"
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
	pull  *puller           // the last pull, if it succeeded
}

func (t *tracker) run(ctx context.Context, look func(context.Context, *Report) error) error {
	o, reclaim := &t.options, newReclaimer(t.db)
	for idle := 0; ; {
		var report Report
		err := advise(look(ctx, &report), pullRights)
		errReclaim := reclaim.afterLook(ctx, report.Forgot)
		if errReclaim != nil && ctx.Err() == nil && o.Problem != nil {
			o.Problem(errReclaim)
		}
		if report.Transactions > 0 && o.Changed != nil {
			o.Changed(report.Revision)
		}
		if err != nil {
			if ctx.Err() != nil || lasting(err) || errors.Is(err, stardust.StatusUnavailable) {
				return cmp.Or(ctx.Err(), err)
			}
			if t.pull = nil; o.Problem != nil {
				o.Problem(err)
			}
		} else if o.Current != nil {
			o.Current()
		}
		idle++
		if report.Batches > 0 {
			idle = 0
		}
		if err := o.Sleep(ctx, pollWait(o.Every, idle)); err != nil {
			return err
		}
	}
}

// pollWait returns how long to wait for the next poll, after some in a row that found nothing.
func pollWait(every time.Duration, idle int) time.Duration {
	return clock.Backoff{Init: every, Max: 10 * every}.Wait(idle)
}

// look pulls new commits.
func (t *tracker) look(ctx context.Context, report *Report) (err error) {
	if t.store == nil {
		if t.store, err = t.from(ctx); err != nil {
			t.store = nil
			return err
		}
	}
	if p := t.pull; p != nil && p.head != nil {
		if more, err := p.bucket.Log.GoesOn(ctx, p.head); err != nil || !more {
			return err
		}
		if p.head.After == p.local { // nothing needs comparing
			p.report, p.tally.report, p.last = report, report, p.head
			if p.head, err = p.bucket.Log.HeadFrom(ctx, p.last.Number+1); err != nil {
				return err
			}
			err := p.catchUp(ctx, p.bucket.View(p.head))
			if !batchlog.IsExpired(err) && !errors.Is(err, ErrDamaged) { // or a GC may have come in between
				return err
			}
		}
	}
	store, err := withKeysOf(ctx, t.store, t.db, true)
	if err != nil {
		return err
	}
	t.pull = newPuller(rowsOfFile(t.db), (&PullOptions{Problem: t.options.Problem}).normalize())
	t.pull.report, t.pull.tally.report = report, report
	return t.pull.rows(ctx, store)
}

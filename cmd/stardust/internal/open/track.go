package open

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

const (
	// maxOutage is how long transient failures may last before the file counts as behind.
	maxOutage = time.Minute
	// The waits before tracking begins anew double between these.
	firstRestart, lastRestart = time.Second, time.Minute
	// A server asks its bucket for a sign of life after each probeEvery, and waits as long for it.
	// Without one for maxSilence, it counts as behind.
	probeEvery, maxSilence = 10 * time.Second, 35 * time.Second
)

// WatchBucket returns a function that reports whether the file should follow a bucket and cannot. That
// may be called concurrently. The bucket is probed until the database is closed, since a pull takes
// minutes to give up on silence.
func (db *Database) WatchBucket(ctx context.Context) (behind func() bool) {
	if db.bucket == nil {
		return db.behind.Load
	}
	db.heard.Store(new(time.Now()))
	silentFor := func() time.Duration { return time.Since(*db.heard.Load()) }
	stop := runEvery(ctx, probeEvery, func(ctx context.Context) {
		if silentFor() < probeEvery {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, probeEvery)
		defer cancel()
		if bucketurl.CheckDatabase(ctx, db.bucket) != nil {
			return
		}
		restart := db.restartTracking.Load()
		if restart != nil && silentFor() > maxSilence {
			(*restart)() // the tracker's request may be on a dead connection
		}
		db.heard.Store(new(time.Now()))
	})
	db.ends = append(db.ends, func() error {
		stop()
		return nil
	})
	return func() bool { return db.behind.Load() || silentFor() > maxSilence }
}

// runEvery repeats a job in the background, each time after a pause. stop waits for it.
func runEvery(ctx context.Context, pause time.Duration, job func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, pause) == nil {
			job(ctx)
		}
	})
	return func() {
		cancel()
		work.Wait()
	}
}

// pullInBackground pulls from a URL until the database is closed. After an error that ends a
// [bucketdb.Track], reads go on, and it begins anew with the credentials that there are then.
// Closing the database returns such an error if nothing has succeeded since. pullNow asks for a poll, and waits for it.
func (o *Opener) pullInBackground(ctx context.Context, db *Database, url string) (pullNow func(context.Context) error) {
	demand := newPollDemand()
	log := o.ServiceLogger()
	ctx, stop := context.WithCancel(ctx)
	var failure error
	level, restarts := o.Now(), 0
	backoff := clock.Backoff{Init: firstRestart, Max: lastRestart}
	options := &bucketdb.TrackOptions{
		Sleep: demand.sleep,
		Current: func() {
			demand.finishPoll(nil)
			failure, level, restarts = nil, o.Now(), 0
			db.behind.Store(false)
			db.heard.Store(new(time.Now()))
		},
		Problem: func(err error) {
			log.Warn("bucket", "error", err)
			demand.lastProblem = err
			db.behind.Store(failure != nil || o.Now().Sub(level) > maxOutage)
		},
	}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			err := o.trackOnce(ctx, db, url, options)
			if ctx.Err() != nil {
				return
			}
			if errors.Is(err, context.Canceled) {
				continue
			}
			failure = AboutStore(url, err)
			db.behind.Store(true)
			log.Error("the file does not follow the bucket; trying again", "error", err)
			demand.lastProblem = err
			if demand.sleep(ctx, backoff.Wait(restarts)) != nil {
				return
			}
			restarts++
		}
	})
	db.ends = append(db.ends, func() error { stop(); work.Wait(); return failure })
	return demand.await
}

// trackOnce opens a store, and runs [bucketdb.Track] on it until that ends.
func (o *Opener) trackOnce(ctx context.Context, db *Database, url string, options *bucketdb.TrackOptions) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	db.restartTracking.Store(&cancel)
	store, end, err := o.openPrefix(ctx, url, filestore.Options{MustExist: true}, upstreamRetries)
	if err != nil {
		return err
	}
	from := func(ctx context.Context) (objectstore.Store, error) { return o.unlock(ctx, store, db.DB) }
	return errors.Join(db.replica.Track(ctx, from, options), end())
}

package open

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

const (
	// A server asks its bucket for a sign of life after each probeEvery, and waits as long for it.
	// Without one for maxSilence, it counts as behind.
	probeEvery, maxSilence = 10 * time.Second, 35 * time.Second
)

// WatchBucket returns a function that reports whether the file should follow a bucket and cannot. That
// may be called concurrently. The bucket is probed until the database is closed, since a poll may wait
// for minutes with --outage-timeout.
func (db *Database) WatchBucket(ctx context.Context) (behind func() bool) {
	if db.bucket == nil {
		return func() bool { return false }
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
		db.heard.Store(new(time.Now()))
	})
	db.ends = append(db.ends, func() error {
		stop()
		return nil
	})
	return func() bool { return db.replica != nil && db.replica.Stuck() != nil || silentFor() > maxSilence }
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

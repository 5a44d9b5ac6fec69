package open

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

const (
	// maxOutage is how long transient failures may last before the file counts as behind.
	maxOutage = time.Minute
	// The waits before tracking begins anew double between these.
	firstRestart, lastRestart = time.Second, time.Minute
)

// Behind reports whether the file should follow a bucket and cannot. It may be called concurrently.
func (db *Database) Behind() bool { return db.behind.Load() }

// track pulls from a URL until the database is closed. After an error that ends a
// [bucketdb.Track], reads go on, and it begins anew with the credentials that there are then.
// Closing the database returns such an error if nothing has succeeded since.
func (o *Opener) track(ctx context.Context, db *Database, url string) {
	log := o.ServiceLogger()
	ctx, stop := context.WithCancel(ctx)
	var failure error
	level, restarts := o.Now(), 0
	backoff := clock.Backoff{Init: firstRestart, Max: lastRestart}
	options := &bucketdb.TrackOptions{
		Current: func() {
			failure, level, restarts = nil, o.Now(), 0
			db.behind.Store(false)
		},
		Problem: func(err error) {
			log.Warn("bucket", "error", err)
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
			failure = AboutStore(url, err)
			db.behind.Store(true)
			log.Error("the file does not follow the bucket; trying again", "error", err)
			if clock.Sleep(ctx, backoff.Wait(restarts)) != nil {
				return
			}
			restarts++
		}
	})
	db.ends = append(db.ends, func() error { stop(); work.Wait(); return failure })
}

// trackOnce is a Track with a store of its own.
func (o *Opener) trackOnce(ctx context.Context, db *Database, url string, options *bucketdb.TrackOptions) error {
	store, end, err := o.openPrefix(ctx, url, filestore.Options{MustExist: true}, upstreamRetries)
	if err != nil {
		return err
	}
	from := func(ctx context.Context) (objectstore.Store, error) { return o.unlock(ctx, store, db.DB) }
	return errors.Join(db.replica.Track(ctx, from, options), end())
}

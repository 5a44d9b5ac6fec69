package bucketdb

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// A reader that stays connected to a bucket is a live database that refuses writes. This file has the two cases in which it cannot
// simply attach its file: another process holds that, or the bucket does not answer yet.

var errUnpushedCommits = &stardust.Error{
	Status: stardust.StatusConflict, Op: "open", Message: "the file has commits that the bucket lacks, so it cannot follow the bucket; push them first",
}

// followThroughCache opens a replica in the cache in place of the file at r.Path, whose key may open the store.
func (r *Replica) followThroughCache(ctx context.Context) error {
	if err := r.openAsReader(); err != nil {
		return err
	}
	store, err := r.openStore(ctx, r.DB)
	if err == nil {
		store, err = encryptWithKeysOf(ctx, store, r.DB, true)
	}
	if err := errors.Join(err, r.closeFile()); err != nil {
		return err
	}
	r.DB, r.options.Path, r.options.OpenFile = nil, "", stardust.Open
	r.openStore = func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	return r.openCached(ctx)
}

// joinLater makes the file live once the bucket answers.
func (r *Replica) joinLater(ctx context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var work sync.WaitGroup
	r.stopJoining = func() {
		cancel()
		work.Wait()
	}
	work.Go(func() {
		for tries := 0; clock.Sleep(ctx, nextPollDelay(time.Second, tries)) == nil; tries++ {
			err := r.sync(ctx)
			if err == nil || ctx.Err() != nil {
				return
			}
			r.joinError.Store(&err)
			if r.options.Problem != nil {
				r.options.Problem(err)
			}
		}
	})
}

// Stuck returns the error of the last poll of the bucket if time will not mend that, as when the two have diverged or
// the file was deleted, and otherwise nil. It may be called concurrently with any other method.
func (r *Replica) Stuck() error {
	last := r.joinError.Load()
	if live := r.live.Load(); live != nil {
		last = live.live.lastPollError.Load()
	}
	if last != nil && *last != nil && !objectstore.IsTransient(*last) && !errors.Is(*last, context.DeadlineExceeded) {
		return *last
	}
	return nil
}

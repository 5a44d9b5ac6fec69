package bucketdb

// # The problem
//
// A file with KeepAll downloads the content of other machines' commits before it applies their rows. A read or a
// write that needs those rows must not wait for that download.
//
// # Invariants
//
//   - Rows go ahead of their content only while a call waits for them. Otherwise the file stays complete.
//   - A file that lacks content is partial, with the setting lazy.KeepUnfilled. So reads fetch what they need, and
//     the next Open fetches the rest after a crash.
//   - The file becomes partial or complete only under the follower's rowsLock.
//
// # Steps
//
//  1. The follower begins the download. If a call has to wait, the follower stops, and applies the rows.
//  2. The filler downloads the rest in the background. Sync and Close wait for that.
//  3. The filler makes the file complete again.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// errContentNotStored means that content was downloaded, but that the file could not store it.
var errContentNotStored = errors.New("the file could not store content of other machines; check for free space")

// filler fetches the content that a live file with KeepAll lacks. Its methods may be called concurrently.
type filler struct {
	live         *liveUpstream
	waitingCalls atomic.Int64 // number of reads and writes that need the bucket's latest rows
	isDue        atomic.Bool  // the file is partial, and should not be
	wake         chan struct{}
	fillLock     *semaphore.Weighted
}

func newFiller(l *liveUpstream) *filler {
	return &filler{live: l, wake: make(chan struct{}, 1), fillLock: semaphore.NewWeighted(1)}
}

// hurry counts a call as waiting for the bucket's latest rows, until done is called.
func (f *filler) hurry() (done func()) {
	f.waitingCalls.Add(1)
	return func() { f.waitingCalls.Add(-1) }
}

// downloadOrLeave calls download, and ends it early if a call has to wait. It then makes the file partial, and
// reports isLeft. The caller holds the follower's rowsLock.
func (f *filler) downloadOrLeave(ctx context.Context, download func(context.Context) error) (isLeft bool, err error) {
	downloading, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for clock.Sleep(downloading, f.live.patience()) == nil {
			if f.waitingCalls.Load() > 0 {
				stop()
			}
		}
	})
	err = download(downloading)
	isLeft = err != nil && downloading.Err() != nil && ctx.Err() == nil
	stop()
	watching.Wait()
	if !isLeft {
		return false, err
	}
	f.isDue.Store(true)
	f.wakeIfDue()
	return true, f.live.file.file().SetKeep(ctx, lazy.KeepUnfilled.Setting())
}

// wakeIfDue makes run fetch the missing content, if there is any.
func (f *filler) wakeIfDue() {
	if !f.isDue.Load() {
		return
	}
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// run fetches missing content whenever it is woken, until ctx ends.
func (f *filler) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
			f.fillOrReport(ctx)
		}
	}
}

func (f *filler) fillOrReport(ctx context.Context) {
	err := f.fill(ctx)
	if err != nil && ctx.Err() == nil {
		f.live.bucket.ReportProblem(fmt.Errorf("the file lacks content that other machines wrote, and needs its bucket to read that: %w", err))
	}
}

// fill returns once the file has the content of all the rows that it had when fill was called.
func (f *filler) fill(ctx context.Context) error {
	if !f.isDue.Load() {
		return nil
	}
	err := f.fillLock.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer f.fillLock.Release(1)
	l := f.live
	var wanted replica.Position
	// The lock waits for the rows whose content was just left.
	err = l.follower.withRowsLock(ctx, func(ctx context.Context) (err error) {
		wanted, err = l.file.Position(ctx)
		return err
	})
	if err != nil || !f.isDue.Load() {
		return err
	}
	err = f.fetchMissing(ctx)
	// Another machine may have forgotten the content, and a GC deleted it.
	if errors.Is(err, ErrDamaged) && l.retryRead(ctx, l.follower.catchUp) == nil {
		err = f.fetchMissing(ctx)
	}
	if err != nil {
		return withErrorHint(err, pullPermissionsHint)
	}
	return l.follower.withRowsLock(ctx, func(ctx context.Context) error { return f.finish(ctx, wanted.Chunk) })
}

func (f *filler) fetchMissing(ctx context.Context) error {
	l := f.live
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	download := func(ctx context.Context, requests bucket.PackReads, take bucket.ChunkFunc) error {
		return l.bucket.Download(ctx, requests, l.pullOptions.Workers, func(c *bucketformat.Chunk, stored, data []byte) error {
			limited.Reset()
			return take(c, stored, data)
		})
	}
	return l.bucket.Retry(limited, func() error { return lazy.FetchMissing(limited, l.file.file(), l.fetcher.Keeper(), l.bucket, download) })
}

// finish makes the file complete if it lacks nothing. It fails if the file lacks a chunk up to the row id lastFetched.
func (f *filler) finish(ctx context.Context, lastFetched int64) error {
	file := f.live.file.file()
	missing, err := file.Missing(ctx, 0, 1)
	switch {
	case err != nil:
		return err
	case len(missing) > 0 && missing[0].Chunk <= lastFetched:
		return errContentNotStored
	case len(missing) > 0:
		return nil // the follower has left more content meanwhile, and has woken run
	}
	err = file.MakeWhole(ctx)
	f.isDue.Store(err != nil)
	return err
}

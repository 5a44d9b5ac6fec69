package bucketdb

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/core"
)

const (
	// upkeepInterval is the pause between two looks at the cache. A look makes no request, unless there is work.
	upkeepInterval = time.Second
	// looksPerMinute times the retry after a failure, and the search for outdated replicas.
	looksPerMinute = int(time.Minute / upkeepInterval)
	// quietLooksForImage is for how many looks a writer must have made no commit before it writes an image.
	quietLooksForImage = 5
	// An open database spends at most one part in copyTimeDivisor of its time on new bases and images.
	copyTimeDivisor = 20
	// upkeepPatience is how long the upkeep waits for a bucket that sends nothing.
	upkeepPatience = 5 * time.Second
	// A Close may spend minImageTimeAtClose on an image, and imageTimePerRow more for each row that the process has written. So
	// whoever has filled a large database also leaves its image, and a small write to it never waits long.
	minImageTimeAtClose, imageTimePerRow = 8 * time.Second, 15 * time.Microsecond
)

// slotUpkeep does for the cache what no call asks for: it follows purges, retires outdated replicas, and makes bases and images.
type slotUpkeep struct {
	*slot
	live *DB

	stop context.CancelFunc
	work sync.WaitGroup
	// copying is the context of the bases and images that are being made.
	copying       context.Context //nolint:containedctx // they belong to no call
	abandonCopies context.CancelFunc

	imagedBatch *batchlog.Batch // the last of which this process has made a base for an image, or nil

	sweeping   sync.Mutex
	sweptPurge atomic.Int64 // the revision of the purge for which this process has last swept
}

// startUpkeep sweeps the machine if the replica has a purge, and starts the background work. The caller calls close before it
// closes the replica.
func startUpkeep(ctx context.Context, r *Replica) *slotUpkeep {
	u := &slotUpkeep{slot: r.slot, live: r.live.Load()}
	(*core.DB)(r.DB).Engine().WipeCopies.Store(new(u.wipeCopies))
	if _, err := u.sweep(ctx); err != nil {
		u.live.live.bucket.ReportProblem(err) // the next look tries again
	}
	u.copying, u.abandonCopies = context.WithCancel(context.WithoutCancel(ctx))
	ctx, u.stop = context.WithCancel(context.WithoutCancel(ctx))
	u.work.Go(func() { u.run(ctx) })
	return u
}

func (u *slotUpkeep) run(ctx context.Context) {
	var nextSweep, nextCopy, quietLooks int
	var appends int64
	for look := 1; clock.Sleep(ctx, upkeepInterval) == nil; look++ {
		if look >= nextSweep {
			if err := u.followPurges(ctx); err != nil && ctx.Err() == nil {
				u.live.live.bucket.ReportProblem(err)
				nextSweep = look + looksPerMinute
			}
		}
		if quietLooks++; appends != u.appends.Load() {
			appends, quietLooks = u.appends.Load(), 0
		}
		wantsImage := quietLooks >= quietLooksForImage && u.mayNeedImage.Load()
		if look >= nextCopy && (wantsImage || u.needsBase()) {
			began := time.Now() //nolint:forbidigo // measures the work, so it needs the real clock
			u.makeCopies(u.copying, wantsImage)
			nextCopy = look + int(copyTimeDivisor*time.Since(began)/upkeepInterval)
			if u.needsBase() {
				nextCopy += looksPerMinute
			}
		}
		if look%looksPerMinute == 1 {
			u.retireOutdated(ctx)
		}
	}
}

// close leaves the cache without purged bytes. If makesCopies, it also makes a base and an image that are due.
func (u *slotUpkeep) close(makesCopies bool) {
	ctx := context.Background()
	defer u.abandonCopies()
	u.stop()
	impatience := time.AfterFunc(minImageTimeAtClose+time.Duration(u.appendedRows.Load())*imageTimePerRow, u.abandonCopies)
	u.work.Wait()
	if u.followPurges(ctx) != nil { // whoever next uses the cache sweeps
		return
	}
	if makesCopies && u.mayNeedImage.Load() && u.live.live.IsReachable() {
		u.writeDueImage(u.copying)
	}
	if impatience.Stop() && makesCopies {
		u.makeCopies(u.copying, false)
	}
	u.retireOutdated(ctx)
	if u.imagedBatch != nil && u.imagedBatch == u.live.live.follower.lastBatch.Load() && u.newestBase().Progress() == u.own.Progress() {
		_ = u.own.Remove() // the base has all that it has; otherwise the next open retires it
	}
}

// needsBase reports whether the machine has lost its base, and this process has something that the next one would miss.
func (u *slotUpkeep) needsBase() bool {
	return (u.appends.Load() > 0 || u.sweptPurge.Load() != u.own.Purge) && !u.own.Exists() && u.newestBase().Dir == ""
}

// makeCopies makes a base if the machine has none, and an image if one is wanted and due. Both only save time, so a failure is
// not reported.
func (u *slotUpkeep) makeCopies(ctx context.Context, wantsImage bool) {
	if wantsImage {
		u.writeDueImage(ctx)
	}
	if !u.needsBase() || os.MkdirAll(string(u.place), 0o700) != nil {
		return
	}
	unlock, _ := u.place.TryLock(ctx)
	defer unlock()
	if u.needsBase() {
		_ = u.freeze(ctx, u.live.DB, progressAfter(u.live.live.follower.lastBatch.Load()), nil)
	}
}

// writeDueImage writes an image if one is due. The copy of the tables that this takes becomes the machine's base.
func (u *slotUpkeep) writeDueImage(ctx context.Context) {
	u.mayNeedImage.Store(false)
	limited := silence.WithLimit(ctx, upkeepPatience)
	w, _ := findDueImage(limited, u.live.live.bucket, u.live.live.follower.lastBatch.Load())
	if limited.Stop(); w == nil {
		return
	}
	var image *bucket.EncodedSnapshot
	err := u.freeze(ctx, u.live.DB, progressAfter(w.head), func(path string) (err error) {
		if image, err = w.encode(ctx, u.live.DB, path); err != nil {
			image = nil
			return err
		}
		_, err = u.recordURL(ctx, path)
		return err
	})
	defer image.Close()
	if err == nil {
		u.imagedBatch = w.head
		limited := u.live.live.withTimeout(ctx)
		defer limited.Stop()
		err = w.upload(limited, image)
	}
	if errors.Is(err, errImageOvertaken) {
		u.mayNeedImage.Store(true)
	}
}

func (u *slotUpkeep) retireOutdated(ctx context.Context) {
	outdated := u.outdated()
	if len(outdated) == 0 || !u.live.live.IsReachable() {
		return
	}
	limited := silence.WithLimit(ctx, upkeepPatience)
	defer limited.Stop()
	_ = u.retire(limited, u.live.DB, outdated, cachedir.Lost) // they only take space
}

package bucketdb

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/db/core"
)

// A live database on demand (ReplicaOptions.OnDemand) makes no request that no call needs. A hundred workers that only
// read then cost nothing while they compute, and need no right to write. This file has what takes the place of the
// regular polls, and of the checks with which other live databases begin.

// rollbackCheckInterval is how long reads on demand trust that the log still has the file's last batch. It equals the
// longest pause between regular polls.
const rollbackCheckInterval = 10 * time.Second

// closePatience is how long the Close of a database on demand waits for a commit or a lease that is under way. After Ctrl-C,
// a program closes its database, and must not then wait out an outage.
const closePatience = 3 * time.Second

// demandState has what only a live database on demand needs.
type demandState struct {
	appending       context.Context //nolint:containedctx // for appends to the log, which belong to no single caller
	giveUpAppends   context.CancelFunc
	hasCheckedStore atomic.Bool // the store is known to honor create-only writes
	// rollbackCheckedAfter is the time from attachedAt to the last check for a rollback that a read has made.
	rollbackCheckedAfter atomic.Int64
	attachedAt           time.Time
}

func (d *demandState) init() {
	d.appending, d.giveUpAppends = context.WithCancel(context.Background())
	d.attachedAt = time.Now() //nolint:forbidigo // measures elapsed time, so it needs the real clock
}

// limitAppends makes the appends of a database on demand fail after closePatience, unless stop is called first.
func (l *liveUpstream) limitAppends() (stop func() bool) {
	if !l.options.isOnDemand {
		return func() bool { return false }
	}
	return time.AfterFunc(closePatience, l.demand.giveUpAppends).Stop
}

// defersWriteChecks reports whether opening leaves out what only a writer needs, and only a writer may do.
func (o *LiveOptions) defersWriteChecks() bool { return o.isOnDemand || o.Database.ReadOnly }

// checkMayWrite is called before anything is appended to the log. It makes the check of the store that opening has
// deferred.
func (l *liveUpstream) checkMayWrite(ctx context.Context) error {
	if l.options.Database.ReadOnly {
		return core.ReadOnlyError()
	}
	if !l.options.isOnDemand || l.demand.hasCheckedStore.Load() {
		return nil
	}
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	if err := l.bucket.Retry(limited, func() error { return l.bucket.CheckCreateOnly(limited) }); err != nil {
		return cmp.Or(ctx.Err(), l.counters.countCommitFailure(ctx, notWrittenError(err)))
	}
	l.demand.hasCheckedStore.Store(true)
	return nil
}

// catchUpForRead applies the log's new batches. A bucket that was emptied or restored has none, and would leave reads
// stale for good. So without regular polls, a read now and then also checks for that, in the same round trip.
func (l *liveUpstream) catchUpForRead(ctx context.Context) (err error) {
	age := time.Since(l.demand.attachedAt)
	if !l.options.isOnDemand || age-time.Duration(l.demand.rollbackCheckedAfter.Load()) < rollbackCheckInterval {
		return l.follower.catchUp(ctx)
	}
	unconfirmed := l.rollbackDetector.checkBatchConcurrently(ctx, l.follower.lastBatch.Load(), func() { err = l.follower.catchUp(ctx) })
	if unconfirmed == nil {
		l.demand.rollbackCheckedAfter.Store(int64(age))
	}
	return cmp.Or(unconfirmed, err)
}

// sleepUntilPollIsNeeded pauses for d, and again until a poll has something to do. Only the polling goroutine calls it.
func (l *liveUpstream) sleepUntilPollIsNeeded(ctx context.Context, d time.Duration) error {
	for {
		if err := l.options.Sleep(ctx, d); err != nil {
			return err
		}
		l.fetcher.Keeper().WakeIfFull()
		hasSpaceToFree := l.follower.hasUnreportedForget.Load() || l.reclaimer.pollsBetweenRetries > 0
		if l.file.file().TakeWatched() || hasSpaceToFree || l.isBundleDue() || l.rollbackDetector.errIfRolledBack() != nil {
			return nil
		}
	}
}

// isBundleDue reports whether the log's length has passed a multiple of the bundle size since bundles were last written.
// A database that may lack the right to write leaves bundles to others.
func (l *liveUpstream) isBundleDue() bool {
	size := l.bucket.Log.BundleSizes[0]
	return l.follower.lastBatchNumber()/size > l.lastBundledBatch/size && (l.hasAppended.Load() || !l.options.defersWriteChecks())
}

package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// follower applies the batches of other writers to a file. Its methods may be called concurrently.
//
// It remembers the last batch that the file has, and requests the next few. If they cannot be applied, or the file
// is not at that batch's position, it compares the file with the log from scratch, as a pull does.
type follower struct {
	db               database
	bucket           *bucket.Bucket
	options          PullOptions
	isPartialReplica bool
	// onBatch, if not nil, is called with each batch that becomes the file's last.
	onBatch func(*batchlog.Batch)
	// whileWaiting, if not nil, runs while batches that were read wait for rowsLock. Its context ends with that wait.
	whileWaiting func(context.Context, []*batchlog.Batch)
	// downloadOrLeave becomes the field of the same name in each puller.
	downloadOrLeave downloadOrLeaveFunc

	// rowsLock is held while the follower or a live commit adds rows to the file. It is not held while the next
	// batches are requested. A holder whose own requests are slow makes way; see overtake.go and fill.go.
	rowsLock *semaphore.Weighted

	lastMu           sync.Mutex // held while lastBatch is updated
	lastBatch        atomic.Pointer[batchlog.Batch]
	readAheadBatches atomic.Int64 // number of batches that the last catch-up found; sizes the next one's first read

	// unreportedPosition is the file's position after other writers' latest rows were applied. hasUnreportedForget
	// is true if a forget was applied. The code that reports each of them resets it.
	unreportedPosition  atomic.Pointer[replica.Position]
	hasUnreportedForget atomic.Bool
}

// newFollower returns a follower that continues from the finished pull p. last is the batch with which the file now
// ends, or nil.
func newFollower(p *puller, last *batchlog.Batch) *follower {
	f := &follower{db: p.db, bucket: p.bucket, options: p.options, isPartialReplica: p.isPartialReplica, rowsLock: semaphore.NewWeighted(1)}
	f.setLastBatch(last)
	return f
}

// catchUp applies the log's batches up to one that was the last at some moment during the call.
func (f *follower) catchUp(ctx context.Context) error {
	found := 0
	count := func(batches int) { // before the wait for rowsLock, during which this machine may add batches of its own
		found += batches
		f.readAheadBatches.Store(int64(min(found, batchlog.ReadAhead)))
	}
	atEnd, err := batchlog.ReadToEnd(1+int(f.readAheadBatches.Load()), func(window int) (bool, error) { return f.readAndApplyBatches(ctx, window, count) })
	if atEnd || err != nil {
		return err
	}
	return f.withRowsLock(ctx, f.compareAndPull)
}

// readAndApplyBatches makes one attempt to read the next window batches, and applies them. atEnd is true if it reached
// the end of the log. onRead gets the number of batches that were read, before they are applied.
func (f *follower) readAndApplyBatches(ctx context.Context, window int, onRead func(batches int)) (atEnd bool, err error) {
	last := f.lastBatch.Load()
	batches, atEnd, err := f.bucket.Log.ReadAfter(ctx, last, window)
	if batchlog.IsExpired(err) {
		return true, f.withRowsLock(ctx, f.compareAndPull)
	}
	if err != nil {
		return false, err
	}
	onRead(len(batches))
	at, err := f.db.Position(ctx)
	if err != nil {
		return atEnd, err
	}
	if at.IsAtLeast(batchEndPosition(last)) && f.changeNothing(last, batches) {
		f.advanceLastBatch(batches...)
		return atEnd, nil
	}
	return atEnd, f.lockAndApply(ctx, batches)
}

// changeNothing reports whether batches follow batch last and leave the file as it is, as leases do. Such batches
// need no lock.
func (f *follower) changeNothing(last *batchlog.Batch, batches []*batchlog.Batch) bool {
	for _, b := range batches {
		if b.After != b.Before || b.RemovesRows() || len(b.Moves) > 0 || f.bucket.CheckFollows(last, b) != nil {
			return false
		}
		last = b
	}
	return true
}

func (f *follower) lockAndApply(ctx context.Context, batches []*batchlog.Batch) error {
	waiting, endWait := context.WithCancel(ctx)
	var helper sync.WaitGroup
	if f.whileWaiting != nil {
		helper.Go(func() { f.whileWaiting(waiting, batches) })
	}
	err := f.rowsLock.Acquire(ctx, 1)
	endWait()
	helper.Wait()
	if err != nil {
		return err
	}
	defer f.rowsLock.Release(1)
	return f.apply(ctx, batches)
}

func (f *follower) withRowsLock(ctx context.Context, fn func(context.Context) error) error {
	if err := f.rowsLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.rowsLock.Release(1)
	return fn(ctx)
}

// apply applies the given batches, skipping those that the file has received meanwhile. The caller holds
// f.rowsLock.
func (f *follower) apply(ctx context.Context, batches []*batchlog.Batch) error {
	err := f.pull(ctx, func(p *puller) error {
		p.lastBatch, p.hasCheckedTrim = f.lastBatch.Load(), true
		batches = slices.DeleteFunc(batches, func(b *batchlog.Batch) bool { return b.Number <= batchlog.NumberOf(p.lastBatch) })
		if p.localPosition != batchEndPosition(p.lastBatch) { // a local commit has failed, or a reload was interrupted
			return errNeedsReload
		}
		return p.applyAll(ctx, func(yield func(*batchlog.Batch, error) bool) {
			for _, b := range batches {
				if !yield(b, nil) {
					return
				}
			}
		})
	})
	if needsReload(err) {
		return f.compareAndPull(ctx)
	}
	if err == nil {
		f.advanceLastBatch(batches...)
	}
	return err
}

// errUnbatchedChanges means that the file has changes beyond the end of the bucket's last batch.
var errUnbatchedChanges = errors.New("the file has changes that are in no batch")

// compareAndPull finds the file's position in the log, and brings the file up to the head. The caller holds
// f.rowsLock.
func (f *follower) compareAndPull(ctx context.Context) error {
	f.bucket.RaiseHeadHint(f.lastBatchNumber())
	attempt := func(p *puller) error {
		r, err := compareWithBucket(ctx, f.db, f.bucket)
		if err != nil {
			return err
		}
		p.lastBatch, p.head = r.Previous, r.log.Head()
		switch {
		case r.Order == lineage.Ahead && r.Local != batchEndPosition(p.head):
			const message = "a write bypassed the bucket; close the database and reopen it"
			return &stardust.Error{Status: stardust.StatusConflict, Op: "commit", Message: message, Err: errUnbatchedChanges}
		case r.Order == lineage.Ahead:
		case r.NeedsReload:
			err = p.reload(ctx, r.log)
		default:
			err = p.catchUp(ctx, r.log)
		}
		if err == nil {
			f.lastMu.Lock()
			defer f.lastMu.Unlock()
			f.setLastBatch(p.head)
		}
		return err
	}
	return f.bucket.RetryOnGCRace(func() error { return f.pull(ctx, attempt) })
}

// pull calls fn with a puller at the file's position, and records any new rows or forgets for later reporting.
func (f *follower) pull(ctx context.Context, fn func(*puller) error) error {
	before, err := f.db.Position(ctx)
	if err != nil {
		return err
	}
	p := newPuller(f.db, f.options)
	p.bucket, p.localPosition, p.isPartialReplica = f.bucket, before, f.isPartialReplica
	p.downloadOrLeave = f.downloadOrLeave
	err = fn(p)
	if p.report.Forgot {
		f.hasUnreportedForget.Store(true)
	}
	if p.localPosition != before {
		f.unreportedPosition.Store(new(p.localPosition))
	}
	return err
}

// advanceLastBatch moves f.lastBatch over the next batches of the log, which the file has or is about to commit.
func (f *follower) advanceLastBatch(batches ...*batchlog.Batch) {
	f.lastMu.Lock()
	defer f.lastMu.Unlock()
	for _, b := range batches {
		if b.Number > f.lastBatchNumber() { // a poll may already have seen this machine's own lease
			f.setLastBatch(b)
		}
	}
}

func (f *follower) setLastBatch(b *batchlog.Batch) {
	if b != nil {
		b.Data, b.EmbeddedPack = nil, nil // the batch's bytes are not needed, and would only take memory
	}
	f.lastBatch.Store(b)
	if f.onBatch != nil {
		f.onBatch(b)
	}
}

// unappliedMoves returns the chunk moves in the log after the file's last batch. It changes nothing and takes no
// lock, since a commit may be waiting for the caller. If the file is far behind, it returns only some of them.
func (f *follower) unappliedMoves(ctx context.Context) (lazy.Moves, error) {
	last, moves := f.lastBatch.Load(), make(lazy.Moves)
	_, err := batchlog.ReadToEnd(1, func(window int) (bool, error) {
		batches, atEnd, err := f.bucket.Log.ReadAfter(ctx, last, window)
		for _, b := range batches {
			moves.Add(b)
			last = b
		}
		return atEnd, err
	})
	if batchlog.IsExpired(err) {
		err = nil
	}
	return moves, err
}

// lastBatchNumber returns the number of the last batch that the file has, or zero.
func (f *follower) lastBatchNumber() int64 { return batchlog.NumberOf(f.lastBatch.Load()) }

// batchEndPosition returns the position after batch b, or the zero position if b is nil.
func batchEndPosition(b *batchlog.Batch) replica.Position {
	if b == nil {
		return replica.Position{}
	}
	return b.After
}

// readAndNotify reads the log with retries, and then calls LiveOptions.Changed if new rows have arrived.
func (l *liveUpstream) readAndNotify(ctx context.Context, read func(context.Context) error) error {
	defer l.notifyChanged()
	return l.retryRead(ctx, read)
}

// outage is a period in which every read of the bucket's log has failed.
type outage struct {
	began time.Time
	err   error
}

// retryRead retries a read of the log after transient errors, until it has made no progress for the timeout. During
// an outage, the time that the caller has waited behind other calls counts too. Otherwise each queued call would
// add a whole timeout.
func (l *liveUpstream) retryRead(ctx context.Context, read func(context.Context) error) error {
	timeout, down := l.options.Timeout, l.outage.Load()
	if down != nil {
		timeout -= min(commit.TimeWaited(ctx), time.Since(down.began))
	}
	if down != nil && timeout <= 0 {
		return down.err
	}
	limited := silence.WithLimit(ctx, timeout)
	defer limited.Stop()
	return l.trackOutage(ctx, func() error {
		return l.bucket.Retry(limited, func() error { return read(limited) })
	})
}

// trackOutage calls read. A failure begins an outage, unless one is ongoing, and a success ends it.
func (l *liveUpstream) trackOutage(ctx context.Context, read func() error) error {
	began := time.Now() //nolint:forbidigo // measures the outage's duration, so it needs the real clock
	err := read()
	if err == nil {
		l.outage.Store(nil)
	} else if ctx.Err() == nil {
		l.outage.CompareAndSwap(nil, &outage{began, err})
	}
	return err
}

// IsReachable implements commit.Upstream.
func (l *liveUpstream) IsReachable() bool { return l.outage.Load() == nil }

// RemoteID implements commit.Upstream.
func (l *liveUpstream) RemoteID() uint64 { return remoteIDOf(l.bucket) }

// withTimeout returns a context that ends once a request has made no progress for LiveOptions.Timeout.
func (l *liveUpstream) withTimeout(ctx context.Context) *silence.Timer {
	return silence.WithLimit(ctx, l.options.Timeout)
}

// notifyChanged calls LiveOptions.Changed if new rows have arrived. If a call is already running, that goroutine
// makes the next call too, so Changed may read the database without deadlock.
func (l *liveUpstream) notifyChanged() {
	arrived := &l.follower.unreportedPosition
	for arrived.Load() != nil && l.notifyMu.TryLock() {
		at := arrived.Swap(nil)
		if at != nil && l.options.Changed != nil {
			l.options.Changed(at.Transaction)
		}
		l.notifyMu.Unlock()
	}
}

// poll applies other writers' commits periodically until ctx ends. While polling fails, reads see the file's last
// state.
func (l *liveUpstream) poll(ctx context.Context) {
	loop := poller{interval: l.options.Every, sleep: l.options.Sleep, hasFixedInterval: l.options.hasFixedInterval, sleepsBeforeFirstPoll: true}
	if l.options.isOnDemand {
		loop.sleep, loop.hasFixedInterval = l.sleepUntilPollIsNeeded, true
	}
	_ = loop.run(ctx, func(ctx context.Context) (pollResult, error) { // returns only once ctx has ended
		result, err := l.pollOnce(ctx)
		if err == nil {
			l.successfulPolls.Add(1)
		} else if ctx.Err() == nil {
			l.bucket.ReportProblem(fmt.Errorf("look for what others wrote: %w", err))
		}
		return result, nil
	})
}

// pollOnce checks for a rollback and catches up with the bucket. It then writes any due bundles, and compacts the
// file after a forget.
func (l *liveUpstream) pollOnce(ctx context.Context) (pollResult, error) {
	defer l.notifyChanged()
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	l.fetcher.Keeper().WakeIfFull()
	l.filler.wakeIfDue()
	last := l.follower.lastBatch.Load()
	err := l.trackOutage(ctx, func() error {
		if err := l.rollbackDetector.poll(limited, last); err != nil {
			return err
		}
		return l.follower.catchUp(limited)
	})
	err = withErrorHint(err, pullPermissionsHint)
	l.lastPollError.Store(new(err))
	if err == nil {
		err = l.writeDueBundles(ctx)
	}
	if err == nil && l.reclaimer != nil {
		err = l.reclaimer.afterPoll(ctx, l.follower.hasUnreportedForget.Swap(false))
	}
	switch {
	case err != nil:
		return pollFailed, err
	case l.follower.lastBatch.Load() != last:
		return pollChanged, nil
	}
	return pollIdle, nil
}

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
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// follower applies the batches of other writers to a file. Its methods may be called concurrently.
//
// It remembers the last batch that the file has, and asks for the next few. If they do not lead on, or the
// file is not where it should be, it compares the file with the log anew, as a pull does.
type follower struct {
	db      database
	bucket  *bucket.Bucket
	options PullOptions
	partial bool
	// observe, if not nil, is called with each batch that becomes the last.
	observe func(*batchlog.Batch)

	// rows is held while rows are added to the file, here or by a live commit. Requests for batches do not hold it.
	rows *semaphore.Weighted

	advancing sync.Mutex // held while last is set
	last      atomic.Pointer[batchlog.Batch]
	window    atomic.Int64 // how many batches the last catch-up found

	// arrived is the file's position after others' latest rows, and forgot says that a forget has come.
	// Whoever reports them resets them.
	arrived atomic.Pointer[replica.Position]
	forgot  atomic.Bool
}

// newFollower returns a follower that goes on from a pull, after which the file ends with a batch, or nil.
func newFollower(p *puller, last *batchlog.Batch) *follower {
	f := &follower{db: p.db, bucket: p.bucket, options: p.options, partial: p.partial, rows: semaphore.NewWeighted(1)}
	f.setLast(last)
	return f
}

// catchUp applies the batches up to a head that was current during the call.
func (f *follower) catchUp(ctx context.Context) error {
	before := f.number()
	atEnd, err := batchlog.ReadToEnd(1+int(f.window.Load()), func(window int) (bool, error) { return f.read(ctx, window) })
	f.window.Store(min(f.number()-before, batchlog.ReadAhead))
	if atEnd || err != nil {
		return err
	}
	return f.withRows(ctx, f.compareAndPull)
}

// read asks once for the next few batches, and applies them. atEnd is as in [batchlog.Log.ReadAfter].
func (f *follower) read(ctx context.Context, window int) (atEnd bool, err error) {
	last := f.last.Load()
	batches, atEnd, err := f.request(ctx, last, window)
	if batchlog.IsExpired(err) {
		return true, f.withRows(ctx, f.compareAndPull)
	}
	if err != nil {
		return false, err
	}
	at, err := f.db.Position(ctx)
	isLevel := len(batches) == 0 && at.Reaches(endOf(last))
	if err != nil || isLevel {
		return atEnd, err
	}
	return atEnd, f.withRows(ctx, func(ctx context.Context) error { return f.apply(ctx, batches) })
}

// stallLimit is how long the first request for some batches may be silent.
const stallLimit = 2 * time.Second

// request is [batchlog.Log.ReadAfter]. All of a machine's calls may be waiting for it, so it is sent again if it stalls.
func (f *follower) request(ctx context.Context, last *batchlog.Batch, window int) ([]*batchlog.Batch, bool, error) {
	first := silence.WithLimit(ctx, stallLimit)
	defer first.Stop()
	batches, atEnd, err := f.bucket.Log.ReadAfter(first, last, window)
	stalled := err != nil && first.Err() != nil && ctx.Err() == nil
	if stalled {
		return f.bucket.Log.ReadAfter(ctx, last, window)
	}
	return batches, atEnd, err
}

func (f *follower) withRows(ctx context.Context, fn func(context.Context) error) error {
	if err := f.rows.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.rows.Release(1)
	return fn(ctx)
}

// apply applies those of some batches that the file lacks by now. f.rows is held.
func (f *follower) apply(ctx context.Context, batches []*batchlog.Batch) error {
	err := f.pull(ctx, func(p *puller) error {
		p.last = f.last.Load()
		batches = slices.DeleteFunc(batches, func(b *batchlog.Batch) bool { return b.Number <= batchlog.NumberOf(p.last) })
		if p.local != endOf(p.last) { // a commit has failed here, or a reload was interrupted
			return errReload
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
		f.advance(batches...)
	}
	return err
}

// errBetween says that the file does not end where a batch does.
var errBetween = errors.New("the file has changes that are in no batch")

// compareAndPull finds the file's place in the log, and brings it to the head. f.rows is held.
func (f *follower) compareAndPull(ctx context.Context) error {
	f.bucket.Near(f.number())
	attempt := func(p *puller) error {
		r, err := relate(ctx, f.db, f.bucket)
		if err != nil {
			return err
		}
		p.last, p.head = r.Previous, r.log.Head()
		switch {
		case r.Order == lineage.Ahead && r.Local != endOf(p.head):
			const message = "a write bypassed the bucket; close the database and reopen it"
			return &stardust.Error{Status: stardust.StatusConflict, Op: "commit", Message: message, Err: errBetween}
		case r.Order == lineage.Ahead:
		case r.Reload:
			err = p.reload(ctx, r.log)
		default:
			err = p.catchUp(ctx, r.log)
		}
		if err == nil {
			f.advancing.Lock()
			defer f.advancing.Unlock()
			f.setLast(p.head)
		}
		return err
	}
	return f.bucket.BesideGC(func() error { return f.pull(ctx, attempt) })
}

// pull calls fn with a puller at the file's position, and notes what arrives.
func (f *follower) pull(ctx context.Context, fn func(*puller) error) error {
	before, err := f.db.Position(ctx)
	if err != nil {
		return err
	}
	p := newPuller(f.db, f.options)
	p.bucket, p.local, p.partial = f.bucket, before, f.partial
	err = fn(p)
	if p.report.Forgot {
		f.forgot.Store(true)
	}
	if p.local != before {
		f.arrived.Store(new(p.local))
	}
	return err
}

// advance notes the next batches of the log, which the file has or is about to commit.
func (f *follower) advance(batches ...*batchlog.Batch) {
	f.advancing.Lock()
	defer f.advancing.Unlock()
	for _, b := range batches {
		if b.Number > f.number() { // a poll may have seen this machine's own lease already
			f.setLast(b)
		}
	}
}

func (f *follower) setLast(b *batchlog.Batch) {
	if b != nil {
		b.Data, b.Pack = nil, nil // they only take memory
	}
	f.last.Store(b)
	if f.observe != nil {
		f.observe(b)
	}
}

// number returns that of the last batch.
func (f *follower) number() int64 { return batchlog.NumberOf(f.last.Load()) }

// endOf returns the position after a batch, which may be nil.
func endOf(b *batchlog.Batch) replica.Position {
	if b == nil {
		return replica.Position{}
	}
	return b.After
}

// sharedCatchUp lets callers that wait together share one catch-up, which begins after all of them.
type sharedCatchUp struct {
	begun   atomic.Int64 // counts them
	running *semaphore.Weighted
	// running guards the number and the error of the last that has ended.
	ended int64
	err   error
}

// CatchUp implements commit.Upstream.
func (l *live) CatchUp(ctx context.Context) error {
	defer l.announce()
	if err := l.rollback.refusal(); err != nil { // the log has no batch after the file's, but the file is not current
		return err
	}
	s := &l.sharedCatchUp
	earlier := s.begun.Load()
	if err := s.running.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.running.Release(1)
	if s.ended > earlier {
		return s.err
	}
	number := s.begun.Add(1)
	err := advise(l.retryRead(ctx, l.follower.catchUp), pullRights)
	if ctx.Err() == nil { // or else the error is this caller's alone
		s.ended, s.err = number, err
	}
	return err
}

// follow reads the log with retries, and then calls Changed if rows have arrived.
func (l *live) follow(ctx context.Context, read func(context.Context) error) error {
	defer l.announce()
	return l.retryRead(ctx, read)
}

// outage is a time in which every read of the log has failed.
type outage struct {
	began time.Time
	err   error
}

// retryRead repeats a read of the log after transient errors, until it has got nowhere for the timeout.
// The time that its caller has spent behind others in an outage counts too, or each would add a timeout.
func (l *live) retryRead(ctx context.Context, read func(context.Context) error) error {
	timeout, down := l.options.Timeout, l.outage.Load()
	if down != nil {
		timeout -= min(commit.Waited(ctx), time.Since(down.began))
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

// trackOutage runs a read of the log, whose result begins or ends an outage.
func (l *live) trackOutage(ctx context.Context, read func() error) error {
	began := time.Now() //nolint:forbidigo // how long it lasts, whatever the time is
	err := read()
	if err == nil {
		l.outage.Store(nil)
	} else if ctx.Err() == nil {
		l.outage.CompareAndSwap(nil, &outage{began, err})
	}
	return err
}

// IsReachable implements commit.Upstream.
func (l *live) IsReachable() bool { return l.outage.Load() == nil }

func (l *live) withTimeout(ctx context.Context) *silence.Timer {
	return silence.WithLimit(ctx, l.options.Timeout)
}

// announce calls Changed if rows have arrived. It leaves that to a goroutine that is already at it, so Changed may read.
func (l *live) announce() {
	arrived := &l.follower.arrived
	for arrived.Load() != nil && l.announcing.TryLock() {
		at := arrived.Swap(nil)
		if at != nil && l.options.Changed != nil {
			l.options.Changed(at.Transaction)
		}
		l.announcing.Unlock()
	}
}

// poll follows the bucket until ctx ends. While that fails, reads show what the file has.
func (l *live) poll(ctx context.Context) {
	loop := poller{every: l.options.Every, sleep: l.options.Sleep, steady: l.options.steady, pauseFirst: true}
	_ = loop.run(ctx, func(ctx context.Context) (pollResult, error) { // it ends with ctx
		result, err := l.look(ctx)
		if err == nil {
			l.polls.Add(1)
		} else if ctx.Err() == nil {
			l.bucket.Tell(fmt.Errorf("look for what others wrote: %w", err))
		}
		return result, nil
	})
}

// look catches up once, and does the upkeep that is due.
func (l *live) look(ctx context.Context) (pollResult, error) {
	defer l.announce()
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	l.content.Keeper().WakeIfFull()
	last := l.follower.last.Load()
	err := l.trackOutage(ctx, func() error {
		if err := l.rollback.poll(limited, last); err != nil {
			return err
		}
		return l.follower.catchUp(limited)
	})
	err = advise(err, pullRights)
	if err == nil {
		err = l.bundles(ctx)
	}
	if err == nil && l.reclaim != nil {
		err = l.reclaim.afterLook(ctx, l.follower.forgot.Swap(false))
	}
	switch {
	case err != nil:
		return pollFailed, err
	case l.follower.last.Load() != last:
		return pollChanged, nil
	}
	return pollIdle, nil
}

package bucketdb

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/commit"
)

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

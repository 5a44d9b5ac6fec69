package bucketdb

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// maxParallelCatchUps lets one catch-up pass another that is stalled. More would only download the same batches
// again.
const maxParallelCatchUps = 2

// sharedCatchUp lets concurrent callers share one catch-up with the bucket. The shared catch-up always begins after
// each of their calls did.
type sharedCatchUp struct {
	startedCount atomic.Int64 // number of catch-ups that have begun
	// startLock is held by the latest catch-up until it ends or has stalled. slots has one unit for each catch-up that
	// runs.
	startLock, slots *semaphore.Weighted

	mu sync.Mutex
	// lastFinishedNumber and err are the number and the result of the latest catch-up that has finished.
	lastFinishedNumber int64
	err                error
}

func newSharedCatchUp() *sharedCatchUp {
	return &sharedCatchUp{startLock: semaphore.NewWeighted(1), slots: semaphore.NewWeighted(maxParallelCatchUps)}
}

// do returns the result of a call of catchUp that begins after do was called. It waits at most patience for a
// catch-up that began earlier.
func (s *sharedCatchUp) do(ctx context.Context, patience time.Duration, catchUp func() error) error {
	earlier := s.startedCount.Load()
	err := s.startLock.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	letNextStart := sync.OnceFunc(func() { s.startLock.Release(1) })
	defer letNextStart()
	err = s.slots.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer s.slots.Release(1)
	isShared, err := s.resultAfter(earlier)
	if isShared {
		return err
	}
	number := s.startedCount.Add(1)
	defer time.AfterFunc(patience, letNextStart).Stop()
	err = catchUp()
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil && number > s.lastFinishedNumber { // an error from this caller's canceled context must not be shared
		s.lastFinishedNumber, s.err = number, err
	}
	return err
}

// resultAfter returns the result of a finished catch-up whose number is above earlier, if there is one.
func (s *sharedCatchUp) resultAfter(earlier int64) (found bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastFinishedNumber > earlier, s.err
}

// CatchUp implements commit.Upstream.
func (l *liveUpstream) CatchUp(ctx context.Context) error {
	defer l.notifyChanged()
	defer l.filler.hurry()()
	// After a rollback, the log has no newer batch although the file is not current.
	err := l.rollbackDetector.errIfRolledBack()
	if err == nil {
		err = l.sharedCatchUp.do(ctx, l.patience(), func() error {
			return withErrorHint(l.retryRead(ctx, l.catchUpForRead), pullPermissionsHint)
		})
	}
	if err != nil && ctx.Err() == nil {
		l.counters.failedReads.Add(1)
	}
	return err
}

// minPatience is the least result of liveUpstream.patience. Ordinary requests take less, and are left alone.
const minPatience = 250 * time.Millisecond

// patience returns how long a call waits for a request that is not its own, before it goes on without that request.
func (l *liveUpstream) patience() time.Duration { return max(minPatience, 2*l.lease.RoundTrip()) }

package bucketdb

// # The problem
//
// A live commit keeps the follower from changing the file while it sends batch N. A catch-up that finds batch N in
// the log must wait for that commit, although the commit's own request may be silent.
//
// # Invariant
//
// The log never replaces a batch by another. So whoever has read batch N knows the outcome of every attempt to write
// it: the attempt has succeeded if the batch is its own, and otherwise it never will.
//
// # Steps
//
//  1. The commit registers the number of the batch that it is about to write.
//  2. A catch-up that has waited too long hands over the batch with that number, and ends the commit's requests.
//  3. The commit takes its outcome from that batch.

import (
	"context"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/base/clock"
)

// pendingBatch is a batch that this machine is about to write.
type pendingBatch struct {
	number      int64
	endRequests context.CancelCauseFunc
	found       atomic.Pointer[batchlog.Batch] // the log's batch with that number, once a catch-up has handed it over
}

// awaitBatch registers batch n as pending, and returns a context for its requests. finish ends the registration, and
// returns the log's batch n if a catch-up has found that. finish may be called again. Only one batch is pending at a
// time, and ctx must end eventually.
func (l *liveUpstream) awaitBatch(ctx context.Context, n int64) (_ context.Context, finish func() *batchlog.Batch) {
	ctx, cancel := context.WithCancelCause(ctx)
	pending := &pendingBatch{number: n, endRequests: cancel}
	l.pendingBatch.Store(pending)
	return ctx, func() *batchlog.Batch {
		l.pendingBatch.CompareAndSwap(pending, nil)
		return pending.found.Load()
	}
}

// overtakeCommits hands the batches that a waiting catch-up has read to each commit that keeps it waiting, until ctx
// ends.
func (l *liveUpstream) overtakeCommits(ctx context.Context, batches []*batchlog.Batch) {
	for clock.Sleep(ctx, l.patience()) == nil {
		pending := l.pendingBatch.Load()
		for _, b := range batches {
			if pending != nil && b.Number == pending.number {
				pending.found.Store(b)
				pending.endRequests(batchlog.ErrOutcomeKnown)
			}
		}
	}
}

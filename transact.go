package stardust

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
)

// Transact calls fn with a new batch, and commits that if fn returns nil. It returns fn's error, or
// what [Batch.Commit] returns. It does not try again after a conflict, as [Tree.Atomically] does.
func (v Tree) Transact(fn func(*Batch) error) (BatchResult, error) {
	b := v.NewBatch(nil)
	defer func() { _ = b.Close() }() // always nil
	if err := fn(b); err != nil {
		return BatchResult{}, err
	}
	return b.Commit()
}

// RetryTimeout is for how long [Tree.Atomically] tries again, if the tree's context has no deadline.
const RetryTimeout = 30 * time.Second

// deadlineSkew is how much earlier than its context a write may notice their deadline.
const deadlineSkew = 100 * time.Millisecond

// Atomically is [Tree.Transact] that calls fn again, with a new batch, when another writer has changed what
// the batch depends on. So fn must have no other effects than its edits, and must not use up a reader that
// its next call needs: see [Batch.PutPublished]. The pauses between the calls are random, and grow up to a
// tenth of a second.
//
// It returns the last conflict, of CodeStaleRevision, once the deadline of the tree's context has come. It
// also returns one at once that no other writer can have caused.
func (v Tree) Atomically(fn func(*Batch) error) (BatchResult, error) {
	patience := v.context()
	if _, limited := patience.Deadline(); !limited {
		var cancel context.CancelFunc
		patience, cancel = context.WithTimeout(patience, RetryTimeout)
		defer cancel()
	}
	var last error
	for tries := 0; ; tries++ {
		before, _ := v.pin() // the batch meets the same error
		result, err := v.Transact(fn)
		if errors.Is(err, context.DeadlineExceeded) && clock.Sleep(patience, deadlineSkew) != nil {
			return result, cmp.Or(last, err)
		}
		e, failed := errors.AsType[*Error](err)
		if !failed || e.Status != StatusConflict || e.Code != CodeStaleRevision {
			return result, err
		}
		last = err
		after, _ := v.pin()
		if after.at == before.at {
			return result, err
		}
		stopped := clock.Sleep(patience, clock.ConflictPause(tries))
		if errors.Is(stopped, context.Canceled) {
			return result, withOp(opBatch, stopped)
		}
		if stopped != nil {
			return result, err
		}
	}
}

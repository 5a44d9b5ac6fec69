package stardust

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// RetryTimeout is for how long [Tree.Atomically] tries again, if the tree's context has no deadline.
const RetryTimeout = 30 * time.Second

// deadlineSkew is how much earlier than its context a write may notice their deadline.
const deadlineSkew = 100 * time.Millisecond

// Retry gives the batches of [Tree.Atomically] one by one, to a caller that cannot pass a function.
// It belongs to one goroutine at a time.
type Retry struct {
	tree     Tree
	patience context.Context //nolint:containedctx // ends the tries
	cancel   context.CancelFunc

	last      *Batch
	conflict  error // the last that another writer has caused
	conflicts int
	streams   commit.StreamGuard
}

// NewRetry begins the tries of one transaction. The caller closes it.
func (v Tree) NewRetry() *Retry {
	r := &Retry{tree: v, patience: v.context(), cancel: func() {}}
	_, limited := r.patience.Deadline()
	if !limited {
		r.patience, r.cancel = context.WithTimeout(r.patience, RetryTimeout)
	}
	return r
}

// Next closes the batch of the last try, and returns that of the next, which the caller fills and commits.
// failure is the error that has ended the last try, and nil for the first. If there is no next try, Next
// returns what [Tree.Atomically] would.
func (r *Retry) Next(failure error) (*Batch, error) {
	if r.last != nil { // first, since no other error may hide an unknown outcome
		if err := r.endTry(failure); err != nil {
			return nil, err
		}
	}
	b := r.tree.NewBatch(nil)
	b.try = new(commit.Try)
	if r.last != nil && b.Err() == nil {
		if err := r.prepare(b); err != nil {
			_ = b.Close() // always nil
			return nil, err
		}
	}
	if err := b.Err(); err != nil {
		return nil, r.outcome(err)
	}
	r.last = b
	return b, nil
}

// endTry returns the transaction's error, unless another try can get past a failure.
func (r *Retry) endTry(failure error) error {
	last := r.last
	_ = last.Close() // always nil
	e, known := errors.AsType[*Error](failure)
	if !known || e.Code != CodeStaleRevision || !last.Retryable() {
		return r.outcome(cmp.Or(failure, errBatchEnded()))
	}
	if !last.try.AsksForRepeat() {
		r.conflict = failure
		r.conflicts++
	}
	return nil
}

// prepare makes a batch the next try, or returns the transaction's error.
func (r *Retry) prepare(b *Batch) error {
	*b.try = r.streams.Next(r.last.try)
	if b.try.IsRehearsal() {
		return nil
	}
	if err := r.awaitTurn(b); err != nil {
		return r.outcome(withOp(opBatch, err))
	}
	return nil
}

func (r *Retry) awaitTurn(b *Batch) error {
	if r.conflicts > 1 { // a turn was not enough, as against another machine
		if err := clock.Sleep(r.patience, clock.ConflictPause(r.conflicts-1)); err != nil {
			return err
		}
	}
	// A function that writes outside its batch waits for its own turn, and must have time left after that.
	deadline, _ := r.patience.Deadline()
	patience := min(commit.Patience, time.Until(deadline)/2)
	if patience <= 0 {
		return context.DeadlineExceeded
	}
	return b.takeTurn(r.patience, patience)
}

// outcome returns the last conflict in place of an error that says that the time is over.
func (r *Retry) outcome(err error) error {
	if errors.Is(err, context.DeadlineExceeded) && clock.Sleep(r.patience, deadlineSkew) != nil {
		return cmp.Or(r.conflict, err)
	}
	return err
}

// Close ends the tries, and closes the last batch. It may be called again.
func (r *Retry) Close() {
	r.cancel()
	if r.last != nil {
		_ = r.last.Close() // always nil
		r.streams.Close(r.last.try)
	}
}

// Retryable reports whether another try can get past the conflict that has ended the batch. It cannot if
// nothing was committed since the batch began, or if an expected revision was stale before that already.
func (b *Batch) Retryable() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.try.AsksForRepeat() {
		return true
	}
	now, _ := b.tree.local().pin() // the next batch meets the same error
	return now.at != b.began && !b.staleBefore
}

// wasStale reports whether the revision that an edit expects was stale when the batch began. Otherwise the
// caller may have read it since, outside the batch, and would read it again. b.mu is held.
func (b *Batch) wasStale(index int) bool {
	expected := b.edits[index].Expected
	if expected == 0 || expected > b.began {
		return false
	}
	err := b.tree.db.view(b.tree.context(), b.began, true, func(view *catalog.View) error {
		return commit.NewStaging(b.began).Stage(view, b.edits[:index+1])
	})
	refused, ok := errors.AsType[*commit.EditError](err)
	return ok && refused.Index == index && tree.ReasonOf(refused) == tree.Stale
}

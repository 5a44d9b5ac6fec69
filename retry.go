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

// RetryTimeout is how long [Tree.Atomically] keeps retrying if the tree's context has no deadline.
const RetryTimeout = 30 * time.Second

// deadlineTolerance is how much earlier than the context itself a write may report that the context's deadline has
// passed.
const deadlineTolerance = 100 * time.Millisecond

// Retry provides the retry loop of [Tree.Atomically] to a caller that cannot pass a function: [Retry.Next] returns
// the batch for each try. A Retry must be used by one goroutine at a time.
type Retry struct {
	tree        Tree
	deadlineCtx context.Context //nolint:containedctx // its end stops the retries
	cancel      context.CancelFunc

	lastBatch     *Batch
	lastConflict  error // the most recent conflict that another writer caused
	conflictCount int
	streamGuard   commit.ConsumedStreamDetector
}

// NewRetry returns the [Retry] for one transaction. The caller must close it.
func (v Tree) NewRetry() *Retry {
	r := &Retry{tree: v, deadlineCtx: v.context(), cancel: func() {}}
	_, limited := r.deadlineCtx.Deadline()
	if !limited {
		r.deadlineCtx, r.cancel = context.WithTimeout(r.deadlineCtx, RetryTimeout)
	}
	return r
}

// Next closes the previous try's batch, and returns a batch for the next try, which the caller fills and commits.
// failure is the error that ended the previous try, or nil for the first try. If the transaction cannot be retried,
// Next returns the error that [Tree.Atomically] would.
func (r *Retry) Next(failure error) (*Batch, error) {
	if r.lastBatch != nil { // examine failure first, so that no other error can hide CodeUnknownOutcome
		if err := r.endAttempt(failure); err != nil {
			return nil, err
		}
	}
	b := r.tree.NewBatch(nil)
	b.retryAttempt = new(commit.TransactionTry)
	if r.lastBatch != nil && b.Err() == nil {
		if err := r.prepareRetry(b); err != nil {
			_ = b.Close() // Close never fails
			return nil, err
		}
	}
	if err := b.Err(); err != nil {
		return nil, r.finalError(err)
	}
	r.lastBatch = b
	return b, nil
}

// endAttempt closes the previous try's batch. It returns nil if another try may succeed despite failure, and otherwise
// the transaction's final error.
func (r *Retry) endAttempt(failure error) error {
	last := r.lastBatch
	_ = last.Close() // Close never fails
	e, known := errors.AsType[*Error](failure)
	if !known || e.Code != CodeStaleRevision || !last.Retryable() {
		return r.finalError(cmp.Or(failure, errBatchEnded()))
	}
	if !last.retryAttempt.NeedsRetry() {
		r.lastConflict = failure
		r.conflictCount++
	}
	return nil
}

// prepareRetry sets b up as the next try. It waits for the turn (the write lock), unless the try is a rehearsal,
// which is never committed. An error is the transaction's final error.
func (r *Retry) prepareRetry(b *Batch) error {
	*b.retryAttempt = r.streamGuard.Next(r.lastBatch.retryAttempt)
	if b.retryAttempt.IsComparisonRun() {
		return nil
	}
	if err := r.awaitTurn(b); err != nil {
		return r.finalError(withOp(opBatch, err))
	}
	return nil
}

// awaitTurn backs off after repeated conflicts, and then takes the turn (the write lock) for b.
func (r *Retry) awaitTurn(b *Batch) error {
	if r.conflictCount > 1 { // the turn did not prevent the last conflict, which may come from another machine: back off
		if err := clock.Sleep(r.deadlineCtx, clock.ConflictPause(r.conflictCount-1)); err != nil {
			return err
		}
	}
	// If the transaction's function writes outside its batch, that write blocks on the batch's own turn until the
	// turn expires. Limit the turn to half of the remaining time, so that the function can still finish.
	deadline, _ := r.deadlineCtx.Deadline()
	patience := min(commit.AutomaticTurnTimeout, time.Until(deadline)/2)
	if patience <= 0 {
		return context.DeadlineExceeded
	}
	return b.takeTurn(r.deadlineCtx, patience)
}

// finalError returns the last conflict if err reports that the retry deadline has passed. Otherwise, or if there
// was no conflict, it returns err.
func (r *Retry) finalError(err error) error {
	if errors.Is(err, context.DeadlineExceeded) && clock.Sleep(r.deadlineCtx, deadlineTolerance) != nil {
		return cmp.Or(r.lastConflict, err)
	}
	return err
}

// Close ends the retry loop, and closes the last batch. It may be called more than once.
func (r *Retry) Close() {
	r.cancel()
	if r.lastBatch != nil {
		_ = r.lastBatch.Close() // Close never fails
		r.streamGuard.Close(r.lastBatch.retryAttempt)
	}
}

// Retryable reports whether another try could avoid the conflict that ended the batch. It is false if nothing was
// committed since the batch began, or if an expected revision was already stale when the batch began.
func (b *Batch) Retryable() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.retryAttempt.NeedsRetry() {
		return true
	}
	now, _ := b.tree.withoutCatchUp().atFixedRevision() // the next batch will report any error
	return now.revision != b.startRevision && !b.expectedRevisionWasStale
}

// wasExpectedRevisionStale reports whether the revision that edit index expects was already stale when the batch began.
// If it was not, the caller may have read that revision outside the batch, and a retry would read the new one. b.mu
// must be held.
func (b *Batch) wasExpectedRevisionStale(index int) bool {
	expected := b.edits[index].Expected
	if expected == 0 || expected > b.startRevision {
		return false
	}
	err := b.tree.db.view(b.tree.context(), b.startRevision, true, func(view *catalog.View) error {
		return commit.NewStaging(b.startRevision).Stage(view, b.edits[:index+1])
	})
	refused, ok := errors.AsType[*commit.EditError](err)
	return ok && refused.Index == index && tree.ReasonOf(refused) == tree.Stale
}

// retryInTurn implements [DB.RetryInTurn].
func (db *DB) retryInTurn(ctx context.Context, try func(context.Context) (isOvertaken bool, _ error)) error {
	began := time.Now() //nolint:forbidigo // waits take real time, whatever the commits' clock says
	isOvertaken, err := try(ctx)
	// Other writers must wait long enough for a try on a large file.
	patience := min(max(commit.AutomaticTurnTimeout, 2*time.Since(began)), commit.MaxIdle)
	for isOvertaken {
		b := db.Tree().WithContext(ctx).NewBatch(nil) // the batch only keeps the turn
		isOvertaken, err = false, b.Err()
		if err == nil {
			err = b.takeTurn(ctx, patience)
		}
		if err == nil {
			isOvertaken, err = try(b.turn.commitContext(ctx))
		}
		_ = b.Close() // Close never fails
	}
	return err
}

package core

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
)

// batchTurn is the turn (the write lock) that a batch holds.
type batchTurn struct {
	*engine.Turn
	// stopWatchers cancel the callbacks that end the turn when the tree's context ends or the database closes.
	stopWatchers [2]func() bool
}

// takeExclusiveTurn waits for a turn (the write lock) that lasts until the batch ends. A timeout of zero means no
// timeout.
func (b *Batch) takeExclusiveTurn(timeout time.Duration) error {
	wait := b.tree.Context()
	if timeout != 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(wait, timeout)
		defer cancel()
	}
	return b.takeTurn(wait, 0)
}

// takeTurn waits for the batch's turn (the write lock), or until the context wait ends. It then resets the batch's
// start revision. patience is how long other writes wait before they may take the turn away; zero makes the turn
// exclusive.
func (b *Batch) takeTurn(wait context.Context, patience time.Duration) error {
	db := b.tree.db
	return db.RunCancelableCall(wait, OpBatch, func(ctx context.Context) error {
		turn, err := db.Engine().TakeTurn(ctx, patience)
		if err != nil {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.setTurn(turn)
		return b.recordStartRevision()
	})
}

// setTurn gives the batch a turn, unless turn is nil. The turn ends as soon as the batch can no longer commit, so that
// no writer waits in vain.
func (b *Batch) setTurn(turn *engine.Turn) {
	if turn != nil {
		b.turn = &batchTurn{turn, [2]func() bool{context.AfterFunc(b.tree.Context(), turn.End), context.AfterFunc(b.tree.db.ctx, turn.End)}}
	}
}

// activityTracker returns the tracker in which the batch records that it is not idle. It returns nil if t is nil.
func (t *batchTurn) activityTracker() *commit.Activity {
	if t == nil {
		return nil
	}
	return t.Activity
}

// commitContext returns the context for the batch's commit, which identifies the turn to the commit queue. If t is
// nil, it returns ctx.
func (t *batchTurn) commitContext(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return commit.WithTurn(ctx, t.ID)
}

// end releases the turn, which unblocks other writers. t may be nil.
func (t *batchTurn) end() {
	if t == nil {
		return
	}
	for _, stop := range t.stopWatchers {
		stop()
	}
	t.End()
}

// Hurry signals that a waiting write is about to be canceled, at a deadline that the write's context does not
// carry. A retried or abandoned batch that has the turn (the write lock) then gives the turn up.
func (db *DB) Hurry() { db.Engine().RequestTurnYield() }

package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
)

// heldTurn is the turn of a batch.
type heldTurn struct {
	*engine.Turn
	unwatch [2]func() bool
}

// takeExclusiveTurn waits for a turn that lasts as long as the batch.
func (b *Batch) takeExclusiveTurn(timeout time.Duration) error {
	wait := b.tree.context()
	if timeout != 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(wait, timeout)
		defer cancel()
	}
	return b.takeTurn(wait, 0)
}

// takeTurn waits for the batch's turn, until wait ends. The batch begins anew then.
func (b *Batch) takeTurn(wait context.Context, patience time.Duration) error {
	db := b.tree.db
	return db.run(wait, opBatch, func(ctx context.Context) error {
		turn, err := db.engine().TakeTurn(ctx, patience)
		if err != nil {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if turn != nil { // nobody waits for a batch that can commit no more
			b.turn = &heldTurn{turn, [2]func() bool{context.AfterFunc(b.tree.context(), turn.End), context.AfterFunc(db.ctx, turn.End)}}
		}
		return b.begin()
	})
}

// activity returns where the batch records that it is in use. t may be nil.
func (t *heldTurn) activity() *commit.Activity {
	if t == nil {
		return nil
	}
	return t.Activity
}

// within returns the context for the batch's commit. t may be nil.
func (t *heldTurn) within(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return commit.WithTurn(ctx, t.ID)
}

// end lets other writers go on. t may be nil.
func (t *heldTurn) end() {
	if t == nil {
		return
	}
	for _, stop := range t.unwatch {
		stop()
	}
	t.End()
}

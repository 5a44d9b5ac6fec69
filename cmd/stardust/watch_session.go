package main

import (
	"context"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// watchSession opens the database for a batch of watch, and closes it afterward. Commands that
// began to write through it meanwhile keep it open. Later batches then use it as it is, so that no
// guest can hold them up. Only one goroutine may use it at a time.
type watchSession struct {
	e          *env
	file       string
	dismissing context.Context //nolint:containedctx // guests are disconnected when it ends; a batch's does not

	// While the database is open:
	batches chan watchBatch
	closed  chan error // gets the error of opening or closing it
}

type watchBatch struct {
	store func(*open.Session) error
	done  chan error
}

// run calls store with the open database. It may also return the error of closing that after
// the batch before.
func (w *watchSession) run(ctx context.Context, create bool, store func(*open.Session) error) error {
	batch := watchBatch{store, make(chan error, 1)}
	for {
		if w.closed == nil {
			w.open(ctx, create)
		}
		select {
		case w.batches <- batch:
			return <-batch.done
		case err := <-w.closed:
			w.closed = nil
			if err != nil {
				return err
			}
		}
	}
}

// open begins to open the database, which then waits for its first batch.
func (w *watchSession) open(ctx context.Context, create bool) {
	batches, closed := make(chan watchBatch), make(chan error, 1)
	w.batches, w.closed = batches, closed
	go func() {
		closed <- w.e.WriteForOthers(ctx, w.file, create, 0, func(s *open.Session) error {
			w.serve(context.WithoutCancel(ctx), s, batches)
			return nil
		})
	}()
}

// serve stores the first batch, and further ones for as long as there are guests.
func (w *watchSession) serve(ctx context.Context, s *open.Session, batches <-chan watchBatch) {
	defer open.LeaveAfter(w.dismissing, 0, s.DB)()
	dismiss := w.e.AcceptGuests(ctx, s.DB)
	store := func(batch watchBatch) { batch.done <- open.OnFullDisk(w.file, batch.store(s)) }
	store(<-batches)
	left := make(chan struct{})
	go func() {
		dismiss(w.dismissing)
		close(left)
	}()
	for {
		select {
		case batch := <-batches:
			store(batch)
		case <-left:
			return
		}
	}
}

// wait returns once the database is closed, which takes the end of w.dismissing if there are guests.
func (w *watchSession) wait() error {
	if w.closed == nil {
		return nil
	}
	return <-w.closed
}

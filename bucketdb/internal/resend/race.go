package resend

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// request is one copy of a request.
type request[T any] struct {
	timer  *silence.Timer // expires once the request is silent, which does not end the request
	cancel context.CancelFunc
	done   chan struct{} // closed once result and err are set
	result T
	err    error
}

func start[T any](ctx context.Context, send func(context.Context) (T, error)) *request[T] {
	ctx, cancel := context.WithCancel(ctx)
	r := &request[T]{timer: silence.WithLimit(ctx, After), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.result, r.err = send(r.timer.WithoutLimit())
	}()
	return r
}

// race sends a request, and a copy if the request is silent. The request goes on beside its copy, so that a store
// which is merely slow gets no slower.
//
// winner is the one that was answered first; the caller ends its timer and its context. loser has ended, so that
// nothing reads the caller's buffers any more. loser is nil if no copy was sent.
func race[T any](ctx context.Context, send func(context.Context) (T, error)) (winner, loser *request[T]) {
	began := time.Now() //nolint:forbidigo // measures elapsed time, so it needs the real clock
	original := start(ctx, send)
	select {
	case <-original.done:
		return original, nil
	case <-original.timer.Done():
	}
	if ctx.Err() != nil {
		<-original.done
		return original, nil
	}
	resent := start(ctx, send)
	select {
	case <-original.done:
		winner, loser = original, resent
	case <-resent.done:
		winner, loser = resent, original
	}
	loser.timer.Stop()
	loser.cancel()
	<-loser.done
	if ctx.Err() == nil && !objectstore.IsTransient(winner.err) {
		silence.Moved(ctx, began) // the store answers, so lost requests must not use up the caller's timeout
	}
	return winner, loser
}

package resend

import (
	"context"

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

func start[T any](ctx context.Context, l *line, send func(context.Context) (T, error)) *request[T] {
	ctx, cancel := context.WithCancel(ctx)
	r := &request[T]{timer: silence.ForRequest(ctx, l.grace), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.result, r.err = send(r.timer.WithoutLimit())
	}()
	return r
}

// fallsSilent waits until the request is done or silent, or ctx has ended. It reports whether the request is silent.
func (r *request[T]) fallsSilent(ctx context.Context) bool {
	select {
	case <-r.done:
		return false
	case <-r.timer.Done():
		return ctx.Err() == nil
	}
}

// end cancels the request, and does not wait for it.
func (r *request[T]) end() {
	r.timer.Stop()
	r.cancel()
}

// race sends a request, and a copy if the request is silent. The request goes on beside its copy, so that a store
// which is merely slow gets no slower.
//
// winner is the one that was answered first; the caller ends it. loser has ended, so that
// nothing reads the caller's buffers any more. loser is nil if no copy was sent.
func race[T any](ctx context.Context, l *line, send func(context.Context) (T, error)) (winner, loser *request[T]) {
	began := now()
	original := start(ctx, l, send)
	if !original.fallsSilent(ctx) {
		<-original.done
		return original, nil
	}
	resent := start(silence.Resent(ctx), l, send)
	select {
	case <-original.done:
		winner, loser = original, resent
	case <-resent.done:
		winner, loser = resent, original
	}
	loser.end()
	<-loser.done
	if ctx.Err() == nil && !objectstore.IsTransient(winner.err) {
		silence.Moved(ctx, began) // the store answers, so lost requests must not use up the caller's timeout
	}
	return winner, loser
}

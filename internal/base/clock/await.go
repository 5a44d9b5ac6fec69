package clock

import (
	"context"
	"sync/atomic"
	"time"
)

// waitedKey is the key of an *atomic.Int64: the time.Duration that Await has waited in a context.
type waitedKey struct{}

// WithSharedWait returns a context in which successive calls of [Await] share one limit. A request
// with many steps then waits no longer than a request with one.
func WithSharedWait(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitedKey{}, new(atomic.Int64))
}

// Await waits until done is closed, ctx ends, or limit has passed. It may be called concurrently.
func Await(ctx context.Context, done <-chan struct{}, limit time.Duration) {
	waited, shared := ctx.Value(waitedKey{}).(*atomic.Int64)
	if !shared {
		waited = new(atomic.Int64)
	}
	began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(limit - time.Duration(waited.Load())):
	}
	waited.Add(int64(time.Since(began)))
}

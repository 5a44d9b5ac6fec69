package clock

import (
	"context"
	"time"
)

// Linger returns a context that ends d after ctx does, for work that must be finished when a
// process is told to stop. The caller calls cancel, which ends it at once.
func Linger(ctx context.Context, d time.Duration) (_ context.Context, cancel func()) {
	later, end := context.WithCancel(context.WithoutCancel(ctx))
	disarm := context.AfterFunc(ctx, func() {
		_ = Sleep(later, d) // either way it ends
		end()
	})
	return later, func() {
		disarm()
		end()
	}
}

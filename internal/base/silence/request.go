package silence

import (
	"context"
	"time"
)

// Suspicious is how long a request may be silent on an idle line before it, or its connection, is taken for lost.
const Suspicious = 2 * time.Second

// ForRequest returns a timer that expires once a single request seems lost: after a silence of [Suspicious], plus what
// grace returns then. Unlike other timers, it does not count failed attempts and the waits between them. grace must
// not use the timer. The caller calls Stop.
func ForRequest(parent context.Context, grace func() time.Duration) *Timer {
	return newTimer(parent, Suspicious, grace)
}

// BackOff says that the request under ctx has failed, and waits for its next attempt until resume is called.
func BackOff(ctx context.Context) (resume func()) {
	t, _ := ctx.Value(timerKey{}).(*Timer)
	for ; t != nil; t = t.outer {
		if t.grace != nil {
			t.Pause()
			return t.Reset
		}
	}
	return func() {}
}

type resentKey struct{}

// Resent returns the context for a request that follows a silent one. A driver sends it on a new connection.
func Resent(ctx context.Context) context.Context { return context.WithValue(ctx, resentKey{}, true) }

// IsResent reports whether ctx comes from [Resent].
func IsResent(ctx context.Context) bool { return ctx.Value(resentKey{}) != nil }

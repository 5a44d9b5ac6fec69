package silence

import (
	"context"
	"time"
)

type timeLeftKey struct{}

// WithTimeLeft returns the context for a request whose caller gives up after a silence of limit. A driver may still wait
// its usual time, but does not lengthen that time beyond limit.
func WithTimeLeft(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, timeLeftKey{}, limit)
}

// TimeLeft returns the limit that [WithTimeLeft] has given to ctx, if any.
func TimeLeft(ctx context.Context) (limit time.Duration, ok bool) {
	limit, ok = ctx.Value(timeLeftKey{}).(time.Duration)
	return limit, ok
}

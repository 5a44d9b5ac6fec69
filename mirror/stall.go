package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/stardustdb/stardust/internal/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// watch returns the context for a remote call, which ends once the remote has been silent for
// limit: a connection may stay open and silent forever. Zero means no limit.
func watch(ctx context.Context, limit time.Duration) *silence.Timer {
	if limit == 0 {
		limit = math.MaxInt64 / 2 // longer than a century, and safe to add to
	}
	return silence.WithLimit(ctx, limit)
}

// explainStall marks the error of a watched call as transient if silence ended it.
func explainStall(call *silence.Timer, err error) error {
	if err == nil || call.Context.Err() != nil || !errors.Is(call.Err(), context.DeadlineExceeded) {
		return err
	}
	return objectstore.Transient(fmt.Errorf("the connection stalled: %w", err), 0)
}

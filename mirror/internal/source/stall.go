package source

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// WithStallTimeout returns the context for a remote call. The context ends once the remote has sent nothing for
// limit, because a connection can stay open and silent forever. A zero limit means no timeout.
func WithStallTimeout(ctx context.Context, limit time.Duration) *silence.Timer {
	if limit == 0 {
		limit = math.MaxInt64 / 2 // longer than a century, but small enough that adding to it does not overflow
	}
	return silence.WithLimit(ctx, limit)
}

// WrapStallError turns err into a transient error if the stall timeout of call caused it. It returns other errors
// unchanged.
func WrapStallError(call *silence.Timer, err error) error {
	if err == nil || call.Context.Err() != nil || !errors.Is(call.Err(), context.DeadlineExceeded) {
		return err
	}
	return objectstore.Transient(fmt.Errorf("the connection stalled: %w", err), 0)
}

// Head requests an object's metadata and attributes, with a stall timeout and without retries.
func Head(ctx context.Context, remote objectstore.Store, path objectstore.Path, extensions objectstore.Extensions, stall time.Duration) (*objectstore.GetResult, error) {
	call := WithStallTimeout(ctx, stall)
	defer call.Stop()
	result, err := remote.Get(call, path, &objectstore.GetOptions{Head: true, Extensions: extensions})
	return result, WrapStallError(call, err)
}

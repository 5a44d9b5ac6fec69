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

// Watch returns the context for a remote call, which ends once the remote has been silent for
// limit: a connection may stay open and silent forever. Zero means no limit.
func Watch(ctx context.Context, limit time.Duration) *silence.Timer {
	if limit == 0 {
		limit = math.MaxInt64 / 2 // longer than a century, and safe to add to
	}
	return silence.WithLimit(ctx, limit)
}

// ExplainStall marks the error of a watched call as transient if silence ended it.
func ExplainStall(call *silence.Timer, err error) error {
	if err == nil || call.Context.Err() != nil || !errors.Is(call.Err(), context.DeadlineExceeded) {
		return err
	}
	return objectstore.Transient(fmt.Errorf("the connection stalled: %w", err), 0)
}

// Head is one attempt to get an object's metadata and attributes.
func Head(ctx context.Context, remote objectstore.Store, path objectstore.Path, extensions objectstore.Extensions, stall time.Duration) (*objectstore.GetResult, error) {
	call := Watch(ctx, stall)
	defer call.Stop()
	result, err := remote.Get(call, path, &objectstore.GetOptions{Head: true, Extensions: extensions})
	return result, ExplainStall(call, err)
}

package engine

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A process that pushes a file may see that another machine has pushed. A commit on the old state could then
// give out a number twice. The pusher only reads the file, so it talks to the writer by these pins:
const (
	fenceRaised  = iota // the pusher's: no commit may be made
	fenceHit            // the writer's: it is refusing one, so the service needs a restart
	fenceNoticed        // the pusher's answer, after which the writer may end
)

// The writer looks for that answer every fencePoll, for at most fenceWait.
const fencePoll, fenceWait = 10 * time.Millisecond, 2 * time.Second

// Fence implements replica.DB.Fence.
func (e *Engine) Fence() (refused func() bool) {
	e.Container.Pin(container.PinFence, fenceRaised)
	return func() bool {
		hit := e.hasFencePin(fenceHit)
		if hit {
			e.Container.Pin(container.PinFence, fenceNoticed)
		}
		return hit
	}
}

// checkFence returns the error of a commit to a fenced file, or nil.
func (e *Engine) checkFence() error {
	if !e.hasFencePin(fenceRaised) {
		return nil
	}
	defer e.Container.Pin(container.PinFence, fenceHit)()
	ctx, cancel := context.WithTimeout(context.Background(), fenceWait)
	defer cancel()
	for !e.hasFencePin(fenceNoticed) && ctx.Err() == nil {
		_ = clock.Sleep(ctx, fencePoll) // the loop looks at ctx
	}
	const message = "nothing was written, since another machine has newer commits; stardust replicate gets them when it starts again"
	return &status.Error{Status: status.Unavailable, Code: status.CodeNotWritten, Message: message}
}

func (e *Engine) hasFencePin(number int64) bool {
	pins, _ := e.Container.Pins(container.PinFence) // a medium without locks has no pusher either
	return slices.ContainsFunc(pins, func(r container.PinRange) bool { return r.First <= number && number <= r.Last })
}

package engine

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A process that pushes a database file to a bucket may find that another machine has pushed newer commits, or wants to
// take over. A local commit could then assign an id twice, so the pusher fences the file. The pusher has the file
// open only for reading, so it signals the writing process through these pins (file locks).
//
// The writer takes pinCommitting before it looks for pinCommitsFenced, and the pusher does the reverse. So either the
// commit is refused, or the pusher waits for it.
const (
	pinCommitsFenced       = iota // taken by the pusher: no commit may be made
	pinCommitRefused              // taken by the writer: it is refusing a commit, so the service needs a restart
	pinRefusalAcknowledged        // taken by the pusher in answer to pinCommitRefused; the writer may then exit
	pinCommitting                 // taken by the writer during each commit
)

// Each side checks for the other's pin every fencePollInterval. A fenced writer waits for at most fenceAckTimeout.
const fencePollInterval, fenceAckTimeout = 10 * time.Millisecond, 2 * time.Second

// FenceCommits makes the commits of all processes fail until this engine is closed.
func (e *Engine) FenceCommits() *commit.Fence {
	e.Container.Pin(container.PinFence, pinCommitsFenced)
	isRefusing := func() bool {
		hit := e.hasFencePin(pinCommitRefused)
		if hit {
			e.Container.Pin(container.PinFence, pinRefusalAcknowledged)
		}
		return hit
	}
	awaitCommits := func(ctx context.Context) error {
		for e.hasFencePin(pinCommitting) && ctx.Err() == nil {
			_ = clock.Sleep(ctx, fencePollInterval) // the loop condition checks ctx
		}
		return ctx.Err()
	}
	return &commit.Fence{IsRefusing: isRefusing, AwaitCommits: awaitCommits}
}

// enterFence implements commit.Queue.EnterFence.
func (e *Engine) enterFence() (refuse func() error, leave func()) {
	leave = e.Container.Pin(container.PinFence, pinCommitting)
	if !e.hasFencePin(pinCommitsFenced) {
		return nil, leave
	}
	leave()
	return e.refuseCommit, leave
}

// refuseCommit tells the pusher that a commit has met its fence, and returns that commit's error.
func (e *Engine) refuseCommit() error {
	defer e.Container.Pin(container.PinFence, pinCommitRefused)()
	ctx, cancel := context.WithTimeout(context.Background(), fenceAckTimeout)
	defer cancel()
	for !e.hasFencePin(pinRefusalAcknowledged) && ctx.Err() == nil {
		_ = clock.Sleep(ctx, fencePollInterval) // the loop condition checks ctx
	}
	const message = "nothing was written, since another machine has taken over or has newer commits; stardust replicate stops the service"
	return &status.Error{Status: status.Unavailable, Code: status.CodeNotWritten, Message: message}
}

func (e *Engine) hasFencePin(number int64) bool {
	pins, _ := e.Container.Pins(container.PinFence) // this fails only on a medium without locks, which has no pusher either
	return slices.ContainsFunc(pins, func(r container.PinRange) bool { return r.First <= number && number <= r.Last })
}

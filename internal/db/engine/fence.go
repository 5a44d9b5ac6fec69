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
//
// The pusher can fence only while it runs. So a commit also waits if the pusher's heartbeat is old, as after a pause of the
// whole machine, and it is refused if the pusher has recorded that another machine took over.
const (
	pinCommitsFenced       = iota // taken by the pusher: no commit may be made
	pinCommitRefused              // taken by the writer: it is refusing a commit, so the service needs a restart
	pinRefusalAcknowledged        // taken by the pusher in answer to pinCommitRefused; the writer may then exit
	pinCommitting                 // taken by the writer during each commit
	pinHeartbeat                  // taken by the pusher, plus the Unix time in seconds at which it was last awake
)

// Each side checks for the other's pin every fencePollInterval. A fenced writer waits for at most fenceAckTimeout.
const fencePollInterval, fenceAckTimeout = 10 * time.Millisecond, 2 * time.Second

// pausedPusherTimeout is how long a commit waits for a pusher whose heartbeat is old. That is time for two requests that get no answer.
const pausedPusherTimeout = 30 * time.Second

// PinHeartbeat tells all processes that the pusher is awake now. Once that is older than [commit.MaxHeartbeatAge], their commits wait
// for a newer one, until unpin is called.
func (e *Engine) PinHeartbeat() (unpin func()) {
	return e.Container.Pin(container.PinFence, pinHeartbeat+unixTime())
}

func unixTime() int64 {
	return time.Now().Unix() //nolint:forbidigo // processes compare it, and it must go on during a pause
}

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
func (e *Engine) enterFence() (check func(isNewWork bool) error, leave func()) {
	leave = e.Container.Pin(container.PinFence, pinCommitting)
	isFenced, isPaused := e.readFence()
	record := e.Container.RecordOfReplacement()
	if !isFenced && !isPaused && record == "" {
		return nil, leave
	}
	if isFenced {
		leave()
	}
	return func(isNewWork bool) error {
		ctx, cancel := context.WithTimeout(context.Background(), pausedPusherTimeout)
		defer cancel()
		for isPaused && !isFenced && clock.Sleep(ctx, fencePollInterval) == nil {
			isFenced, isPaused = e.readFence()
			record = e.Container.RecordOfReplacement()
		}
		switch {
		case isFenced:
			leave()
			return e.refuseCommit()
		case isPaused:
			return notWritten("stardust replicate is suspended, and cannot tell whether another machine has taken over")
		case record != "" && isNewWork:
			return notWritten("another machine has taken over from this file; to move back, start stardust replicate here once that machine has stopped, " +
				"and to use this file by itself, delete " + record)
		}
		return nil
	}, leave
}

// readFence reports whether the pusher has fenced the file, and whether its heartbeat is old.
func (e *Engine) readFence() (isFenced, isPaused bool) {
	pins, _ := e.Container.Pins(container.PinFence) // this fails only on a medium without locks, which has no pusher either
	var newest int64
	for _, r := range pins {
		isFenced, newest = isFenced || r.First == pinCommitsFenced, max(newest, r.Last)
	}
	age := time.Duration(unixTime()-(newest-pinHeartbeat)) * time.Second
	return isFenced, newest > pinHeartbeat && age > commit.MaxHeartbeatAge
}

func notWritten(reason string) error {
	return &status.Error{Status: status.Unavailable, Code: status.CodeNotWritten, Message: "nothing was written, since " + reason}
}

// refuseCommit tells the pusher that a commit has met its fence, and returns that commit's error.
func (e *Engine) refuseCommit() error {
	defer e.Container.Pin(container.PinFence, pinCommitRefused)()
	ctx, cancel := context.WithTimeout(context.Background(), fenceAckTimeout)
	defer cancel()
	for !e.hasFencePin(pinRefusalAcknowledged) && ctx.Err() == nil {
		_ = clock.Sleep(ctx, fencePollInterval) // the loop condition checks ctx
	}
	return notWritten("another machine has taken over or has newer commits; stardust replicate stops the service")
}

func (e *Engine) hasFencePin(number int64) bool {
	pins, _ := e.Container.Pins(container.PinFence) // this fails only on a medium without locks, which has no pusher either
	return slices.ContainsFunc(pins, func(r container.PinRange) bool { return r.First <= number && number <= r.Last })
}

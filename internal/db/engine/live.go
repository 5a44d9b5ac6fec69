package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The holder of a live file has a bucket, and its guests do not.
//
// The problem: a guest that took over would acknowledge writes that no other machine ever sees. And the
// file lacks content, which only the holder can fetch.
//
// Invariants:
//
//   - The queue of a live file commits nothing without an upstream.
//   - A guest of a live file never takes over. It needs no holder to open the file, or to read what is there.
//   - It never sends a write again. The bucket may have one that the file does not show yet.
//   - Guests that do not know these rules are not admitted, since the messages have another version.
//
// Whoever has the file open for reading, guest or not, asks for missing chunks on a connection of its own.

// liveVersion is the messageVersion of a live file.
const liveVersion = messageVersion + 1000

// version returns that of the messages.
func (e *Engine) version() int {
	if e.Catalog.IsLive() {
		return liveVersion
	}
	return messageVersion
}

// heldContent is the upstream of a live file that another process holds.
type heldContent struct {
	link link
	// consistent is the file's setting as it was last read, and reached says that a holder has ever answered a catch-up.
	consistent atomic.Pointer[stampedSetting]
	reached    atomic.Bool
}

func newHeldContent(file *container.Container) *heldContent {
	return &heldContent{link: link{
		holder: noPeer(),
		find:   func(_ container.Rank, dial func(context.Context) error) error { return dial(context.Background()) },
		dial: func(ctx context.Context, _ container.Rank) (*peer, error) {
			conn, err := holder.DialAsReader[message](ctx, file, liveVersion)
			return &peer{Conn: conn}, err
		},
	}}
}

// Read implements payload.Upstream.
func (h *heldContent) Read(ctx context.Context, c *catalog.Chunk, data []byte) error {
	err := h.link.use(ctx, func(to *peer) error {
		answer, err := to.ask(ctx, &message{Op: opFetch, Chunks: []catalog.ChunkRef{{Chunk: c.ID, Size: c.Size}}})
		if err != nil {
			return err
		}
		if digest.Of(answer.Data) != c.Digest {
			return fmt.Errorf("the holder has sent other bytes for chunk %v", c.Digest)
		}
		copy(data, answer.Data)
		return nil
	})
	if errors.Is(err, holder.ErrNoHolder) {
		const message = "the file does not have this content, and stardust replicate --live, which fetches it, does not run"
		return &status.Error{Status: status.Unavailable, Code: status.CodeNotLocal, Message: message, Err: err}
	}
	return err
}

// Expect implements payload.Upstream. Only a reader that has missed a chunk is connected.
func (h *heldContent) Expect(_ context.Context, chunks []catalog.ChunkRef) {
	h.link.tell(&message{Op: opExpect, Chunks: chunks})
}

// Used implements payload.Upstream.
func (*heldContent) Used(int64) {}

// fetch answers a process that has only proved that it may read the file.
func (v *visit) fetch(ctx context.Context, call *holder.Call[message], m *message) {
	if len(m.Chunks) == 0 {
		return
	}
	if m.Op == opCatchUp {
		call.Send(v.catchUp(ctx, m))
		return
	}
	if m.Op == opExpect {
		v.engine.Payloads.Expect(ctx, m.Chunks)
		return
	}
	answer, wanted := new(message), &catalog.Chunk{ID: m.Chunks[0].Chunk, Size: max(0, m.Chunks[0].Size)}
	err := payload.CheckSize(wanted)
	if err == nil {
		answer.Data = make([]byte, wanted.Size)
		err = v.engine.Payloads.ReadChunk(ctx, wanted.ID, answer.Data)
	}
	if err != nil {
		answer = &message{Failure: v.failureOf(err)}
	}
	call.Send(answer)
}

// The tables of a live database lag behind its bucket. To catch up is to apply all that the bucket has now.
// Whether a read does that first depends on what it is for:
//
//	                a consistent database    another live one
//	BeforeRead      catches up, or fails     does nothing
//	BeforeDecision  catches up, or fails     catches up, unless the bucket is away
//	BeforeUpdate    catches up, or fails     catches up, or fails
//
// None of them does anything for a database without a bucket.

// optionalWait bounds a catch-up that a read can do without.
const optionalWait = 5 * time.Second

// BeforeRead precedes a plain read of the latest state.
func (e *Engine) BeforeRead(ctx context.Context) error {
	consistent, err := e.isConsistent(ctx)
	if err != nil || !consistent {
		return err
	}
	err = e.catchUp(ctx, false)
	warn := e.WarnStale.Load()
	readsStoppedFile := e.content != nil && e.guest == nil && !e.content.reached.Load() && errors.Is(err, holder.ErrNoHolder)
	if readsStoppedFile && warn != nil {
		(*warn)()
		return nil
	}
	if lacksHolder(err) {
		const message = "a consistent read needs stardust replicate --live, and that does not run or has not reached its bucket"
		return &status.Error{Status: status.Unavailable, Code: status.CodeNoHolder, Message: message}
	}
	return staleError(ctx, err, status.Unavailable, status.CodeNotLocal)
}

// BeforeDecision precedes reads that a commit will check, and a refusal.
func (e *Engine) BeforeDecision(ctx context.Context) error {
	if !e.HasBucket() {
		return nil
	}
	consistent, err := e.isConsistent(ctx)
	if err != nil || consistent {
		return e.BeforeRead(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, optionalWait)
	defer cancel()
	err = e.catchUp(limited, true)
	if errors.Is(err, catalog.ErrWouldWait) {
		return err
	}
	return ctx.Err()
}

// BeforeUpdate precedes reads whose result is written back unchecked.
func (e *Engine) BeforeUpdate(ctx context.Context) error {
	if !e.HasBucket() || e.Queue == nil {
		return nil
	}
	err := e.catchUp(ctx, false)
	if lacksHolder(err) {
		return commit.NoHolder()
	}
	return staleError(ctx, err, status.IO, status.CodeNotWritten)
}

func lacksHolder(err error) bool {
	return errors.Is(err, holder.ErrNoHolder) || status.HasCause(err, status.CodeNoHolder)
}

// HasBucket reports whether the database is live.
func (e *Engine) HasBucket() bool {
	isLiveHolder := e.Queue != nil && e.Queue.HasUpstream()
	return isLiveHolder || e.content != nil
}

// staleError gives the error of a catch-up its status and code.
func staleError(ctx context.Context, err error, kind status.Status, code string) error {
	if err == nil || errors.Is(err, catalog.ErrWouldWait) {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	const message = "the latest state could not be read from the bucket; try again when that is reachable"
	return &status.Error{Status: kind, Code: code, Message: message, Err: err}
}

// catchUp asks the upstream, or the holder that has it. One that is optional does not ask a bucket that is away.
func (e *Engine) catchUp(ctx context.Context, optional bool) error {
	switch {
	case catalog.IsAtOnce(ctx):
		return catalog.ErrWouldWait
	case e.content != nil:
		return e.content.catchUp(ctx, optional)
	case optional && !e.Queue.IsReachable():
		return nil
	}
	return e.Queue.CatchUp(ctx)
}

func (h *heldContent) catchUp(ctx context.Context, optional bool) error {
	return h.link.use(ctx, func(to *peer) error {
		// A holder answers a reader only if it names a chunk, so this names a dummy.
		call, err := to.call(ctx, &message{Op: opCatchUp, Optional: optional, Chunks: make([]catalog.ChunkRef, 1)})
		if err != nil {
			return err
		}
		defer call.Close()
		answer, err := call.Receive(ctx)
		if err != nil {
			return err
		}
		h.reached.Store(true)
		if answer.Op != opCatchUp || answer.Failure == nil {
			return nil
		}
		return answer.Failure.err()
	})
}

func (v *visit) catchUp(ctx context.Context, m *message) *message {
	answer := &message{Op: opCatchUp}
	if err := v.engine.catchUp(ctx, m.Optional); err != nil {
		answer.Failure = v.failureOf(err)
	}
	return answer
}

// warnOfOldGuest is for a guest of release 0.7, which does not catch up.
func (e *Engine) warnOfOldGuest(ctx context.Context) {
	_ = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error { // an error only costs the warning
		consistent, err := v.IsConsistent()
		if consistent {
			e.options.Logger.Warn("a process of release 0.7 uses this file, and its reads are not consistent; upgrade it", "path", e.Container.Path())
		}
		return err
	})
}

// stampedSetting is a setting, and the commit at which it was read.
type stampedSetting struct {
	stamp catalog.Stamp
	on    bool
}

// isConsistent looks at the setting of a live file after each commit, since its holder may restart with another.
func (e *Engine) isConsistent(ctx context.Context) (bool, error) {
	if e.content == nil {
		return e.Consistent.Load(), nil
	}
	stamp, known := e.Container.Stamp()
	setting := e.content.consistent.Load()
	if known && setting != nil && setting.stamp == stamp {
		return setting.on, nil
	}
	if catalog.IsAtOnce(ctx) {
		return false, catalog.ErrWouldWait
	}
	setting = &stampedSetting{stamp: stamp}
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		setting.on, err = v.IsConsistent()
		return err
	})
	if err == nil {
		e.content.consistent.Store(setting)
	}
	return setting.on, err
}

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

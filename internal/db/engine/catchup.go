package engine

import (
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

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

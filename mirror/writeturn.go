package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/objectstore"
)

// writeTurn is the turn of a mirrored write on its path, and what is held with it. With
// Options.MaxCopyDelay it may outlast the write, whose copy then trails.
type writeTurn struct {
	m    *Mirror
	path objectstore.Path
	held []func() // each gives something back
}

// beginWrite waits for the turn of a write. The caller ends it.
func (m *Mirror) beginWrite(ctx context.Context, path objectstore.Path) (*writeTurn, error) {
	m.mark(path)
	release, err := m.takeTurn(ctx, order.Write, path)
	if err != nil {
		return nil, err
	}
	return &writeTurn{m, path, []func(){release}}, nil
}

// hold has a function called at the end, before those that were given earlier.
func (t *writeTurn) hold(giveBack func()) { t.held = append(t.held, giveBack) }

// end ends the turn, unless finish has passed it on.
func (t *writeTurn) end() {
	for _, giveBack := range slices.Backward(t.held) {
		giveBack()
	}
}

// finish runs the local rest of a write that the remote has, and returns its error. If that takes too
// long, it returns nil, and install goes on with the turn. Its context then ends if another operation
// needs the path.
func (t *writeTurn) finish(ctx context.Context, install func(context.Context) error) error {
	m, path := t.m, t.path
	ctx = context.WithoutCancel(ctx) // giving up now would leave the write half done
	if m.options.MaxCopyDelay == 0 || !m.gate.enter() {
		return install(ctx)
	}
	// Once the write has returned, no read may get what it has replaced.
	m.drafts.Retire(path)
	m.dropped.add(path)
	m.evictions.forget(path, "")

	rest := &writeTurn{m, path, t.held}
	t.held = nil
	ctx, giveUp := context.WithCancelCause(ctx)
	var failure error // of a copy that has not trailed
	done, trails := make(chan struct{}), make(chan struct{})
	endTrail := m.local.Disk.Trail(func() {
		m.keeper.note(path)
		m.ordering.YieldBy(path, func() { giveUp(stall.ErrBehind) })
		close(trails)
	})
	go func() {
		defer m.gate.leave()
		defer giveUp(nil)
		defer close(done)
		defer rest.end()
		err := install(ctx)
		endTrail()
		if errors.Is(err, stall.ErrBehind) && ctx.Err() == nil {
			m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
		}
		select {
		case <-trails:
			m.noteTrailed(ctx, path, err)
		default:
			failure = err
		}
	}()
	select {
	case <-done:
		return failure
	case <-trails:
		return nil
	}
}

// dropCopy is finish for a write that leaves no copy.
func (t *writeTurn) dropCopy(ctx context.Context) {
	_ = t.finish(ctx, func(context.Context) error { // a failure is logged, and tried again
		return t.m.discard(t.path, reason{cause: outdated}).err
	})
}

// noteTrailed follows the work on a copy whose write has returned. The path's turn is held.
func (m *Mirror) noteTrailed(ctx context.Context, path objectstore.Path, err error) {
	// An answer that showed a newer version meanwhile has found no copy to drop.
	if m.confirms(path) {
		m.local.Index.SetTrust(m.local.Index.Get(path), local.Unconfirmed)
	}
	if err != nil && ctx.Err() == nil {
		m.logger.Warn("a write has returned, but its copy could not be made", "path", path, "error", err)
	}
}

package mirror

import (
	"context"
	"errors"
	"hash/crc32"
	"io"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// damagedRest goes on with a read whose copy is damaged, in the same version. It takes its bytes from
// the first of these that has them:
//
//  1. the copy that has replaced the damaged one;
//  2. the path's draft, which it shares with other readers and with the download;
//  3. a GET of its own, which needs nothing of the disk.
//
// None of them waits for the path's turn: a write that holds it may be waiting for this read.
type damagedRest struct {
	m      *Mirror
	ctx    context.Context //nolint:containedctx // that of the Get whose body this is
	cancel context.CancelFunc
	path   objectstore.Path
	entry  *local.Entry // of the damaged copy

	busy     chan struct{} // has an element while the fields below are in use
	copy     *local.OpenFile
	draft    *draft.Reader
	taken    draft.Span // what the caller has got from draft
	takenSum uint32     // the CRC32C of that
	alone    bool       // sharing has failed
	remote   source.Reader
}

func (m *Mirror) newDamagedRest(ctx context.Context, path objectstore.Path, id string, e *local.Entry, end int64, damage error) *damagedRest {
	ctx, cancel := context.WithCancel(ctx)
	version := source.Version{Remote: m.witness, Object: e.Meta(path), ID: id, Stall: m.options.StallTimeout}
	return &damagedRest{
		m: m, ctx: ctx, cancel: cancel, path: path, entry: e, busy: make(chan struct{}, 1),
		remote: source.Reader{Version: version, End: end, Cause: local.Fail("read the local copy", path, damage)},
	}
}

func (r *damagedRest) readAt(p []byte, off int64) error {
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	if !r.alone && r.ctx.Err() == nil {
		done, err := r.readShared(p, off)
		if done || err != nil {
			return err
		}
		r.alone = true
		r.leaveShared()
	}
	return r.readRemote(p, off)
}

// readShared fills p from the new copy or the draft, and reports false if the remote must do that.
func (r *damagedRest) readShared(p []byte, off int64) (done bool, _ error) {
	if r.copy == nil && (r.draft == nil || r.taken.To != off) {
		r.findShared(off)
	}
	switch {
	case r.copy != nil:
		damage := r.m.local.Files.Read(r.copy, p, off)
		if damage != nil {
			r.m.discard(r.path, damaged(r.copy.Entry, damage))
		}
		return damage == nil, nil
	case r.draft != nil:
		_, err := io.ReadFull(r.draft, p)
		if errors.Is(err, draft.ErrTakenBack) {
			return false, r.checkTaken(err)
		}
		if err == nil {
			r.taken.To += int64(len(p))
			r.takenSum = crc32.Update(r.takenSum, local.Castagnoli(), p)
		}
		return err == nil, nil
	}
	return false, nil
}

// checkTaken reads again what the caller has got from a draft that now doubts its bytes. It returns
// that doubt if they differ. Mostly it was only another's connection that broke at its end.
func (r *damagedRest) checkTaken(doubt error) error {
	buffer := make([]byte, local.BlockSize)
	var sum uint32
	for at := r.taken.From; at < r.taken.To; at += local.BlockSize {
		p := buffer[:min(local.BlockSize, r.taken.To-at)]
		if err := r.readRemote(p, at); err != nil {
			return err
		}
		sum = crc32.Update(sum, local.Castagnoli(), p)
	}
	if sum != r.takenSum {
		return doubt
	}
	return nil
}

// findShared opens the draft at an offset, or else the new copy, if there is one of them.
func (r *damagedRest) findShared(off int64) {
	m, object := r.m, r.remote.Object
	r.leaveShared()
	if m.dropped.has(r.path) && m.canShare(r.path, object) {
		var rest objectstore.GetResult
		describe(&rest, r.path, r.entry, off, r.remote.End)
		r.draft = m.drafts.Resume(r.ctx, &rest, r.remote.Stall)
		r.taken, r.takenSum = draft.Span{From: off, To: off}, 0
	}
	if r.draft != nil || m.closed.Load() {
		return
	}
	r.copy, _ = m.local.Open(r.ctx, r.path, m.local.Index.Get(r.path)) // without it, the remote is left
	if r.copy != nil && !source.SameVersion(object, r.copy.Entry.Meta(r.path)) {
		r.leaveShared()
	}
}

func (r *damagedRest) leaveShared() {
	if r.copy != nil {
		_ = r.m.local.Files.Release(r.copy) // it was only read
	}
	if r.draft != nil {
		r.draft.CloseAfter(func() {})
	}
	r.copy, r.draft = nil, nil
}

// readRemote retries. The caller's Get has succeeded, so nobody else would repeat a call that fails.
func (r *damagedRest) readRemote(p []byte, off int64) error {
	for retries := 0; len(p) > 0; {
		if err := r.ctx.Err(); err != nil {
			return err
		}
		n, err := r.remote.Read(r.ctx, p, off)
		p, off = p[n:], off+int64(n)
		switch {
		case n > 0:
			retries = 0
		case errors.Is(err, source.ErrReplaced):
			return err
		case err != nil:
			if err := r.m.retry.Wait(r.ctx, &retries, err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *damagedRest) close() {
	r.cancel()
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	r.leaveShared()
	r.remote.Close()
}

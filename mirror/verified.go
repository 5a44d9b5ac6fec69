package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

var errClosedBody = errors.New("body is closed")

// verifiedReader reads an open file and checks every block that it touches. Damage is a miss: the
// copy is dropped, and the read goes on in the remote.
type verifiedReader struct {
	m    *Mirror
	ctx  context.Context //nolint:containedctx // that of the Get whose body this is
	path objectstore.Path
	end  int64 // of the read

	mu     sync.RWMutex
	h      *local.OpenFile // nil after damage, and after close
	rest   *damagedRest    // nil before damage
	closed bool
}

// verifiedBody is a body over a verifiedReader, in one allocation.
type verifiedBody struct {
	body
	reader verifiedReader
}

func (m *Mirror) openVerified(ctx context.Context, path objectstore.Path, h *local.OpenFile, start, end int64) *objectstore.GetResult {
	b := &verifiedBody{reader: verifiedReader{m: m, ctx: ctx, path: path, end: end, h: h}}
	b.body.reader, b.start, b.size = &b.reader, start, end-start
	describe(&b.result, path, h.Entry, start, end)
	b.result.Body = b
	return &b.result
}

func (r *verifiedReader) readAt(p []byte, off int64) error {
	var damage error
	r.mu.RLock()
	h := r.h
	if h != nil {
		damage = r.m.readCopy(h, p, off)
	}
	r.mu.RUnlock()
	if h != nil && damage == nil {
		return nil
	}
	rest := r.leaveCopy(damage)
	if rest == nil {
		return r.m.fail("read", r.path, errClosedBody)
	}
	if err := rest.readAt(p, off); err != nil {
		bump(&r.m.counters.HealFailures, 1)
		return r.m.fail("read", r.path, fmt.Errorf("the local copy is damaged, and the remote cannot take its place: %w", err))
	}
	if h != nil {
		bump(&r.m.counters.Heals, 1)
	}
	return nil
}

// leaveCopy drops the damaged copy, once, and returns what is read in its place. It returns nil
// if the body is closed.
func (r *verifiedReader) leaveCopy(damage error) *damagedRest {
	r.mu.Lock()
	h := r.h
	r.h = nil
	if h != nil {
		ctx, cancel := context.WithCancel(r.ctx)
		r.rest = &damagedRest{ctx: ctx, cancel: cancel, busy: make(chan struct{}, 1), remote: remoteReader{
			m: r.m, object: h.Entry.Meta(r.path), end: r.end, stall: r.m.options.StallTimeout,
			cause: local.Fail("read the local copy", r.path, damage),
		}}
	}
	rest, closed := r.rest, r.closed
	r.mu.Unlock()
	if h != nil {
		_ = r.m.local.Files.Discard(h) // first, since an open file keeps its space
		r.m.dropDamaged(r.path, h.Entry, damage)
	}
	if closed {
		return nil
	}
	return rest
}

func (r *verifiedReader) close() error {
	r.mu.Lock()
	h, rest := r.h, r.rest
	r.h, r.closed = nil, true
	r.mu.Unlock()
	if rest != nil {
		rest.close()
	}
	if h == nil {
		return nil
	}
	return r.m.local.Files.Release(h)
}

// damagedRest reads the remote in place of a damaged copy. Its caller's Get has succeeded, so
// nobody else would repeat a call that fails.
type damagedRest struct {
	ctx    context.Context //nolint:containedctx // that of the Get whose body this is
	cancel context.CancelFunc
	busy   chan struct{} // has an element while remote is in use
	remote remoteReader
}

func (r *damagedRest) readAt(p []byte, off int64) error {
	r.busy <- struct{}{}
	defer func() { <-r.busy }()
	for retries := 0; len(p) > 0; {
		if err := r.ctx.Err(); err != nil {
			return err
		}
		n, err := r.remote.read(r.ctx, p, off)
		p, off = p[n:], off+int64(n)
		switch {
		case n > 0:
			retries = 0
		case errors.Is(err, errReplaced):
			return err
		case err != nil:
			if err := r.remote.m.retry.wait(r.ctx, &retries, err); err != nil {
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
	r.remote.close()
}

// readCopy fills p from an open copy, and checks it with Options.Verify. An error means that the
// copy is damaged.
func (m *Mirror) readCopy(h *local.OpenFile, p []byte, off int64) error {
	if !m.options.Verify {
		n, err := h.File.ReadAt(p, off)
		switch {
		case n == len(p):
			return nil
		case err == io.EOF:
			return fmt.Errorf("the file ends at byte %d, the object has %d: %w", off+int64(n), h.Entry.Size, io.ErrUnexpectedEOF)
		}
		return err
	}
	for len(p) > 0 {
		block := off / local.BlockSize
		from := off - block*local.BlockSize
		var n int64
		if from == 0 && len(p) > local.BlockSize {
			n = m.local.Files.ReadWhole(h, p[:len(p)-len(p)%local.BlockSize], block)
		}
		if n == 0 {
			n = min(int64(len(p)), local.BlockSize-from)
			if err := m.local.Files.ReadChecked(h, p[:n], block, from); err != nil {
				return err
			}
		}
		p, off = p[n:], off+n
	}
	return nil
}

// dropDamaged drops a copy that could not be read.
func (m *Mirror) dropDamaged(path objectstore.Path, e *local.Entry, damage error) {
	if m.drop(path, e) {
		m.logger.Warn("local copy is damaged; dropping it", "path", path, "error", damage)
	}
}

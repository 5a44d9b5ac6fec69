package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// verifiedReader reads an open file, and with Options.Verify checks every block that it touches. Damage
// is a miss: the copy is dropped, and the read goes on without it (damage.go). So does a read that
// meets a stalled disk, but its copy stays.
type verifiedReader struct {
	m       *Mirror
	ctx     context.Context //nolint:containedctx // that of the Get whose body this is
	path    objectstore.Path
	version string // GetOptions.Version of the read
	end     int64  // of the read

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

func (m *Mirror) openVerified(ctx context.Context, path objectstore.Path, version string, h *local.OpenFile, start, end int64) *objectstore.GetResult {
	b := &verifiedBody{reader: verifiedReader{m: m, ctx: ctx, path: path, version: version, end: end, h: h}}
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
		damage = r.m.local.Files.Read(h, p, off)
	}
	r.mu.RUnlock()
	if h != nil && damage == nil {
		return nil
	}
	rest := r.leaveCopy(damage)
	if rest == nil {
		return r.m.fail("read", r.path, draft.ErrClosedBody)
	}
	if err := rest.readAt(p, off); err != nil {
		bump(&r.m.counters.HealFailures, 1)
		return r.m.fail("read", r.path, fmt.Errorf("the local copy is damaged, and the remote cannot take its place: %w", err))
	}
	if h != nil && !errors.Is(damage, ErrDiskStalled) {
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
		r.rest = r.m.newDamagedRest(r.ctx, r.path, r.version, h.Entry, r.end, damage)
	}
	rest, closed := r.rest, r.closed
	r.mu.Unlock()
	if h != nil {
		_ = r.m.local.Files.Discard(h) // first, since an open file keeps its space
		r.m.discard(r.path, damaged(h.Entry, damage))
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

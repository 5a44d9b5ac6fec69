package mirror

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// reader reads bytes of a local copy at offsets within the object.
type reader interface {
	// readAt fills p, which lies within the object, or fails.
	readAt(p []byte, off int64) error
	close() error
}

// body is what a local Get returns: a Body over a reader, in one allocation
// with the result, since both are made on every read.
//
// It is an io.ReadSeeker, an io.ReaderAt and an io.WriterTo besides; offsets
// count from the first byte of the range that was asked for.
type body struct {
	reader reader
	start  int64 // of the object
	size   int64 // of the body
	at     int64 // of the body
	closed atomic.Bool
	result objectstore.GetResult
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadAt(p[:min(int64(len(p)), max(0, b.size-b.at))], b.at)
	b.at += int64(n)
	if err == nil && n == 0 && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

func (b *body) ReadAt(p []byte, off int64) (int, error) {
	switch {
	case b.closed.Load():
		return 0, os.ErrClosed
	case off < 0:
		return 0, fmt.Errorf("%w: read at offset %d", os.ErrInvalid, off)
	case len(p) == 0:
		return 0, nil
	case off >= b.size:
		return 0, io.EOF
	}
	var end error
	if int64(len(p)) > b.size-off {
		p, end = p[:b.size-off], io.EOF
	}
	if err := b.reader.readAt(p, b.start+off); err != nil {
		return 0, err
	}
	return len(p), end
}

func (b *body) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += b.at
	case io.SeekEnd:
		offset += b.size
	default:
		return 0, fmt.Errorf("%w: whence %d", os.ErrInvalid, whence)
	}
	if offset < 0 {
		return 0, fmt.Errorf("%w: seek to %d", os.ErrInvalid, offset)
	}
	b.at = offset
	return offset, nil
}

// WriteTo copies in large pieces; io.Copy uses it.
func (b *body) WriteTo(w io.Writer) (written int64, err error) {
	buffer := make([]byte, min(source.CopySize, max(0, b.size-b.at)))
	for b.at < b.size {
		n, err := b.Read(buffer)
		if n > 0 {
			m, err := w.Write(buffer[:n])
			written += int64(m)
			if err != nil {
				return written, err
			}
		}
		if err != nil && err != io.EOF {
			return written, err
		}
	}
	return written, nil
}

func (b *body) Close() error {
	if b.closed.Swap(true) {
		return nil
	}
	return b.reader.close()
}

// plainReader reads an open file, unchecked.
type plainReader struct {
	m    *Mirror
	h    *local.OpenFile
	path objectstore.Path
}

func (r *plainReader) readAt(p []byte, off int64) error {
	err := r.m.local.Files.Read(r.h, p, off)
	if err == nil {
		return nil
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		r.m.discard(r.path, reason{cause: truncated, of: r.h.Entry})
	}
	r.m.local.Tally.Errors.Add(1)
	return r.m.fail("read", r.path, local.Fail("read the local copy", r.path, err))
}

func (r *plainReader) close() error { return r.m.local.Files.Release(r.h) }

// plainBody is everything that a read without verification needs, in one
// allocation. With a file of the operating system it is an objectstore.FileBody.
type plainBody struct {
	body
	file   *os.File
	reader plainReader
}

// File implements objectstore.FileBody.
func (b *plainBody) File() *os.File {
	// Whoever sends the file cannot tell us that it ended early. A seek within a regular file
	// can't fail.
	if size, _ := b.file.Seek(0, io.SeekEnd); size < b.reader.h.Entry.Size {
		b.reader.m.discard(b.reader.path, reason{cause: truncated, of: b.reader.h.Entry})
	}
	_, _ = b.file.Seek(b.start, io.SeekStart)
	return b.file
}

// openBody returns the result of a read of [start, end) of the local copy of path
// that h is open on. The result's Body owns h. version is the one that the caller has named, if any.
func (m *Mirror) openBody(ctx context.Context, path objectstore.Path, version string, h *local.OpenFile, start, end int64) *objectstore.GetResult {
	if m.options.Verify || m.options.DiskTimeout > 0 {
		return m.openVerified(ctx, path, version, h, start, end)
	}
	b := &plainBody{reader: plainReader{m, h, path}}
	b.body.reader, b.start, b.size = &b.reader, start, end-start
	describe(&b.result, path, h.Entry, start, end)
	if file, ok := h.File.(vfs.OSFile); ok {
		b.file = file.File()
		b.result.Body = b
	} else {
		b.result.Body = &b.body
	}
	return &b.result
}

// describe fills in a GetResult without a Body.
func describe(result *objectstore.GetResult, path objectstore.Path, e *local.Entry, start, end int64) {
	result.Meta = e.Meta(path)
	result.Start, result.End, result.Headers = start, end, e.Headers()
	if e.Attributes != nil {
		result.Attributes = e.Attributes.Clone()
	}
}

// verifiedReader reads an open file, and with Options.Verify checks every block that it touches. Damage
// is a miss: the copy is dropped, and the read goes on without it (body.go). So does a read that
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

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

// copyReader reads bytes of a local copy at offsets within the object.
type copyReader interface {
	// readAt fills p completely, or fails. The range must lie within the object.
	readAt(p []byte, off int64) error
	close() error
}

// localBody is the Body of a Get that is served from a local copy. It embeds the GetResult, so that each read needs
// one allocation for both.
//
// It also implements io.ReadSeeker, io.ReaderAt and io.WriterTo. Offsets count from the first byte of the requested
// range.
type localBody struct {
	reader copyReader
	start  int64 // object offset of the body's first byte
	size   int64 // length of the body in bytes
	offset int64 // position of the next Read, relative to start
	closed atomic.Bool
	result objectstore.GetResult
}

func (b *localBody) Read(p []byte) (int, error) {
	n, err := b.ReadAt(p[:min(int64(len(p)), max(0, b.size-b.offset))], b.offset)
	b.offset += int64(n)
	if err == nil && n == 0 && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

func (b *localBody) ReadAt(p []byte, off int64) (int, error) {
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

func (b *localBody) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += b.offset
	case io.SeekEnd:
		offset += b.size
	default:
		return 0, fmt.Errorf("%w: whence %d", os.ErrInvalid, whence)
	}
	if offset < 0 {
		return 0, fmt.Errorf("%w: seek to %d", os.ErrInvalid, offset)
	}
	b.offset = offset
	return offset, nil
}

// WriteTo implements io.WriterTo, so that io.Copy uses a large buffer.
func (b *localBody) WriteTo(w io.Writer) (written int64, err error) {
	buffer := make([]byte, min(source.CopyBufferSize, max(0, b.size-b.offset)))
	for b.offset < b.size {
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

func (b *localBody) Close() error {
	if b.closed.Swap(true) {
		return nil
	}
	return b.reader.close()
}

// unverifiedReader reads the open file of a local copy without verifying checksums.
type unverifiedReader struct {
	m    *Mirror
	file *local.OpenFile
	path objectstore.Path
}

func (r *unverifiedReader) readAt(p []byte, off int64) error {
	err := r.m.local.Files.Read(r.file, p, off)
	if err == nil {
		return nil
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		r.m.discard(r.path, discardReason{cause: causeTruncated, entry: r.file.Entry})
	}
	r.m.local.ErrorCounts.IOErrors.Add(1)
	return r.m.wrapError("read", r.path, local.WrapError("read the local copy", r.path, err))
}

func (r *unverifiedReader) close() error { return r.m.local.Files.Release(r.file) }

// unverifiedBody combines the body and the reader of an unverified read in one allocation. If the file is an
// *os.File, unverifiedBody serves as an objectstore.FileBody.
type unverifiedBody struct {
	localBody
	file   *os.File
	reader unverifiedReader
}

// File implements objectstore.FileBody.
func (b *unverifiedBody) File() *os.File {
	// Check for truncation here, because the caller that sends the file cannot report an early end to the mirror. A
	// seek within a regular file cannot fail.
	if size, _ := b.file.Seek(0, io.SeekEnd); size < b.reader.file.Entry.Size {
		b.reader.m.discard(b.reader.path, discardReason{cause: causeTruncated, entry: b.reader.file.Entry})
	}
	_, _ = b.file.Seek(b.start, io.SeekStart)
	return b.file
}

// openBody returns the result of reading the range [start, end) from h, an open file of the local copy of path. The
// result's Body takes ownership of h. version is the version id that the caller requested, or empty.
func (m *Mirror) openBody(ctx context.Context, path objectstore.Path, version string, h *local.OpenFile, start, end int64) *objectstore.GetResult {
	if !m.options.WithoutVerification || m.options.DiskTimeout > 0 {
		return m.openVerified(ctx, path, version, h, start, end)
	}
	m.cache.Read(path, 0, end-start) // in advance, since the kernel may send the file
	b := &unverifiedBody{reader: unverifiedReader{m, h, path}}
	b.localBody.reader, b.start, b.size = &b.reader, start, end-start
	fillResult(&b.result, path, h.Entry, start, end)
	if file, ok := h.File.(vfs.OSFile); ok {
		b.file = file.File()
		b.result.Body = b
	} else {
		b.result.Body = &b.localBody
	}
	return &b.result
}

// fillResult sets all fields of result except Body, from the index entry e and the range [start, end).
func fillResult(result *objectstore.GetResult, path objectstore.Path, e *local.Entry, start, end int64) {
	result.Meta = e.Meta(path)
	result.Start, result.End, result.Headers = start, end, e.Headers()
	if e.Attributes != nil {
		result.Attributes = e.Attributes.Clone()
	}
}

// verifiedReader reads the open file of a local copy, and checks every block that it touches, unless
// Options.WithoutVerification is set.
// If the copy is damaged, the copy is dropped, and the read continues through a fallbackReader. A read that hits a
// stalled disk falls back too, but the copy is retained.
type verifiedReader struct {
	m       *Mirror
	ctx     context.Context //nolint:containedctx // the context of the Get that returned this body
	path    objectstore.Path
	version string // the version id that the caller requested, or empty
	end     int64  // object offset at which the read ends

	mu       sync.RWMutex
	file     *local.OpenFile // nil after damage was found, and after close
	fallback *fallbackReader // nil until damage is found
	closed   bool
}

// verifiedBody combines a localBody and its verifiedReader in one allocation.
type verifiedBody struct {
	localBody
	reader verifiedReader
}

// openVerified is like openBody, but the Body falls back to the remote if the copy is damaged or the disk stalls.
func (m *Mirror) openVerified(ctx context.Context, path objectstore.Path, version string, h *local.OpenFile, start, end int64) *objectstore.GetResult {
	b := &verifiedBody{reader: verifiedReader{m: m, ctx: ctx, path: path, version: version, end: end, file: h}}
	b.localBody.reader, b.start, b.size = &b.reader, start, end-start
	fillResult(&b.result, path, h.Entry, start, end)
	b.result.Body = b
	return &b.result
}

func (r *verifiedReader) readAt(p []byte, off int64) error {
	var damage error
	r.mu.RLock()
	h := r.file
	if h != nil {
		damage = r.m.local.Files.Read(h, p, off)
	}
	r.mu.RUnlock()
	if h != nil && damage == nil {
		r.m.cache.Read(r.path, 0, int64(len(p)))
		return nil
	}
	rest := r.switchToFallback(damage)
	if rest == nil {
		return r.m.wrapError("read", r.path, draft.ErrClosedBody)
	}
	if err := rest.readAt(p, off); err != nil {
		addToCounter(&r.m.counters.HealFailures, 1)
		return r.m.wrapError("read", r.path, fmt.Errorf("the local copy is damaged, and the remote cannot take its place: %w", err))
	}
	if h != nil && !errors.Is(damage, ErrDiskStalled) {
		addToCounter(&r.m.counters.Heals, 1)
	}
	return nil
}

// switchToFallback drops the damaged copy on its first call, and returns the fallbackReader that replaces the copy.
// It returns nil if the body is closed.
func (r *verifiedReader) switchToFallback(damage error) *fallbackReader {
	r.mu.Lock()
	h := r.file
	r.file = nil
	if h != nil {
		r.fallback = r.m.newFallbackReader(r.ctx, r.path, r.version, h.Entry, r.end, damage)
	}
	rest, closed := r.fallback, r.closed
	r.mu.Unlock()
	if h != nil {
		_ = r.m.local.Files.Discard(h) // close first, since an open file still occupies disk space
		r.m.discard(r.path, damagedReason(h.Entry, damage))
	}
	if closed {
		return nil
	}
	return rest
}

func (r *verifiedReader) close() error {
	r.mu.Lock()
	h, rest := r.file, r.fallback
	r.file, r.closed = nil, true
	r.mu.Unlock()
	if rest != nil {
		rest.close()
	}
	if h == nil {
		return nil
	}
	return r.m.local.Files.Release(h)
}

// fallbackReader continues a read whose local copy is damaged, without changing the object version. It takes the
// bytes from the first of these sources that has them:
//
//  1. the copy that has replaced the damaged copy;
//  2. the path's draft, which is shared with other readers and with the download;
//  3. a GET of its own, which does not use the disk.
//
// No source waits for the path lock, because a write that holds the lock may be waiting for this read.
type fallbackReader struct {
	m      *Mirror
	ctx    context.Context //nolint:containedctx // the context of the Get that returned this body
	cancel context.CancelFunc
	path   objectstore.Path
	entry  *local.Entry // the index entry of the damaged copy

	readLock           chan struct{} // a mutex in the form of a channel; guards the fields below
	newCopy            *local.OpenFile
	draft              *draft.Reader
	rangeReadFromDraft draft.Span // the byte range that the caller has received from draft
	draftRangeCRC      uint32     // the CRC32C of the bytes in rangeReadFromDraft
	isRemoteOnly       bool       // neither a new copy nor a draft could serve the read
	remote             source.Reader
}

func (m *Mirror) newFallbackReader(ctx context.Context, path objectstore.Path, id string, e *local.Entry, end int64, damage error) *fallbackReader {
	ctx, cancel := context.WithCancel(ctx)
	version := source.Version{Remote: m.staleCheckingRemote, Object: e.Meta(path), ID: id, StallTimeout: m.options.StallTimeout}
	return &fallbackReader{
		m: m, ctx: ctx, cancel: cancel, path: path, entry: e, readLock: make(chan struct{}, 1),
		remote: source.Reader{Version: version, End: end, Cause: local.WrapError("read the local copy", path, damage)},
	}
}

func (r *fallbackReader) readAt(p []byte, off int64) error {
	r.readLock <- struct{}{}
	defer func() { <-r.readLock }()
	if !r.isRemoteOnly && r.ctx.Err() == nil {
		done, err := r.readCopyOrDraft(p, off)
		if done || err != nil {
			return err
		}
		r.isRemoteOnly = true
		r.closeCopyOrDraft()
	}
	return r.readRemote(p, off)
}

// readCopyOrDraft fills p from the new local copy or from the draft. It returns false if the caller must read from the
// remote instead.
func (r *fallbackReader) readCopyOrDraft(p []byte, off int64) (done bool, _ error) {
	if r.newCopy == nil && (r.draft == nil || r.rangeReadFromDraft.To != off) {
		r.openCopyOrDraft(off)
	}
	switch {
	case r.newCopy != nil:
		damage := r.m.local.Files.Read(r.newCopy, p, off)
		if damage != nil {
			r.m.discard(r.path, damagedReason(r.newCopy.Entry, damage))
		}
		return damage == nil, nil
	case r.draft != nil:
		_, err := io.ReadFull(r.draft, p)
		if errors.Is(err, draft.ErrRolledBack) {
			return false, r.verifyDraftRangeWithRemote(err)
		}
		if err == nil {
			r.rangeReadFromDraft.To += int64(len(p))
			r.draftRangeCRC = crc32.Update(r.draftRangeCRC, local.Castagnoli(), p)
		}
		return err == nil, nil
	}
	return false, nil
}

// verifyDraftRangeWithRemote is called after the draft has invalidated bytes that the caller may already have
// received. It reads those bytes from the remote, and returns rollbackErr if they differ. Usually they match, because
// another caller's connection merely broke after its last byte.
func (r *fallbackReader) verifyDraftRangeWithRemote(rollbackErr error) error {
	buffer := make([]byte, local.BlockSize)
	var sum uint32
	for at := r.rangeReadFromDraft.From; at < r.rangeReadFromDraft.To; at += local.BlockSize {
		p := buffer[:min(local.BlockSize, r.rangeReadFromDraft.To-at)]
		if err := r.readRemote(p, at); err != nil {
			return err
		}
		sum = crc32.Update(sum, local.Castagnoli(), p)
	}
	if sum != r.draftRangeCRC {
		return rollbackErr
	}
	return nil
}

// openCopyOrDraft opens the path's draft at the offset off, or else a new local copy of the same version. It opens
// nothing if neither is available.
func (r *fallbackReader) openCopyOrDraft(off int64) {
	m, object := r.m, r.remote.Object
	r.closeCopyOrDraft()
	if m.staleOrDamagedPaths.has(r.path) && m.canUseDraft(r.path, object) {
		var rest objectstore.GetResult
		fillResult(&rest, r.path, r.entry, off, r.remote.End)
		r.draft = m.drafts.Resume(r.ctx, &rest, r.remote.StallTimeout)
		r.rangeReadFromDraft, r.draftRangeCRC = draft.Span{From: off, To: off}, 0
	}
	if r.draft != nil || m.closed.Load() {
		return
	}
	r.newCopy, _ = m.local.Open(r.ctx, r.path, m.local.Index.Get(r.path)) // on failure, read from the remote
	if r.newCopy != nil && !source.SameVersion(object, r.newCopy.Entry.Meta(r.path)) {
		r.closeCopyOrDraft()
	}
}

// closeCopyOrDraft closes the new copy or the draft reader that openCopyOrDraft has opened.
func (r *fallbackReader) closeCopyOrDraft() {
	if r.newCopy != nil {
		_ = r.m.local.Files.Release(r.newCopy) // the file was only read
	}
	if r.draft != nil {
		r.draft.CloseAfter(func() {})
	}
	r.newCopy, r.draft = nil, nil
}

// readRemote fills p from the remote, and retries transient errors. The caller's Get has already succeeded, so no
// outer layer would retry a failed read.
func (r *fallbackReader) readRemote(p []byte, off int64) error {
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

func (r *fallbackReader) close() {
	r.cancel()
	r.readLock <- struct{}{}
	defer func() { <-r.readLock }()
	r.closeCopyOrDraft()
	r.remote.Close()
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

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

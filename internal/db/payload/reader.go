package payload

import (
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// Reader reads a published payload. ReadAt and Size may be called concurrently
// with each other and with the others; the others belong to one goroutine at a
// time.
type Reader struct {
	store   *Store
	payload catalog.Payload
	only    *catalog.Chunk // the row of its one chunk when it was opened, or nil
	draft   *draftContent  // nil unless the payload is not published yet
	whole   bool           // see repeated.go
	cached  *buffer        // all of the payload, held in place of a pin; or nil

	waits      bool        // see waiting.go
	downloads  atomic.Bool // see downloadShare
	byChecksum atomic.Bool // see checksum.go
	position   int64
	ahead      readAhead
	writing    bool // a caller's writer has the current chunk
	closed     atomic.Bool

	// mu guards what ReadAt shares with others.
	mu         sync.Mutex
	segment    *catalog.Segment // the run of the manifest that was used last
	reached    span             // the last chunk whose first byte ReadAt read
	prefetches sync.WaitGroup   // begun with mu held, and only while the reader is open
}

// NewReader opens a payload within the lookup that found it. The reader may outlive that, and keeps the
// content until it is closed, whichever process forgets it.
func (s *Store) NewReader(l *catalog.Lookup, c *catalog.Content) (*Reader, error) {
	r := &Reader{store: s, payload: c.Payload}
	s.noteRead(c.Size)
	if c.Only.ID != 0 {
		r.only = &c.Only
	} else if c.Size > 0 {
		v, err := l.View()
		if err == nil {
			r.segment, err = v.Segment(&r.payload, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	s.countPin(c.ID, 1)
	return r, nil
}

// noteRead lets large uploads make way for the reads of small payloads.
func (s *Store) noteRead(size int64) {
	if size <= chunk.Min {
		s.processors.smallReads.Add(1)
	}
}

// IsQuick reports whether all of the payload is at most one read of the file.
func (r *Reader) IsQuick() bool {
	return r.payload.Size == 0 || r.cached != nil || r.only != nil && r.only.Local()
}

// Size returns the payload's size in bytes.
func (r *Reader) Size() int64 { return r.payload.Size }

// locate returns the chunk that holds the byte at offset.
func (r *Reader) locate(ctx context.Context, offset int64) (span, error) {
	if r.only != nil {
		return r.onlySpan(), nil
	}
	r.mu.Lock()
	segment := r.segment
	r.mu.Unlock()
	if segment == nil || offset < segment.Start || offset >= segment.End() {
		err := r.store.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			segment, err = findSegment(v, &r.payload, offset)
			return err
		})
		if err != nil {
			return span{}, r.store.gone(ctx, &r.payload, err)
		}
		r.mu.Lock()
		r.segment = segment
		r.mu.Unlock()
	}
	start := segment.Start
	for i, e := range segment.Entries {
		if offset < start+e.Size {
			return span{row: e.Chunk, start: start, size: e.Size, next: segment.Entries[i+1:]}, nil
		}
		start += e.Size
	}
	return span{}, fail(ErrDamaged, "manifest of payload %v: no chunk holds byte %d", r.payload.Digest, offset)
}

func (r *Reader) onlySpan() span { return span{row: r.only.ID, size: r.only.Size, hint: r.only} }

// gone explains the apparent damage that a reader meets when its payload no
// longer exists because a process of an older release forgot it.
func (s *Store) gone(ctx context.Context, p *catalog.Payload, err error) error {
	if !IsDamage(err) {
		return err
	}
	found := true
	look := s.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		_, found, err = v.FindPayload(p.ID)
		return err
	})
	if look == nil && !found {
		return fail(ErrForgotten, "payload %v was forgotten while it was read", p.Digest)
	}
	return err
}

func (r *Reader) check() error {
	if r.closed.Load() {
		return fail(ErrClosed, "the stream is closed")
	}
	return nil
}

// Read reads from the position on, at most to the end of a chunk.
func (r *Reader) Read(ctx context.Context, p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	if len(p) == 0 {
		return 0, nil
	}
	if r.position >= r.payload.Size {
		r.ahead.close(r.store)
		return 0, io.EOF
	}
	if r.only != nil && r.position == 0 && int64(len(p)) >= r.payload.Size {
		if err := r.ReadAll(ctx, p[:r.payload.Size]); err != nil {
			return 0, err
		}
		r.position = r.payload.Size
		return int(r.position), nil
	}
	if r.waits {
		return r.readWaiting(ctx, p)
	}
	data, err := r.ahead.at(ctx, r, r.position)
	if err != nil {
		return 0, r.store.gone(ctx, &r.payload, err)
	}
	n := copy(p, data)
	r.position += int64(n)
	return n, nil
}

// WriteTo writes everything from the position on to w, until ctx ends. It distinguishes
// errors of the target from those of the payload. While w is writing, the reader may be
// closed, directly or indirectly by w.
func (r *Reader) WriteTo(ctx context.Context, w io.Writer) (total int64, target, err error) {
	return r.WriteN(ctx, w, math.MaxInt64)
}

// WriteN is WriteTo of at most limit bytes.
func (r *Reader) WriteN(ctx context.Context, w io.Writer, limit int64) (total int64, target, err error) {
	if err := r.check(); err != nil {
		return 0, nil, err
	}
	buffer, release := r.copyBuffer()
	defer release()
	for r.position < r.payload.Size && total < limit {
		if err := ctx.Err(); err != nil {
			return total, nil, err
		}
		data, err := r.next(ctx, buffer, limit-total)
		if err != nil {
			return total, nil, err
		}
		r.writing = true
		n, err := w.Write(data)
		r.writing = false
		if n < 0 || n > len(data) {
			n = 0
		}
		r.position += int64(n)
		total += int64(n)
		if err := r.check(); err != nil {
			r.ahead.close(r.store)
			return total, nil, err
		}
		if err == nil && n < len(data) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return total, err, nil
		}
	}
	return total, nil, nil
}

// Seek moves the position, as io.Seeker specifies. It may lie beyond the end.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	base := int64(0)
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		base = r.position
	case io.SeekEnd:
		base = r.payload.Size
	default:
		return 0, fail(ErrArgument, "whence: %d is not io.SeekStart, io.SeekCurrent or io.SeekEnd", whence)
	}
	if offset > 0 && base+offset < base {
		return 0, fail(ErrArgument, "offset: %d from %d overflows", offset, base)
	}
	if base+offset < 0 {
		return 0, fail(ErrArgument, "offset: position %d is before the start", base+offset)
	}
	r.position = base + offset
	return r.position, nil
}

// Close gives back the reader's memory, except for a chunk that a caller's
// writer has: that comes back when the writer returns. It may be called again.
func (r *Reader) Close() {
	if !r.closed.CompareAndSwap(false, true) {
		return
	}
	if r.cached != nil {
		r.store.drop(r.cached)
		return
	}
	r.mu.Lock()
	r.prefetches.Wait()
	r.mu.Unlock()
	if r.draft == nil {
		r.store.countPin(r.payload.ID, -1)
	}
	if r.writing {
		r.ahead.closeNext(r.store)
	} else {
		r.ahead.close(r.store)
	}
}

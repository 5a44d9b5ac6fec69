package patience

import (
	"context"
	"errors"
	"io"

	"github.com/stardustdb/stardust"
)

const (
	// mostStreams is how many Readers may send from their chunks at a time.
	mostStreams = 4
	// copySize is how many bytes the others copy and send at once.
	copySize = 64 << 10
)

// Reader reads a payload and waits when there is no memory for its next chunk. It
// belongs to one goroutine at a time, which closes it; only ReadAt may be called
// concurrently.
//
// A sequential read is fastest, but holds a chunk of up to 4 MiB for as long as the client
// takes to receive it. So only a few Readers stream. The others read by offset, from chunks
// that the database may evict, and slow clients cannot take the memory from everybody else.
type Reader struct {
	*io.SectionReader // reads by offset, and has the position

	payload waiting
	lanes   *Lanes
	streams bool
}

// waiting is a payload whose reads wait for memory.
type waiting struct {
	ctx    context.Context //nolint:containedctx // of the one request that it serves
	reader *stardust.Reader
}

func (w waiting) ReadAt(p []byte, offset int64) (n int, err error) {
	err = wait(w.ctx, func() error {
		some, err := w.reader.ReadAt(p[n:], offset+int64(n))
		n += some
		return err
	})
	return n, err
}

// Open is [stardust.Tree.Open] of a payload that is read until ctx ends.
func (l *Lanes) Open(ctx context.Context, tree stardust.Tree, digest stardust.Digest) (*Reader, error) {
	reader, err := tree.Open(digest)
	if err != nil {
		return nil, err
	}
	payload := waiting{ctx, reader}
	return &Reader{SectionReader: io.NewSectionReader(payload, 0, reader.Size()), payload: payload, lanes: l.under(ctx).lanes}, nil
}

// WriteTo implements io.WriterTo.
func (r *Reader) WriteTo(w io.Writer) (int64, error) { return r.WriteN(w, r.Size()) }

// WriteN is like WriteTo but writes at most limit bytes.
func (r *Reader) WriteN(w io.Writer, limit int64) (int64, error) {
	if limit > copySize && r.mayStream() {
		return r.stream(w, limit)
	}
	buffer, ok := r.lanes.buffers.Get().(*[copySize]byte)
	if !ok {
		buffer = new([copySize]byte)
	}
	defer r.lanes.buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{w}, io.LimitReader(r.SectionReader, limit), buffer[:])
}

// mayStream takes a place among the Readers that stream, until Close, if one is free.
func (r *Reader) mayStream() bool {
	if !r.streams {
		if r.streams = r.lanes.streams.Add(1) <= mostStreams; !r.streams {
			r.lanes.streams.Add(-1)
		}
	}
	return r.streams
}

// stream hands w the chunks themselves, while the next ones are read ahead.
func (r *Reader) stream(w io.Writer, limit int64) (int64, error) {
	at, _ := r.Seek(0, io.SeekCurrent) // neither seek of a section can fail
	if _, err := r.payload.reader.Seek(at, io.SeekStart); err != nil {
		return 0, err
	}
	to := &limited{w, limit}
	err := wait(r.payload.ctx, func() error {
		_, err := r.payload.reader.WriteTo(to)
		return err
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	_, _ = r.Seek(limit-to.left, io.SeekCurrent)
	return limit - to.left, err
}

// Close closes the payload and returns nil.
func (r *Reader) Close() error {
	if r.streams {
		r.streams = false
		r.lanes.streams.Add(-1)
	}
	return r.payload.reader.Close()
}

// maxWrite bounds what is written at once, so that a slow client's progress is visible.
const maxWrite = 128 << 10

// errEnough stops a copy that has reached its limit.
var errEnough = errors.New("the part ends here")

// limited writes up to a fixed number of bytes.
type limited struct {
	w    io.Writer
	left int64
}

func (l *limited) Write(p []byte) (written int, err error) {
	for len(p) > 0 {
		if l.left == 0 {
			return written, errEnough
		}
		n, err := l.w.Write(p[:min(int64(len(p)), l.left, maxWrite)])
		written, l.left, p = written+n, l.left-int64(n), p[n:]
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

package patience

import (
	"context"
	"io"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/memorywait"
)

// Bodies are copied through large buffers, which saves system calls. Beyond mostLarge at a
// time they get small ones, so that stalled clients take little memory.
const (
	largeBuffer = 128 << 10
	smallBuffer = 32 << 10
	mostLarge   = 256
)

// Reader reads a payload and waits when there is no memory for its next chunk. It
// belongs to one goroutine at a time, which closes it; only ReadAt may be called
// concurrently.
//
// A sequential read would hold a chunk of up to 4 MiB for as long as the client takes to
// receive it. So a Reader reads by offset, from chunks that the database may evict, and slow
// clients cannot take the memory from everybody else.
type Reader struct {
	*io.SectionReader // reads by offset, and has the position

	payload waiting
	lanes   *Lanes
}

// waiting is a payload whose reads wait for memory.
type waiting struct {
	ctx    context.Context //nolint:containedctx // of the one request that it serves
	reader *stardust.Reader
}

func (w waiting) ReadAt(p []byte, offset int64) (int, error) {
	return memorywait.ReadAt(w.ctx, w.reader, p, offset)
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
	buffer, release := r.lanes.buffer()
	defer release()
	return io.CopyBuffer(struct{ io.Writer }{w}, io.LimitReader(r.SectionReader, limit), buffer)
}

// buffer returns a buffer for a body, and a function that gives it back.
func (l *Lanes) buffer() (buffer []byte, release func()) {
	if l.large.Add(1) > mostLarge {
		l.large.Add(-1)
		return make([]byte, smallBuffer), func() {}
	}
	b, ok := l.buffers.Get().(*[largeBuffer]byte)
	if !ok {
		b = new([largeBuffer]byte)
	}
	return b[:], func() {
		l.buffers.Put(b)
		l.large.Add(-1)
	}
}

// Close closes the payload and returns nil.
func (r *Reader) Close() error { return r.payload.reader.Close() }

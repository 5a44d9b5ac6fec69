package stall

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// The bounds of the queues, in buffers. A file may have leastQueued even while others have taken maxQueued.
const (
	leastQueued   = 2
	maxQueuedEach = 32
	maxQueued     = 128
)

// piece is some bytes that wait for the disk.
type piece struct {
	buffer *[bufferSize]byte
	data   []byte // in buffer; it may grow while its start is being written
	off    int64
}

func (p *piece) end() int64 { return p.off + int64(len(p.data)) }

// Writer is the vfs.Writer of an FS. Its writes go into a bounded queue, which the disk follows. So a
// later call returns their errors, Finish at the latest. Reads see what is queued.
type Writer struct {
	file
	created   chan struct{} // closed when file.inner and the next two are set
	w         vfs.Writer
	createErr error

	mu       sync.Mutex
	queue    []*piece      // the oldest first; none overlaps another
	draining bool          // a goroutine writes the queue
	moved    chan struct{} // closed when that has written a piece, or has failed
	err      error         // why it has failed
	full     bool          // a write has found no room since the last piece
	heldUp   time.Duration // how long the disk has worked on a full queue, since that was last empty
}

// WriteAt implements io.WriterAt. It waits only for room in the queue. After ErrStalled the bytes may
// still be written.
func (w *Writer) WriteAt(p []byte, off int64) (done int, err error) {
	for done < len(p) && err == nil {
		err = w.await(context.Background(), func() bool {
			n := w.enqueue(p[done:min(len(p), done+bufferSize)], off+int64(done))
			done += n
			w.full = w.full || n == 0
			return n > 0
		})
	}
	return done, err
}

// enqueue queues the first bytes of p, and returns how many. That is none if the queue is full, or has
// other bytes for their place. w.mu is held.
func (w *Writer) enqueue(p []byte, off int64) int {
	end := off + int64(len(p))
	if slices.ContainsFunc(w.queue, func(x *piece) bool { return x.off < end && off < x.end() }) {
		return 0
	}
	i := slices.IndexFunc(w.queue, func(x *piece) bool { return x.end() == off && len(x.data) < cap(x.data) })
	if i < 0 {
		i = len(w.queue)
		if !w.hasRoom() {
			return 0
		}
		buffer := w.fs.buffers.Get().(*[bufferSize]byte)
		w.queue = append(w.queue, &piece{buffer, buffer[:0], off})
		w.fs.queued.Add(1)
	}
	x := w.queue[i]
	n := min(len(p), cap(x.data)-len(x.data))
	x.data = append(x.data, p[:n]...)
	return n
}

// hasRoom reports whether the queue may take another buffer. w.mu is held.
func (w *Writer) hasRoom() bool {
	withinBounds := len(w.queue) < maxQueuedEach && w.fs.queued.Load() < maxQueued
	return withinBounds || len(w.queue) < leastQueued
}

// await has the queue written, until a step succeeds. The step runs under w.mu. The error is that of a
// write, or the cause of ctx's end.
func (w *Writer) await(ctx context.Context, step func() bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		if err := w.takeError(); err != nil {
			return err
		}
		done := step()
		if len(w.queue) > 0 && !w.draining {
			w.draining = true
			go w.drain()
		}
		if done {
			return nil
		}
		moved := w.moved
		w.mu.Unlock()
		select {
		case <-moved:
			w.mu.Lock()
		case <-ctx.Done():
			w.mu.Lock()
			return context.Cause(ctx)
		}
	}
}

// takeError returns why the queue cannot be written now. After a stall it is tried again. w.mu is held.
func (w *Writer) takeError() error {
	err := w.err
	if errors.Is(err, ErrStalled) {
		w.err = nil
	}
	if err == nil && w.fs.changes.isStalled() {
		return stalled("write", w.name)
	}
	return err
}

// drain writes the queue until it is empty, or a write fails. A piece stays in it until it is written.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 && w.err == nil {
		first := *w.queue[0]
		w.mu.Unlock()
		took, err := w.write(first)
		w.mu.Lock()
		switch {
		case w.err != nil: // it was closed
		case err != nil:
			w.err = err
		default:
			w.dequeue(len(first.data), took)
		}
		close(w.moved)
		w.moved = make(chan struct{})
	}
	w.draining = false
}

// write writes a piece, and returns how long the disk itself took.
func (w *Writer) write(x piece) (time.Duration, error) {
	var took time.Duration
	err := w.change("write", func() error {
		began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
		_, err := w.w.WriteAt(x.data, x.off)
		took = time.Since(began)
		w.fs.noteWrite(began, took)
		return err
	})
	if err != nil {
		return 0, err
	}
	return took, nil
}

// dequeue takes the first n bytes out of the queue, whose write took a time. w.mu is held.
func (w *Writer) dequeue(n int, took time.Duration) {
	first := w.queue[0]
	first.data, first.off = first.data[n:], first.off+int64(n)
	if len(first.data) == 0 {
		w.queue = slices.Delete(w.queue, 0, 1)
		w.fs.queued.Add(-1)
		w.fs.buffers.Put(first.buffer)
	}
	switch {
	case len(w.queue) == 0:
		w.heldUp = 0
	case w.full:
		w.heldUp += took
	}
	w.full = false
}

// IsBehind waits for room in the queue, and reports whether that has stayed full for the patience of the
// FS. While other copies are overdue, it is enough that it has been full.
func (w *Writer) IsBehind() (behind bool) {
	if !w.fs.Trails() {
		return false
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), w.fs.patience, ErrBehind)
	defer cancel()
	err := w.await(ctx, func() bool {
		heldUpToo := w.heldUp > 0 && w.fs.overdue.Load() > 0
		behind = heldUpToo || w.heldUp >= w.fs.patience
		w.full = w.full || !w.hasRoom()
		return behind || w.hasRoom()
	})
	return behind || errors.Is(err, ErrBehind) // the next write meets any other error
}

// Flush waits until the queue is written. The error is that of a write, or the cause of ctx's end.
func (w *Writer) Flush(ctx context.Context) error {
	return w.await(ctx, func() bool { return len(w.queue) == 0 })
}

// ReadAt implements io.ReaderAt.
func (w *Writer) ReadAt(p []byte, off int64) (done int, err error) {
	for done < len(p) && err == nil {
		rest, at := p[done:], off+int64(done)
		n, queued := w.readQueued(rest, at)
		if !queued {
			<-w.created
			if w.createErr != nil {
				return done, w.createErr
			}
			n, err = w.file.ReadAt(rest[:n], at)
		}
		done += n
	}
	return done, err
}

// Reopen opens the flushed file for reads that outlast the Writer. The slow reads of both share one
// limit. Its errors are those of [FS.Open].
func (w *Writer) Reopen() (vfs.File, error) { return w.fs.open(w.name, w.slow) }

// readQueued reads the first bytes of p if they are queued. Otherwise it returns how many are not.
func (w *Writer) readQueued(p []byte, off int64) (n int, queued bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	unqueued := int64(len(p))
	for _, x := range w.queue {
		switch {
		case x.off > off:
			unqueued = min(unqueued, x.off-off)
		case x.end() > off:
			return copy(p, x.data[off-x.off:]), true
		}
	}
	return int(unqueued), false
}

// change makes a call that changes the file.
func (w *Writer) change(op string, call func() error) error {
	<-w.created
	err := w.createErr
	if err != nil {
		return err
	}
	if !w.fs.changes.run(w.fs.limit, func() { err = call() }, nil) {
		return stalled(op, w.name)
	}
	return err
}

// Truncate implements vfs.Writer.
func (w *Writer) Truncate(size int64) error {
	if err := w.Flush(context.Background()); err != nil {
		return err
	}
	return w.change("truncate", func() error { return w.w.Truncate(size) })
}

// Allocate implements vfs.Allocator.
func (w *Writer) Allocate(size int64) error {
	return w.change("allocate", func() error {
		allocator, ok := w.w.(vfs.Allocator)
		if !ok {
			return errors.ErrUnsupported
		}
		return allocator.Allocate(size)
	})
}

// Finish implements vfs.Writer.
func (w *Writer) Finish() (vfs.Info, error) {
	if err := w.Flush(context.Background()); err != nil {
		return vfs.Info{}, err
	}
	var info vfs.Info
	err := w.change("finish", func() (err error) {
		info, err = w.w.Finish()
		return err
	})
	if err != nil {
		return vfs.Info{}, err
	}
	return info, nil
}

// Close implements vfs.Writer. It drops the queue. In a stall it is put off, to follow the late calls.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.fs.queued.Add(-int64(len(w.queue)))
	w.queue, w.err = nil, &fs.PathError{Op: "write", Path: w.name, Err: fs.ErrClosed}
	w.mu.Unlock()
	<-w.created
	if w.createErr != nil {
		return nil
	}
	return w.fs.Last(w.w.Close)
}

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

// Limits of the write queues, in buffers. Each file may always queue minQueuedPerFile buffers, even when all files
// together have reached maxQueuedTotal.
const (
	minQueuedPerFile = 2
	maxQueuedPerFile = 32
	maxQueuedTotal   = 128
)

// queuedWrite is a run of bytes that waits to be written at the file offset off.
type queuedWrite struct {
	buffer *[bufferSize]byte
	data   []byte // a slice of buffer; may grow while its start is being written
	off    int64
}

func (p *queuedWrite) end() int64 { return p.off + int64(len(p.data)) }

// Writer is the vfs.Writer that [FS.Create] returns. It puts writes into a bounded queue, which a goroutine writes
// to the disk. A write error is therefore returned by a later call, at the latest by Finish. Reads see the queued
// bytes.
type Writer struct {
	file
	created   chan struct{} // closed when file.inner, w and createErr are set
	w         vfs.Writer
	createErr error

	mu            sync.Mutex
	queue         []*queuedWrite // oldest first; no two writes overlap
	isDraining    bool           // a goroutine is writing the queue to the disk
	progress      chan struct{}  // closed and replaced after each attempted disk write
	err           error          // the error of a disk write, or fs.ErrClosed after Close
	wasQueueFull  bool           // a caller has found the queue full since the last disk write
	queueFullTime time.Duration  // disk time spent on a full queue since the queue was last empty
}

// WriteAt implements io.WriterAt. It waits only for free capacity in the queue, not for the disk write. The bytes
// may still reach the disk after ErrStalled was returned.
func (w *Writer) WriteAt(p []byte, off int64) (done int, err error) {
	for done < len(p) && err == nil {
		err = w.drainUntil(context.Background(), func() bool {
			n := w.enqueue(p[done:min(len(p), done+bufferSize)], off+int64(done))
			done += n
			w.wasQueueFull = w.wasQueueFull || n == 0
			return n > 0
		})
	}
	return done, err
}

// enqueue queues a prefix of p, and returns its length. It returns 0 if the queue is full, or already holds bytes
// for an overlapping file range. w.mu is held.
func (w *Writer) enqueue(p []byte, off int64) int {
	end := off + int64(len(p))
	if slices.ContainsFunc(w.queue, func(x *queuedWrite) bool { return x.off < end && off < x.end() }) {
		return 0
	}
	i := slices.IndexFunc(w.queue, func(x *queuedWrite) bool { return x.end() == off && len(x.data) < cap(x.data) })
	if i < 0 {
		i = len(w.queue)
		if !w.hasCapacity() {
			return 0
		}
		buffer := w.fs.buffers.Get().(*[bufferSize]byte)
		w.queue = append(w.queue, &queuedWrite{buffer, buffer[:0], off})
		w.fs.queuedBuffers.Add(1)
	}
	x := w.queue[i]
	n := min(len(p), cap(x.data)-len(x.data))
	x.data = append(x.data, p[:n]...)
	return n
}

// hasCapacity reports whether the queue may take another buffer. w.mu is held.
func (w *Writer) hasCapacity() bool {
	withinBounds := len(w.queue) < maxQueuedPerFile && w.fs.queuedBuffers.Load() < maxQueuedTotal
	return withinBounds || len(w.queue) < minQueuedPerFile
}

// drainUntil keeps the queue draining to the disk until step returns true. step runs with w.mu held. The error is a
// disk write's error, or context.Cause(ctx).
func (w *Writer) drainUntil(ctx context.Context, step func() bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		if err := w.takeError(); err != nil {
			return err
		}
		done := step()
		if len(w.queue) > 0 && !w.isDraining {
			w.isDraining = true
			go w.drain()
		}
		if done {
			return nil
		}
		moved := w.progress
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

// takeError returns the error that currently prevents writing the queue, or nil. It clears a stored stall error, so
// that the write is retried later. w.mu is held.
func (w *Writer) takeError() error {
	err := w.err
	if errors.Is(err, ErrStalled) {
		w.err = nil
	}
	if err == nil && w.fs.changes.isStalled() {
		return stalledError("write", w.name)
	}
	return err
}

// drain writes the queue to the disk until the queue is empty or a write fails. Bytes remain in the queue until
// they are written.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 && w.err == nil {
		first := *w.queue[0]
		w.mu.Unlock()
		took, err := w.write(first)
		w.mu.Lock()
		switch {
		case w.err != nil: // the Writer was closed during the write
		case err != nil:
			w.err = err
		default:
			w.dequeue(len(first.data), took)
		}
		close(w.progress)
		w.progress = make(chan struct{})
	}
	w.isDraining = false
}

// write writes x to the disk, and returns the duration of the disk call alone.
func (w *Writer) write(x queuedWrite) (time.Duration, error) {
	var took time.Duration
	err := w.runChange("write", func() error {
		began := time.Now() //nolint:forbidigo // measures real elapsed time, not the mirror's clock
		_, err := w.w.WriteAt(x.data, x.off)
		took = time.Since(began)
		w.fs.recordWriteTime(began, took)
		return err
	})
	if err != nil {
		return 0, err
	}
	return took, nil
}

// dequeue removes the first n bytes from the queue after they were written. took is the duration of that disk
// write. w.mu is held.
func (w *Writer) dequeue(n int, took time.Duration) {
	first := w.queue[0]
	first.data, first.off = first.data[n:], first.off+int64(n)
	if len(first.data) == 0 {
		w.queue = slices.Delete(w.queue, 0, 1)
		w.fs.queuedBuffers.Add(-1)
		w.fs.buffers.Put(first.buffer)
	}
	switch {
	case len(w.queue) == 0:
		w.queueFullTime = 0
	case w.wasQueueFull:
		w.queueFullTime += took
	}
	w.wasQueueFull = false
}

// IsTooSlow waits for free capacity in the queue, and reports whether the queue has been full for maxCopyDelay.
// While other copies are overdue, any time spent on a full queue counts as too slow.
func (w *Writer) IsTooSlow() (behind bool) {
	if !w.fs.IsAsync() {
		return false
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), w.fs.maxCopyDelay, ErrTooSlow)
	defer cancel()
	err := w.drainUntil(ctx, func() bool {
		isAlsoDelayed := w.queueFullTime > 0 && w.fs.overdueCopies.Load() > 0
		behind = isAlsoDelayed || w.queueFullTime >= w.fs.maxCopyDelay
		w.wasQueueFull = w.wasQueueFull || !w.hasCapacity()
		return behind || w.hasCapacity()
	})
	return behind || errors.Is(err, ErrTooSlow) // the next write reports any other error
}

// Flush waits until all queued bytes are written. The error is a disk write's error, or context.Cause(ctx).
func (w *Writer) Flush(ctx context.Context) error {
	return w.drainUntil(ctx, func() bool { return len(w.queue) == 0 })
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

// Reopen opens a second handle of the flushed file, for reads that outlive the Writer. Slow reads through both
// handles share one timeout. It returns the errors of [FS.Open].
func (w *Writer) Reopen() (vfs.File, error) { return w.fs.open(w.name, w.slowReadTime) }

// readQueued copies a prefix of p from the queue if the byte at off is queued. Otherwise it returns the length of
// the prefix that is not queued, and so must be read from the disk.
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

// runChange waits until the file is created, and then runs a call that modifies the file, with a timeout.
func (w *Writer) runChange(op string, call func() error) error {
	<-w.created
	err := w.createErr
	if err != nil {
		return err
	}
	if !w.fs.changes.run(w.fs.timeout, func() { err = call() }, nil) {
		return stalledError(op, w.name)
	}
	return err
}

// Truncate implements vfs.Writer.
func (w *Writer) Truncate(size int64) error {
	if err := w.Flush(context.Background()); err != nil {
		return err
	}
	return w.runChange("truncate", func() error { return w.w.Truncate(size) })
}

// Allocate implements vfs.Allocator.
func (w *Writer) Allocate(size int64) error {
	return w.runChange("allocate", func() error {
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
	err := w.runChange("finish", func() (err error) {
		info, err = w.w.Finish()
		return err
	})
	if err != nil {
		return vfs.Info{}, err
	}
	return info, nil
}

// Close implements vfs.Writer. It discards the queued bytes. During a stall, closing the file is deferred until the
// timed-out calls have returned.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.fs.queuedBuffers.Add(-int64(len(w.queue)))
	w.queue, w.err = nil, &fs.PathError{Op: "write", Path: w.name, Err: fs.ErrClosed}
	w.mu.Unlock()
	<-w.created
	if w.createErr != nil {
		return nil
	}
	return w.fs.RunAfterChanges(w.w.Close)
}

package stall

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

const (
	// bufferSize is the most that one call reads or writes, in bytes.
	bufferSize = 256 << 10

	// A disk whose every call returns just in time would hold a request up as long as a stuck one. So
	// what the calls of one file take beyond these adds up, and counts against the limit.
	fairCall = 50 * time.Millisecond
	fairRate = 2 << 20 // bytes a second
)

// file is a vfs.File of an FS.
type file struct {
	fs    *FS
	name  string
	inner vfs.File
	debt  atomic.Int64 // a time.Duration
}

// run is lane.run for a call that moves so many bytes of the file.
func (f *file) run(l *lane, bytes int, call func()) bool {
	began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
	debt := time.Duration(f.debt.Load())
	inTime := l.run(f.fs.limit-debt, call, nil)
	debt += time.Since(began) - fairCall - time.Duration(bytes)*time.Second/fairRate
	if !inTime {
		debt = 0
	}
	f.debt.Store(int64(max(0, debt)))
	return inTime
}

// ReadAt implements io.ReaderAt.
func (f *file) ReadAt(p []byte, off int64) (done int, err error) {
	if !f.fs.reads.isStalled() {
		done = readCached(f.inner, p, off)
	}
	for done < len(p) && err == nil {
		var n int
		n, err = f.read(p[done:min(len(p), done+bufferSize)], off+int64(done))
		done += n
	}
	return done, err
}

func (f *file) read(p []byte, off int64) (int, error) {
	var n int
	var err error
	buffer := f.fs.buffers.Get().(*[bufferSize]byte)
	data := buffer[:len(p)]
	if !f.run(f.fs.reads, len(p), func() { n, err = f.inner.ReadAt(data, off) }) {
		return 0, stalled("read", f.name)
	}
	copy(p, data[:n])
	f.fs.buffers.Put(buffer)
	return n, err
}

// Close implements io.Closer. It is a change, since the last close of a removed file frees its space.
// But it is not put off: files are opened and closed without end while only changes are stalled.
func (f *file) Close() error {
	once := sync.OnceValue(f.inner.Close)
	if f.fs.changes.run(f.fs.limit, func() { _ = once() }, nil) {
		return once()
	}
	go func() { _ = once() }() // it was only read
	return nil
}

// writer is a vfs.Writer of an FS.
type writer struct {
	file
	w vfs.Writer
}

// change makes a call that changes the file.
func (w *writer) change(op string, bytes int, call func() error) error {
	var err error
	if !w.run(w.fs.changes, bytes, func() { err = call() }) {
		return stalled(op, w.name)
	}
	return err
}

// WriteAt implements io.WriterAt. After ErrStalled the bytes may still be written.
func (w *writer) WriteAt(p []byte, off int64) (done int, _ error) {
	for done < len(p) {
		buffer := w.fs.buffers.Get().(*[bufferSize]byte)
		data, at := buffer[:copy(buffer[:], p[done:])], off+int64(done)
		err := w.change("write", len(data), func() error {
			defer w.fs.buffers.Put(buffer)
			_, err := w.w.WriteAt(data, at)
			return err
		})
		if err != nil {
			return done, err
		}
		done += len(data)
	}
	return done, nil
}

// Truncate implements vfs.Writer.
func (w *writer) Truncate(size int64) error {
	return w.change("truncate", 0, func() error { return w.w.Truncate(size) })
}

// Allocate implements vfs.Allocator.
func (w *writer) Allocate(size int64) error {
	allocator, ok := w.w.(vfs.Allocator)
	if !ok {
		return errors.ErrUnsupported
	}
	return w.change("allocate", 0, func() error { return allocator.Allocate(size) })
}

// Finish implements vfs.Writer.
func (w *writer) Finish() (vfs.Info, error) {
	var info vfs.Info
	err := w.change("finish", 0, func() (err error) {
		info, err = w.w.Finish()
		return err
	})
	if err != nil {
		return vfs.Info{}, err
	}
	return info, nil
}

// Close implements vfs.Writer. It is put off, so that it follows the file's late calls.
func (w *writer) Close() error { return w.fs.Last(w.w.Close) }

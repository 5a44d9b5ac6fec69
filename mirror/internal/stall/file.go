package stall

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// bufferSize is the most that one call reads or writes, in bytes.
const bufferSize = 256 << 10

// file is a vfs.File of an FS.
type file struct {
	fs    *FS
	name  string
	inner vfs.File
	// slow is the time.Duration of the slow reads since the last fast one. They share one limit, or a
	// disk that is always just in time would hold a request up as long as a stuck one.
	slow *atomic.Int64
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
	began, fast := time.Now(), f.fs.limit/ticks //nolint:forbidigo // how long it takes, whatever the time is
	limit := max(f.fs.limit-time.Duration(f.slow.Load()), fast)
	inTime := f.fs.reads.run(limit, func() { n, err = f.inner.ReadAt(data, off) }, nil)
	took := time.Since(began)
	if inTime && took > fast {
		f.slow.Add(int64(took))
	} else {
		f.slow.Store(0)
	}
	if !inTime {
		return 0, stalled("read", f.name)
	}
	copy(p, data[:n])
	f.fs.buffers.Put(buffer)
	return n, err
}

// Close implements io.Closer. It is a change, since the last close of a removed file frees its space.
// But it is not put off: files are opened and closed without end while only changes are stalled.
func (f *file) Close() error {
	once := sync.OnceFunc(func() { _ = f.inner.Close() }) // it was only read
	f.fs.Background(func() {
		if !f.fs.changes.run(f.fs.limit, once, nil) {
			go once()
		}
	})
	return nil
}

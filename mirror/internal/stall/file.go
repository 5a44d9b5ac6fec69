package stall

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// bufferSize is the maximum number of bytes that one disk call reads or writes.
const bufferSize = 256 << 10

// file is the vfs.File that [FS.Open] returns. Its reads time out.
type file struct {
	fs    *FS
	name  string
	inner vfs.File
	// slowReadTime is the total time.Duration of the slow reads since the last fast read. Consecutive slow reads
	// share one timeout. Otherwise a disk that always answers just in time could delay a request as long as a stuck
	// disk.
	slowReadTime *atomic.Int64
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

// read makes one disk read of at most bufferSize bytes, with a timeout. It reads into a pooled buffer, so that a
// late read cannot modify p.
func (f *file) read(p []byte, off int64) (int, error) {
	var n int
	var err error
	buffer := f.fs.buffers.Get().(*[bufferSize]byte)
	data := buffer[:len(p)]
	began, fast := time.Now(), f.fs.timeout/ticksPerTimeout //nolint:forbidigo // measures real elapsed time, not the mirror's clock
	limit := max(f.fs.timeout-time.Duration(f.slowReadTime.Load()), fast)
	inTime := f.fs.reads.run(limit, func() { n, err = f.inner.ReadAt(data, off) }, nil)
	took := time.Since(began)
	if inTime && took > fast {
		f.slowReadTime.Add(int64(took))
	} else {
		f.slowReadTime.Store(0)
	}
	if !inTime {
		return 0, stalledError("read", f.name)
	}
	copy(p, data[:n])
	f.fs.buffers.Put(buffer)
	return n, err
}

// Close implements io.Closer. It counts as a change to the disk, since the last close of a removed file frees the
// file's space. But Close is never deferred: reads keep opening and closing files while only changes are stalled,
// so the list of deferred calls would grow without bound.
func (f *file) Close() error {
	once := sync.OnceFunc(func() { _ = f.inner.Close() }) // the file was only read
	f.fs.RunInBackground(func() {
		if !f.fs.changes.run(f.fs.timeout, once, nil) {
			go once()
		}
	})
	return nil
}

package stall

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// closeLimits is how many times its limit AwaitPutOff waits.
const closeLimits = 5

// FS is a vfs.FS whose calls fail with ErrStalled instead of waiting long. MkdirAll and Lock, and a
// List that has begun, wait as long as it takes: only background work calls them. It may be used
// concurrently.
type FS struct {
	vfs.FS
	limit, patience time.Duration
	reads, changes  *lane
	buffers         sync.Pool                 // of *[bufferSize]byte
	queued          atomic.Int64              // buffers in the queues of all writers
	overdue         atomic.Int64              // copies that have trailed for longer than patience
	working         sync.Map                  // has a channel for each work in the background, which is closed at its end
	excess          atomic.Int64              // a time.Duration; see noteWrite
	slowAt          atomic.Pointer[time.Time] // when that last reached the patience
}

// New returns a file system that waits for each call of inner for at most limit. A transfer waits for
// its copy for patience; zero means as long as the disk answers.
func New(inner vfs.FS, limit, patience time.Duration, logger *slog.Logger) *FS {
	f := &FS{FS: inner, limit: limit, patience: patience, reads: newLane("reads", logger), changes: newLane("changes", logger)}
	f.buffers.New = func() any { return new([bufferSize]byte) }
	return f
}

// AwaitPutOff waits a few times the limit for the calls that were put off, and reports whether they
// were made. f may be nil.
func (f *FS) AwaitPutOff() bool {
	if f == nil || f.changes.countPutOff() == 0 {
		return true
	}
	for range closeLimits * ticks {
		if !f.changes.isStalled() {
			return true
		}
		<-time.After(f.limit / ticks)
	}
	return false
}

// Err returns ErrStalled while the disk is stalled, and else nil. f may be nil.
func (f *FS) Err() error {
	if f != nil && (f.reads.isStalled() || f.changes.isStalled()) {
		return ErrStalled
	}
	return nil
}

// Last makes a call that must follow all changes, even late ones. It returns nil if the call is put
// off. f may be nil.
func (f *FS) Last(call func() error) error {
	if f == nil {
		return call()
	}
	return f.changes.runOrPutOff(f.limit, call)
}

func stalled(op, name string) error { return &fs.PathError{Op: op, Path: name, Err: ErrStalled} }

// Open implements vfs.FS. The File is no vfs.OSFile: the kernel would wait without a limit.
func (f *FS) Open(name string) (vfs.File, error) { return f.open(name, new(atomic.Int64)) }

// open opens a file whose slow reads are counted in slow.
func (f *FS) open(name string, slow *atomic.Int64) (vfs.File, error) {
	var opened vfs.File
	var err error
	undo := func() {
		if err == nil {
			_ = opened.Close() // it was not read
		}
	}
	if !f.reads.run(f.limit, func() { opened, err = f.FS.Open(name) }, undo) {
		return nil, stalled("open", name)
	}
	if err != nil {
		return nil, err
	}
	return &file{fs: f, name: name, inner: opened, slow: slow}, nil
}

// Create implements vfs.FS. If that takes long, the Writer queues bytes for a file that is yet to be made.
func (f *FS) Create(name string) (vfs.Writer, error) {
	// A disk that cannot be read is not worth a second wait.
	if f.Err() != nil {
		return nil, stalled("create", name)
	}
	w := &Writer{file: file{fs: f, name: name, slow: new(atomic.Int64)}, moved: make(chan struct{}), created: make(chan struct{})}
	wait := f.Background(func() {
		w.w, w.createErr = f.create(name)
		w.inner = w.w
		close(w.created)
	})
	wait()
	select {
	case <-w.created:
		if w.createErr != nil {
			return nil, w.createErr
		}
	default:
	}
	return w, nil
}

func (f *FS) create(name string) (vfs.Writer, error) {
	var made vfs.Writer
	var err error
	undo := func() {
		if err == nil {
			_ = errors.Join(made.Close(), f.FS.Remove(name)) // the next startup tries again
		}
	}
	if !f.changes.run(f.limit, func() { made, err = f.FS.Create(name) }, undo) {
		return nil, fmt.Errorf("create %s: %w", name, ErrNotCreated)
	}
	return made, err
}

// Rename implements vfs.FS. After ErrStalled it may still happen.
func (f *FS) Rename(from, to string) error {
	var err error
	if !f.changes.run(f.limit, func() { err = f.FS.Rename(from, to) }, nil) {
		return stalled("rename", to)
	}
	return err
}

// Remove implements vfs.FS. It returns nil if the removal is late or put off.
func (f *FS) Remove(name string) error {
	if f.changes.countPutOff() >= maxPutOff {
		return stalled("remove", name)
	}
	return f.Last(func() error { return f.FS.Remove(name) })
}

// List implements vfs.FS.
func (f *FS) List(dir string) iter.Seq2[vfs.DirEntry, error] {
	if f.reads.isStalled() {
		return func(yield func(vfs.DirEntry, error) bool) { yield(vfs.DirEntry{}, stalled("list", dir)) }
	}
	return f.FS.List(dir)
}

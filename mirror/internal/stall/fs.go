package stall

import (
	"errors"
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
	buffers         sync.Pool    // of *[bufferSize]byte
	queued          atomic.Int64 // buffers in the queues of all writers
	overdue         atomic.Int64 // copies that have trailed for longer than patience
}

// New returns a file system that waits for each call of inner for at most limit. A transfer waits for
// its copy for patience; zero means as long as the disk answers.
func New(inner vfs.FS, limit, patience time.Duration, logger *slog.Logger) *FS {
	f := &FS{FS: inner, limit: limit, patience: patience, reads: newLane("reads", logger), changes: newLane("changes", logger)}
	f.buffers.New = func() any { return new([bufferSize]byte) }
	return f
}

// Trail times the work that a copy needs after its transfer. It calls leave once the transfer should
// stop waiting for that: when the patience is over, or at once while another copy is overdue. The caller
// calls end after the work; leave does not run after that. f may be nil.
func (f *FS) Trail(leave func()) (end func()) {
	if f == nil || f.patience == 0 {
		return func() {}
	}
	leave = sync.OnceFunc(leave)
	if f.overdue.Load() > 0 {
		leave()
	}
	left := make(chan struct{})
	timer := time.AfterFunc(f.patience, func() {
		f.overdue.Add(1)
		leave()
		close(left)
	})
	return func() {
		if !timer.Stop() {
			<-left
			f.overdue.Add(-1)
		}
	}
}

// IsCrowded reports whether so many copies are overdue that no other should begin. f may be nil.
func (f *FS) IsCrowded() bool { return f != nil && f.overdue.Load() >= maxCalls }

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
func (f *FS) Open(name string) (vfs.File, error) {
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
	return &file{fs: f, name: name, inner: opened}, nil
}

// Create implements vfs.FS.
func (f *FS) Create(name string) (vfs.Writer, error) {
	var made vfs.Writer
	var err error
	undo := func() {
		if err == nil {
			_ = errors.Join(made.Close(), f.FS.Remove(name)) // the next startup tries again
		}
	}
	// A disk that cannot be read is not worth a second wait.
	if f.reads.isStalled() || !f.changes.run(f.limit, func() { made, err = f.FS.Create(name) }, undo) {
		return nil, stalled("create", name)
	}
	if err != nil {
		return nil, err
	}
	return &Writer{file: file{fs: f, name: name, inner: made}, w: made, moved: make(chan struct{})}, nil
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

package stall

import (
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// FS is a vfs.FS whose calls fail with ErrStalled instead of waiting long. MkdirAll and Lock, and a
// List that has begun, wait as long as it takes: only background work calls them. It may be used
// concurrently.
type FS struct {
	vfs.FS
	limit          time.Duration
	reads, changes *lane
	buffers        sync.Pool // of *[bufferSize]byte
}

// New returns a file system that waits for each call of inner for at most limit.
func New(inner vfs.FS, limit time.Duration, logger *slog.Logger) *FS {
	f := &FS{FS: inner, limit: limit, reads: newLane("reads", logger), changes: newLane("changes", logger)}
	f.buffers.New = func() any { return new([bufferSize]byte) }
	return f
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
	return &writer{file{fs: f, name: name, inner: made}, made}, nil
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
	if f.changes.isBacklogged() {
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

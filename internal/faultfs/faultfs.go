// Package faultfs wraps a mirror's file system, and asks a function before each call whether the call fails. The mirror
// counts its calls that way, and tests inject faults.
package faultfs

import (
	"iter"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// Op names an operation of an FS for a [FS]'s hook.
type Op string

// The operations. Those after Lock happen on an open File or Writer.
const (
	OpMkdirAll Op = "mkdir"
	OpOpen     Op = "open"
	OpCreate   Op = "create"
	OpRename   Op = "rename"
	OpRemove   Op = "remove"
	OpList     Op = "list"
	OpLock     Op = "lock"
	OpRead     Op = "read"
	OpWrite    Op = "write"
	OpTruncate Op = "truncate"
	OpFinish   Op = "finish"
)

// FS is an FS over another that asks a hook before every operation and
// fails with the error that it returns. The hook is called concurrently; it
// may also wait, or only count.
type FS struct {
	fs   vfs.FS
	hook func(op Op, name string) error
}

// New returns an FS over fs. The name that hook is given is the one
// the operation was called with; for Rename it is the new one.
func New(fs vfs.FS, hook func(op Op, name string) error) *FS {
	return &FS{fs, hook}
}

// MkdirAll implements FS.
func (f *FS) MkdirAll(dir string) error {
	if err := f.hook(OpMkdirAll, dir); err != nil {
		return err
	}
	return f.fs.MkdirAll(dir)
}

// Open implements FS.
func (f *FS) Open(name string) (vfs.File, error) {
	if err := f.hook(OpOpen, name); err != nil {
		return nil, err
	}
	file, err := f.fs.Open(name)
	if err != nil {
		return nil, err
	}
	return &faultyFile{file, f, name}, nil
}

// Create implements FS.
func (f *FS) Create(name string) (vfs.Writer, error) {
	if err := f.hook(OpCreate, name); err != nil {
		return nil, err
	}
	w, err := f.fs.Create(name)
	if err != nil {
		return nil, err
	}
	return &faultyWriter{w, f, name}, nil
}

// Rename implements FS.
func (f *FS) Rename(from, to string) error {
	if err := f.hook(OpRename, to); err != nil {
		return err
	}
	return f.fs.Rename(from, to)
}

// Remove implements FS.
func (f *FS) Remove(name string) error {
	if err := f.hook(OpRemove, name); err != nil {
		return err
	}
	return f.fs.Remove(name)
}

// List implements FS.
func (f *FS) List(dir string) iter.Seq2[vfs.DirEntry, error] {
	return func(yield func(vfs.DirEntry, error) bool) {
		if err := f.hook(OpList, dir); err != nil {
			yield(vfs.DirEntry{}, err)
			return
		}
		f.fs.List(dir)(yield)
	}
}

// Lock implements FS.
func (f *FS) Lock(name string) (vfs.Lock, error) {
	if err := f.hook(OpLock, name); err != nil {
		return nil, err
	}
	return f.fs.Lock(name)
}

type faultyFile struct {
	vfs.File
	faulty *FS
	name   string
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.faulty.hook(OpRead, f.name); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

type faultyWriter struct {
	vfs.Writer
	faulty *FS
	name   string
}

func (w *faultyWriter) WriteAt(p []byte, off int64) (int, error) {
	if err := w.faulty.hook(OpWrite, w.name); err != nil {
		return 0, err
	}
	return w.Writer.WriteAt(p, off)
}

func (w *faultyWriter) ReadAt(p []byte, off int64) (int, error) {
	if err := w.faulty.hook(OpRead, w.name); err != nil {
		return 0, err
	}
	return w.Writer.ReadAt(p, off)
}

func (w *faultyWriter) Truncate(size int64) error {
	if err := w.faulty.hook(OpTruncate, w.name); err != nil {
		return err
	}
	return w.Writer.Truncate(size)
}

func (w *faultyWriter) Finish() (vfs.Info, error) {
	if err := w.faulty.hook(OpFinish, w.name); err != nil {
		return vfs.Info{}, err
	}
	return w.Writer.Finish()
}

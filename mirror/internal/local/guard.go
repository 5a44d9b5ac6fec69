package local

import (
	"io/fs"
	"iter"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// takenError matches fs.ErrNotExist: this mirror's files are gone, whatever has their names now.
type takenError struct{}

func (takenError) Error() string { return "another mirror has taken the directory" }
func (takenError) Unwrap() error { return fs.ErrNotExist }

// Guard is a file system that leaves a directory alone once its LOCK is another file than the locked
// one. That happens if the directory is removed, and another mirror makes it again. It may be used
// concurrently.
type Guard struct {
	vfs.FS
	lock  atomic.Pointer[replaceable] // nil if the lock cannot tell
	taken atomic.Bool                 // at the last call
}

type replaceable interface{ Replaced() bool }

// Hold makes lock the one by which the directory is known.
func (g *Guard) Hold(lock vfs.Lock) {
	r, ok := lock.(replaceable)
	if ok {
		g.lock.Store(&r)
		g.taken.Store(false)
	}
}

// Err returns an error if the last call has found the directory taken. It does not ask the disk.
func (g *Guard) Err() error {
	if g.taken.Load() {
		return takenError{}
	}
	return nil
}

func (g *Guard) isTaken() bool {
	lock := g.lock.Load()
	taken := lock != nil && (*lock).Replaced()
	g.taken.Store(taken)
	return taken
}

// Open implements vfs.FS.
func (g *Guard) Open(name string) (vfs.File, error) {
	if g.isTaken() {
		return nil, takenError{}
	}
	return g.FS.Open(name)
}

// Create implements vfs.FS.
func (g *Guard) Create(name string) (vfs.Writer, error) {
	if g.isTaken() {
		return nil, takenError{}
	}
	return g.FS.Create(name)
}

// Rename implements vfs.FS.
func (g *Guard) Rename(from, to string) error {
	if g.isTaken() {
		return takenError{}
	}
	return g.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (g *Guard) Remove(name string) error {
	if g.isTaken() {
		return takenError{}
	}
	return g.FS.Remove(name)
}

// List implements vfs.FS.
func (g *Guard) List(dir string) iter.Seq2[vfs.DirEntry, error] {
	if g.isTaken() {
		return func(yield func(vfs.DirEntry, error) bool) { yield(vfs.DirEntry{}, takenError{}) }
	}
	return g.FS.List(dir)
}

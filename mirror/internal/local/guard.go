package local

import (
	"io/fs"
	"iter"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// dirTakenError reports that another mirror now owns the directory. It matches fs.ErrNotExist, because this
// mirror's files are gone, even if other files now have their names.
type dirTakenError struct{}

func (dirTakenError) Error() string { return "another mirror has taken the directory" }
func (dirTakenError) Unwrap() error { return fs.ErrNotExist }

// GuardedFS is a file system that refuses access to a mirror's directory once the LOCK file there is not the file
// that this mirror has locked. That happens if the directory is removed and another mirror creates it again.
// GuardedFS may be used concurrently.
type GuardedFS struct {
	vfs.FS
	lock     atomic.Pointer[replaceableLock] // nil if the lock cannot detect its replacement
	wasTaken atomic.Bool                     // the result of the last isTaken call
}

// replaceableLock is a vfs.Lock that can detect that another file has taken the name of its lock file.
type replaceableLock interface{ Replaced() bool }

// SetLock sets the lock whose file is checked before each file system call.
func (g *GuardedFS) SetLock(lock vfs.Lock) {
	r, ok := lock.(replaceableLock)
	if ok {
		g.lock.Store(&r)
		g.wasTaken.Store(false)
	}
}

// Err returns an error if the last file system call found that another mirror owns the directory. It does no I/O.
func (g *GuardedFS) Err() error {
	if g.wasTaken.Load() {
		return dirTakenError{}
	}
	return nil
}

// isTaken checks on the disk whether another mirror has replaced the LOCK file, and remembers the result for Err.
func (g *GuardedFS) isTaken() bool {
	lock := g.lock.Load()
	taken := lock != nil && (*lock).Replaced()
	g.wasTaken.Store(taken)
	return taken
}

// Open implements vfs.FS.
func (g *GuardedFS) Open(name string) (vfs.File, error) {
	if g.isTaken() {
		return nil, dirTakenError{}
	}
	return g.FS.Open(name)
}

// Create implements vfs.FS.
func (g *GuardedFS) Create(name string) (vfs.Writer, error) {
	if g.isTaken() {
		return nil, dirTakenError{}
	}
	return g.FS.Create(name)
}

// Rename implements vfs.FS.
func (g *GuardedFS) Rename(from, to string) error {
	if g.isTaken() {
		return dirTakenError{}
	}
	return g.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (g *GuardedFS) Remove(name string) error {
	if g.isTaken() {
		return dirTakenError{}
	}
	return g.FS.Remove(name)
}

// List implements vfs.FS.
func (g *GuardedFS) List(dir string) iter.Seq2[vfs.DirEntry, error] {
	if g.isTaken() {
		return func(yield func(vfs.DirEntry, error) bool) { yield(vfs.DirEntry{}, dirTakenError{}) }
	}
	return g.FS.List(dir)
}

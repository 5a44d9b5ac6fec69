package vfs

import (
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// OS is the operating system's file system. The zero value is ready to use.
// Writes are not synced to disk, as RFC 0034 says: local copies are
// disposable. What root creates gets the owner of the directory that it is in.
type OS struct{}

// listBatch is how many names List reads at a time, so that a directory of
// millions costs little memory.
const listBatch = 4096

// MkdirAll implements FS. What a mirror keeps is as private as the bucket that it comes
// from: directories and files are accessible only to their owner.
func (OS) MkdirAll(dir string) error { return mkdirForOwner(filepath.Clean(dir)) }

// Open implements FS; the File is an [OSFile].
func (OS) Open(name string) (File, error) {
	f, err := system.Open(name)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Create implements FS.
func (OS) Create(name string) (Writer, error) {
	f, err := openForOwner(name, os.O_TRUNC)
	if err != nil {
		return nil, err
	}
	return &osWriter{File: f}, nil
}

// Rename implements FS.
func (OS) Rename(from, to string) error { return system.Displace(from, to) }

// Remove implements FS. It refuses a directory, which os.Remove would take.
func (OS) Remove(name string) error { return system.Remove(name) }

// List implements FS.
func (OS) List(dir string) iter.Seq2[DirEntry, error] {
	return func(yield func(DirEntry, error) bool) {
		d, err := os.Open(dir)
		if err != nil {
			yield(DirEntry{}, err)
			return
		}
		defer d.Close()
		stat, batch := newStatter(d), make([]described, listBatch)
		for {
			names, err := d.ReadDir(listBatch)
			for _, e := range describe(names, stat, batch) {
				if system.IsRemoved(e.Name) {
					_ = os.Remove(filepath.Join(dir, e.Name)) // in case a kill left it
					continue
				}
				if errors.Is(e.err, fs.ErrNotExist) {
					continue // removed since
				}
				if !yield(e.DirEntry, e.err) || e.err != nil {
					return
				}
			}
			switch {
			case errors.Is(err, io.EOF), err == nil && len(names) == 0:
				return
			case err != nil:
				yield(DirEntry{}, err)
				return
			}
		}
	}
}

// described is an entry of a directory, or the error of its stat.
type described struct {
	DirEntry
	err error
}

// describe fills a batch with the entries of names. The stats are most of a mirror's startup,
// so several goroutines share them.
func describe(names []fs.DirEntry, stat func(fs.DirEntry) (Info, error), batch []described) []described {
	const share = listBatch / 8
	var work sync.WaitGroup
	for from := 0; from < len(names); from += share {
		work.Go(func() {
			for i, name := range names[from:min(from+share, len(names))] {
				e := described{Name: name.Name(), Regular: name.Type().IsRegular()}
				if e.Regular {
					e.Info, e.err = stat(name)
				}
				batch[from+i] = e
			}
		})
	}
	work.Wait()
	return batch[:len(names)]
}

// osFile is an OSFile.
type osFile struct{ f *os.File }

func (o osFile) ReadAt(p []byte, off int64) (int, error) { return o.f.ReadAt(p, off) }
func (o osFile) Close() error                            { return o.f.Close() }
func (o osFile) File() *os.File                          { return o.f }

type osWriter struct {
	*os.File
	// writing lets writers wait asleep. Linux lets one at a time into a file, too, but the others
	// spin meanwhile, which doubles the CPU time of writing several ranges at once.
	writing sync.Mutex
	closed  bool
}

func (w *osWriter) WriteAt(p []byte, off int64) (int, error) {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.File.WriteAt(p, off)
}

func (w *osWriter) Finish() (Info, error) {
	info, err := w.Stat()
	if err = errors.Join(err, w.Close()); err != nil {
		return Info{}, err
	}
	return Info{Size: info.Size(), ModTime: info.ModTime()}, nil
}

func (w *osWriter) Close() error {
	if w.closed {
		return nil
	}
	w.closed = true
	return w.File.Close()
}

// Lock implements FS.
func (OS) Lock(name string) (Lock, error) {
	if isLocked(name) {
		return nil, &fs.PathError{Op: "lock", Path: name, Err: ErrLocked}
	}
	f, err := openForOwner(name, 0)
	if err != nil {
		return nil, err
	}
	err = system.TryLock(f)
	if errors.Is(err, system.ErrLocked) {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: name, Err: err}, f.Close())
	}
	return &osLock{f, name, identify(f, name)}, nil
}

// identify describes an open file. It returns nil if the file system does not show it as the file of
// its name.
func identify(f *os.File, name string) fs.FileInfo {
	opened, _ := f.Stat()     // nil is the same as no file
	named, _ := os.Stat(name) // likewise
	if !os.SameFile(opened, named) {
		return nil
	}
	return opened
}

// isLocked reports whether a file is seen to be locked. It only reads, since a frozen disk holds
// whoever opens a file for writing.
func isLocked(name string) bool {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() { // opening a pipe would wait
		return false
	}
	f, err := system.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	err = system.TryLock(f)
	if err == nil {
		_ = system.Unlock(f) // closing is not enough while a child process is being started
	}
	return errors.Is(err, system.ErrLocked)
}

type osLock struct {
	f    *os.File
	name string
	info fs.FileInfo // nil if files cannot be told apart
}

func (l *osLock) Replaced() bool {
	now, err := os.Stat(l.name)
	return err == nil && l.info != nil && !os.SameFile(l.info, now)
}

// maxLockContents bounds what Contents reads of a file that is not ours.
const maxLockContents = 64 << 10

func (l *osLock) Contents() ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(l.f, 0, maxLockContents))
}

func (l *osLock) SetContents(data []byte) error {
	if err := l.f.Truncate(0); err != nil {
		return err
	}
	if _, err := l.f.WriteAt(data, 0); err != nil {
		return err
	}
	return l.f.Sync()
}

func (l *osLock) Close() error { return l.f.Close() }

// OpenFileLimit returns how many files this process may have open.
func OpenFileLimit() int { return system.OpenFileLimit() }

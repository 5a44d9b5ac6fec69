package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// Dir is the directory of local copies: files, names, metadata in memory
// and open files. It installs and removes whole copies. Those who change the
// copy of a path hold the path's turn.
type Dir struct {
	FS     vfs.FS
	Disk   *stall.FS // FS, once Bound was called; else nil
	Dir    string    // absolute
	Layout *Layout
	Index  *Index
	Files  *OpenFiles
	Tally  Tally
	logger *slog.Logger
	// installed and removed are called for every copy that is installed or removed; may
	// be nil.
	Installed func(path objectstore.Path, size int64)
	Removed   func(path objectstore.Path)

	// KeepsSums says that copies get .sums files. It is set before the directory is used.
	KeepsSums bool

	Leftovers Leftovers
	Unfit     UnfitPaths

	Counter atomic.Uint64 // of temporary files
	// swap is held for reading while a copy's files are opened and for writing while those of a
	// copy in the map are replaced, so that its readers never miss. A hidden copy is replaced without it.
	swap sync.RWMutex
}

// New returns the directory dir, of which nothing is known yet. Up to
// maxIdle files are kept open for later reads; verify keeps their checksums.
func New(fs vfs.FS, dir string, clock Waiter, logger *slog.Logger, maxIdle int, verify bool) *Dir {
	return &Dir{
		FS: fs, Dir: dir, Layout: newLayout(), Index: newIndex(), logger: logger,
		Files: &OpenFiles{copies: map[*Entry]*openCopy{}, fs: fs, Clock: clock, maxIdle: maxIdle, verify: verify},
		Unfit: UnfitPaths{clock: clock},
	}
}

// Bound lets no later call wait for the disk for longer than a limit; see [stall.New]. Nobody else may
// use d yet.
func (d *Dir) Bound(limit, patience time.Duration) {
	d.Disk = stall.New(d.FS, limit, patience, d.logger)
	d.FS, d.Files.fs = d.Disk, d.Disk
}

// MayCopy returns nil when a copy of path may be tried, and else an Error that is marked Untried.
func (d *Dir) MayCopy(path objectstore.Path) error {
	if err := d.Disk.Err(); err != nil {
		return &Error{Path: path, Op: "wait for the disk", Source: err, Untried: true}
	}
	return d.Unfit.Check(path)
}

// Tally counts what went wrong with the directory.
type Tally struct {
	Errors  atomic.Int64 // of local I/O
	Dropped atomic.Int64 // entries whose files were missing or truncated
}

// Join returns the full name of a file in the directory.
func (d *Dir) Join(name string) string { return filepath.Join(d.Dir, name) }

// Contains reports whether there is a local copy of path.
func (d *Dir) Contains(path objectstore.Path) bool { return d.Index.Get(path) != nil }

// Open opens the local copy of path described by e, or the one that has replaced it
// meanwhile. It returns nil when there is none left: a copy that somebody else has
// removed is dropped from the map, so that the next fetch downloads it again.
func (d *Dir) Open(ctx context.Context, path objectstore.Path, e *Entry) (*OpenFile, error) {
	for ; e != nil; e = d.Index.Get(path) {
		if f := d.Files.take(e); f != nil {
			return f, nil
		}
		f, err := d.OpenAnew(ctx, path, e)
		switch {
		case err == nil && f != nil:
			return f, nil
		case err == nil:
			// Replaced or evicted in between.
		case errors.Is(err, fs.ErrNotExist):
			// Either it is being evicted, or someone else removed it.
			if d.Forget(path, e) {
				d.Tally.Dropped.Add(1)
				d.logger.Warn("local copy is missing", "path", path)
			}
		default:
			d.Tally.Errors.Add(1)
			return nil, Fail("open the local copy", path, err)
		}
	}
	return nil, nil
}

// OpenAnew opens the file of e, with the block checksums that belong to it
// where reads are verified. It returns nil when e is no longer the copy.
func (d *Dir) OpenAnew(ctx context.Context, path objectstore.Path, e *Entry) (*OpenFile, error) {
	d.swap.RLock()
	defer d.swap.RUnlock()
	if d.Index.Get(path) != e {
		return nil, nil
	}
	name := d.Layout.Name(path, e.hashed)
	f, err := d.Files.open(ctx, e, d.Join(name.object()))
	if err != nil {
		return nil, err
	}
	sumsFile := ""
	if d.KeepsSums && e.Size > BlockSize {
		sumsFile = d.Join(name.sums())
	}
	if f.table != nil {
		f.table.fill(sumsFile, func() ([]uint32, error) { return d.Blocks(context.WithoutCancel(ctx), path, e) })
		if errors.Is(f.table.err, stall.ErrStalled) {
			_ = d.Files.Discard(f) // it was not read
			return nil, f.table.err
		}
	}
	if d.Index.Get(path) != e {
		return nil, d.Files.Discard(f) // the files may be those of the next copy
	}
	return f, nil
}

// Forget drops the entry of path from memory: any when only is nil, else that
// one. It reports whether it did.
func (d *Dir) Forget(path objectstore.Path, only *Entry) bool {
	e := d.Index.remove(path, only)
	if e == nil {
		return false
	}
	d.Layout.release(path, e.hashed)
	d.dropped(path, e)
	return true
}

// Hide is Forget for a caller that puts a Remove in line. The copy keeps its name until that or
// the next copy: if a twin took the name, the files would be taken for the twin's, and stay.
func (d *Dir) Hide(path objectstore.Path, only *Entry) bool {
	e := d.Index.hide(path, only)
	if e == nil {
		return false
	}
	d.dropped(path, e)
	return true
}

// dropped follows the removal of an entry from the map.
func (d *Dir) dropped(path objectstore.Path, e *Entry) {
	d.Files.retire(e)
	if d.Removed != nil {
		d.Removed(path)
	}
}

// ForgetVanished drops the entries whose files somebody else has removed. It does nothing
// when the directory is there and cannot be listed.
func (d *Dir) ForgetVanished() {
	known := d.Index.All() // first: their files are older than the list
	names := make(map[string]bool, len(known))
	for file, err := range d.FS.List(d.Dir) {
		if errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return
		}
		if kind, _, _ := Classify(file.Name); kind == ObjectFile {
			names[file.Name] = true
		}
	}
	for _, x := range known {
		if !names[d.Layout.Name(x.Path, x.Entry.hashed).object()] && d.Forget(x.Path, x.Entry) {
			d.Tally.Dropped.Add(1)
		}
	}
}

// Remove removes the local copy of path, and its files even where the map has
// lost track of them. The caller holds the path's turn. It reports whether
// there was a copy.
func (d *Dir) Remove(path objectstore.Path) (bool, error) {
	visible := d.Contains(path)
	had, err := d.removeFiles(path)
	d.Leftovers.set(path, err != nil)
	if had && err == nil {
		d.Unfit.freed()
	}
	return had && visible, err
}

func (d *Dir) removeFiles(path objectstore.Path) (bool, error) {
	e := d.Index.Get(path)
	plain, hashed := d.Layout.Name(path, false), d.Layout.Name(path, true)
	if e != nil {
		d.Forget(path, e)
		name := plain
		if e.hashed {
			name = hashed
		}
		return true, d.unlink(path, name)
	}
	hidden := d.Index.takeHidden(path)
	if hidden != nil {
		defer d.Layout.release(path, hidden.hashed)
		return true, d.unlink(path, d.Layout.Name(path, hidden.hashed))
	}
	// The plain name may be a twin's: it is this path's only if no other
	// claims it.
	name, form, err := d.Layout.claim(path)
	if err != nil {
		// Such a path never got a local copy.
		return false, nil
	}
	defer d.Layout.release(path, form)
	err = d.unlink(path, hashed)
	if !form {
		if e := d.unlink(path, name); err == nil {
			err = e
		}
	}
	return false, err
}

// unlink removes the files of a local name. The object is removed first: it is what
// takes space, and a .meta without it is dropped at startup.
func (d *Dir) unlink(path objectstore.Path, name FileName) error {
	d.removeSums(name)
	var errs error
	for _, file := range []string{name.object(), name.Meta()} {
		if err := d.FS.Remove(d.Join(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.Tally.Errors.Add(1)
			d.logger.Warn("cannot remove local file", "path", path, "file", file, "error", err)
			if errs == nil {
				errs = err // the other file's error is usually the same
			}
			if file == name.Meta() && d.Leftovers.lastTry.Load() && !errors.Is(err, stall.ErrStalled) {
				d.empty(name)
			}
		}
	}
	return Fail("remove the local copy", path, errs)
}

// empty empties a .meta that could not be removed, so that the next start does not take its object
// for a copy. A directory that refuses all changes of names may still allow that.
func (d *Dir) empty(name FileName) {
	w, err := d.FS.Create(d.Join(name.Meta()))
	if err == nil {
		_ = w.Close() // nothing was written
	}
}

// Blocks returns the block checksums of the local copy of path described by e. The error is
// ErrNoChecksum when its .meta has none or does not belong to e, or stall.ErrStalled.
func (d *Dir) Blocks(ctx context.Context, path objectstore.Path, e *Entry) ([]uint32, error) {
	data, err := d.Files.ReadFile(ctx, d.Join(d.Layout.Name(path, e.hashed).Meta()), MaxMeta)
	if errors.Is(err, stall.ErrStalled) {
		return nil, err
	}
	var of objectstore.Path
	var md Metadata
	if err == nil {
		of, md, err = DecodeMeta(data)
	}
	matches := err == nil && of == path && md.Size == e.Size && md.ETag == e.ETag()
	if e.Size > 0 && (!matches || md.Blocks == nil) {
		return nil, ErrNoChecksum
	}
	return md.Blocks[:BlockCount(e.Size)], nil
}

var errFileTooLong = errors.New("file is too long")

// readFrom returns all bytes of r, which are at most limit.
func readFrom(r io.ReaderAt, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.NewSectionReader(r, 0, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: more than %d bytes", errFileTooLong, limit)
	}
	return data, nil
}

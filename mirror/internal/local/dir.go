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

// Dir is a mirror's directory of local copies. It manages their files, file names, in-memory metadata and open
// handles, and it installs and removes whole copies. A caller that changes the copy of a path must hold the path
// lock (package order).
type Dir struct {
	FS          vfs.FS
	Disk        *stall.FS // the same value as FS after EnableTimeouts; nil without timeouts
	Dir         string    // the directory's absolute path
	Layout      *Layout
	Index       *Index
	Files       *OpenFiles
	ErrorCounts ErrorCounts
	logger      *slog.Logger
	// OnInstalled and OnRemoved are called for every copy that is installed or removed. Either may be nil.
	OnInstalled func(path objectstore.Path, size int64)
	OnRemoved   func(path objectstore.Path)

	// WritesSumsFiles gives each copy of more than one block a .sums file of piece checksums. It must be set before
	// the directory is used.
	WritesSumsFiles bool

	FailedRemovals FailedRemovals
	NoSpace        NoSpacePaths

	suspension  atomic.Pointer[error] // why the directory must not be used yet; nil once it is in use
	TempCounter atomic.Uint64         // numbers the temporary files
	// replaceMu is read-locked while a copy's files are opened. It is write-locked while the files of an indexed
	// copy are replaced, so that readers never find the files missing. A hidden copy is replaced without the lock.
	replaceMu sync.RWMutex
}

// New returns a Dir for the directory dir, with an empty index. Up to maxIdle files stay open for later reads.
// verify makes reads check the block checksums.
func New(fs vfs.FS, dir string, clock Clock, logger *slog.Logger, maxIdle int, verify bool) *Dir {
	return &Dir{
		FS: fs, Dir: dir, Layout: newLayout(), Index: newIndex(), logger: logger,
		Files:   &OpenFiles{copies: map[*Entry]*openCopy{}, fs: fs, Clock: clock, maxIdle: maxIdle, verifiesReads: verify},
		NoSpace: NoSpacePaths{clock: clock},
	}
}

// EnableTimeouts limits how long all later calls wait for the disk. [stall.New] describes the two durations. No
// other goroutine may be using d yet.
func (d *Dir) EnableTimeouts(limit, patience time.Duration) {
	d.Disk = stall.New(d.FS, limit, patience, d.logger)
	d.FS, d.Files.fs = d.Disk, d.Disk
}

// Suspend records why the mirror does not own the directory yet. Until [Recovery.Publish], d has no copies, and
// neither creates nor removes a file. Suspend may be called again, with a newer reason.
func (d *Dir) Suspend(reason error) { d.suspension.Store(&reason) }

// CheckInUse returns an [Error] with Untried set while the directory is suspended. path may be empty.
func (d *Dir) CheckInUse(path objectstore.Path) error {
	reason := d.suspension.Load()
	if reason == nil {
		return nil
	}
	return &Error{Path: path, Op: "wait for the directory", Source: *reason, Untried: true}
}

// CheckCanCopy returns nil if making a local copy of path is worth trying now. If the directory is suspended, or
// the disk is stalled or was recently too full for this path, it returns an [Error] with Untried set.
func (d *Dir) CheckCanCopy(path objectstore.Path) error {
	err := d.CheckInUse(path)
	if err != nil {
		return err
	}
	if err := d.Disk.Err(); err != nil {
		return &Error{Path: path, Op: "wait for the disk", Source: err, Untried: true}
	}
	return d.NoSpace.Check(path)
}

// ErrorCounts counts the failures of a directory, for the mirror's statistics.
type ErrorCounts struct {
	IOErrors       atomic.Int64 // failed local I/O operations
	DroppedEntries atomic.Int64 // entries whose files were missing or truncated
}

// Join returns the full path of the named file in the directory.
func (d *Dir) Join(name string) string { return filepath.Join(d.Dir, name) }

// Contains reports whether there is a local copy of path.
func (d *Dir) Contains(path objectstore.Path) bool { return d.Index.Get(path) != nil }

// UnfreedBytes returns the size of the copies and temporary files that have been given up, but are still on the disk.
// It may be too high for a temporary file.
func (d *Dir) UnfreedBytes() int64 { return d.Index.unfreed.Load() }

// Open opens the local copy of path that e describes, or the copy that has replaced it meanwhile. It returns nil if
// the path has no copy any more. If the file was removed externally, Open drops the entry from the index, so that
// the next fetch downloads the object again.
func (d *Dir) Open(ctx context.Context, path objectstore.Path, e *Entry) (*OpenFile, error) {
	for ; e != nil; e = d.Index.Get(path) {
		if f := d.Files.takeIdle(e); f != nil {
			return f, nil
		}
		f, err := d.OpenUncached(ctx, path, e)
		switch {
		case err == nil && f != nil:
			return f, nil
		case err == nil:
			// The copy was replaced or evicted meanwhile, so look up the current entry.
		case errors.Is(err, fs.ErrNotExist):
			// The file is missing: the copy is being evicted, or was removed externally.
			if d.DropEntry(path, e) {
				d.ErrorCounts.DroppedEntries.Add(1)
				d.logger.Warn("local copy is missing", "path", path)
			}
		default:
			d.ErrorCounts.IOErrors.Add(1)
			return nil, WrapError("open the local copy", path, err)
		}
	}
	return nil, nil
}

// OpenUncached opens the object file of e without reusing an idle handle. If reads are verified, it also loads the
// copy's block checksums. It returns nil if e is not the path's current entry.
func (d *Dir) OpenUncached(ctx context.Context, path objectstore.Path, e *Entry) (*OpenFile, error) {
	d.replaceMu.RLock()
	defer d.replaceMu.RUnlock()
	if d.Index.Get(path) != e {
		return nil, nil
	}
	name := d.Layout.Name(path, e.hasHashedName)
	// The checksums are read first. Readers that hold one descriptor while they wait for a second could use up all.
	readSums := sync.OnceValues(func() ([]uint32, error) { return d.ReadBlockSums(context.WithoutCancel(ctx), path, e) })
	if d.Files.lacksBlockTable(e) {
		if _, err := readSums(); isTemporary(err) {
			return nil, err
		}
	}
	f, err := d.Files.open(ctx, e, d.Join(name.object()))
	if err != nil {
		return nil, err
	}
	sumsFile := ""
	if d.WritesSumsFiles && e.Size > BlockSize {
		sumsFile = d.Join(name.sums())
	}
	if f.table != nil {
		f.table.initOnce(sumsFile, readSums)
		if isTemporary(f.table.err) {
			_ = d.Files.Discard(f) // the file was never read
			return nil, f.table.err
		}
	}
	if d.Index.Get(path) != e {
		return nil, d.Files.Discard(f) // the opened files may belong to a newer copy
	}
	return f, nil
}

// DropEntry removes the entry of path from the index and releases its file name, but deletes no file. If only is
// not nil, the entry is removed only if it equals only. DropEntry reports whether it removed an entry.
func (d *Dir) DropEntry(path objectstore.Path, only *Entry) bool {
	e := d.Index.remove(path, only)
	if e == nil {
		return false
	}
	d.Layout.release(path, e.hasHashedName)
	d.afterEntryRemoved(path, e)
	return true
}

// Hide is like DropEntry, for a caller that will queue a Remove. The path keeps its file name until that Remove, or
// until its next copy is installed. Otherwise a path that differs only in case could claim the name, and Remove
// would mistake the old files for that path's files and leave them.
func (d *Dir) Hide(path objectstore.Path, only *Entry) bool {
	e := d.Index.hide(path, only)
	if e == nil {
		return false
	}
	d.afterEntryRemoved(path, e)
	return true
}

// afterEntryRemoved closes the idle files of an entry that has left the index, and calls OnRemoved.
func (d *Dir) afterEntryRemoved(path objectstore.Path, e *Entry) {
	d.Files.retire(e)
	if d.OnRemoved != nil {
		d.OnRemoved(path)
	}
}

// DropVanishedEntries drops the index entries whose object files were removed externally. It does nothing if the
// directory exists but cannot be listed.
func (d *Dir) DropVanishedEntries() {
	known := d.Index.All() // taken before the listing, so the listing must show these files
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
		if !names[d.Layout.Name(x.Path, x.Entry.hasHashedName).object()] && d.DropEntry(x.Path, x.Entry) {
			d.ErrorCounts.DroppedEntries.Add(1)
		}
	}
}

// Remove removes the local copy of path, and deletes its files even if the index has no entry for them. It reports
// whether there was a copy. The caller holds the path lock.
func (d *Dir) Remove(path objectstore.Path) (bool, error) {
	if d.CheckInUse(path) != nil && !d.Index.HasFiles(path) {
		return false, nil
	}
	visible := d.Contains(path)
	had, err := d.removeFiles(path)
	d.FailedRemovals.set(path, err != nil)
	if had && err == nil {
		d.NoSpace.endBackoff()
	}
	return had && visible, err
}

// removeFiles deletes the files of path, whether its entry is current, hidden or missing. It reports whether there
// was an entry.
func (d *Dir) removeFiles(path objectstore.Path) (bool, error) {
	e := d.Index.Get(path)
	plain, hashed := d.Layout.Name(path, false), d.Layout.Name(path, true)
	if e != nil {
		d.Index.unfreed.Add(e.Size)
		defer d.Index.unfreed.Add(-e.Size)
		d.DropEntry(path, e)
		name := plain
		if e.hasHashedName {
			name = hashed
		}
		return true, d.unlink(path, name)
	}
	hidden := d.Index.takeHidden(path)
	if hidden != nil {
		defer d.Index.unfreed.Add(-hidden.Size)
		defer d.Layout.release(path, hidden.hasHashedName)
		return true, d.unlink(path, d.Layout.Name(path, hidden.hasHashedName))
	}
	// The plain file name may belong to a path that differs only in case. Delete the files with that name only if
	// this path can claim it.
	name, form, err := d.Layout.claim(path)
	if err != nil {
		// A path that cannot claim a name has never had a local copy.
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

// unlink deletes the files of the copy with the given name. The object file is deleted before the .meta file, since
// it takes the space, and startup drops a .meta file without an object file.
func (d *Dir) unlink(path objectstore.Path, name FileName) error {
	d.removeSums(name)
	var errs error
	for _, file := range []string{name.object(), name.Meta()} {
		if err := d.FS.Remove(d.Join(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.ErrorCounts.IOErrors.Add(1)
			d.logger.Warn("cannot remove local file", "path", path, "file", file, "error", err)
			if errs == nil {
				errs = err // keep the first error, since the second is usually the same
			}
			if file == name.Meta() && d.FailedRemovals.isFinalAttempt.Load() && !errors.Is(err, stall.ErrStalled) {
				d.truncateMeta(name)
			}
		}
	}
	return WrapError("remove the local copy", path, errs)
}

// truncateMeta empties a .meta file that could not be removed, so that the next startup does not accept the object
// file as a valid copy. A directory that rejects all removals and renames may still allow truncation.
func (d *Dir) truncateMeta(name FileName) {
	w, err := d.FS.Create(d.Join(name.Meta()))
	if err == nil {
		_ = w.Close() // nothing was written
	}
}

// ReadBlockSums reads the block checksums of the local copy e from its .meta file. The error is stall.ErrStalled,
// or ErrNoChecksum if the file has no checksums or does not match e.
func (d *Dir) ReadBlockSums(ctx context.Context, path objectstore.Path, e *Entry) ([]uint32, error) {
	data, err := d.Files.ReadFile(ctx, d.Join(d.Layout.Name(path, e.hasHashedName).Meta()), MaxMetaSize)
	if isTemporary(err) {
		return nil, err
	}
	var of objectstore.Path
	var md Metadata
	if err == nil {
		of, md, err = DecodeMeta(data)
	}
	matches := err == nil && of == path && md.Size == e.Size && md.ETag == e.ETag()
	if e.Size > 0 && (!matches || md.BlockSums == nil) {
		return nil, ErrNoChecksum
	}
	return md.BlockSums[:BlockCount(e.Size)], nil
}

// isTemporary reports whether an error of the disk says nothing about the state of a file.
func isTemporary(err error) bool { return errors.Is(err, stall.ErrStalled) || IsTooManyFiles(err) }

var errFileTooLong = errors.New("file is too long")

// readAllLimited returns all bytes of r, or errFileTooLong if there are more than limit.
func readAllLimited(r io.ReaderAt, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.NewSectionReader(r, 0, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: more than %d bytes", errFileTooLong, limit)
	}
	return data, nil
}

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// maxTempsRemovedAtOpen is how many leftover temporary files Recover removes synchronously. The rest are removed in
// the background, so that they do not delay the first read.
const maxTempsRemovedAtOpen = 1000

// StartupResult counts what a mirror found in its directory when it was opened.
type StartupResult struct {
	// Recovered counts the valid local copies. FromIndex counts those that were recovered from the startup index,
	// without reading their .meta files.
	Recovered, FromIndex int
	// Invalid counts the copies that were removed because of a missing object or .meta file, malformed metadata, a
	// wrong name or size, or a conflicting MD5 prefix.
	Invalid int
	// Unreadable counts the copies whose .meta files could not be read. Their files are left in place, but are not
	// served.
	Unreadable int
	// Temporary counts the leftover temporary files, which were removed or are being removed in the background.
	Temporary int
}

// filePair describes the object file and the .meta file of one local copy, as the directory listing shows them.
type filePair struct {
	hasObjectFile, hasMetaFile bool
	objectSize, metaSize       int64
	objectTime, metaTime       int64 // nanoseconds since 1970
}

// Recovery rebuilds the in-memory index from the directory at startup, and removes invalid files (RFC 0034,
// Startup, steps 4 to 6).
type Recovery struct {
	d         *Dir // a private Dir until Publish, and then the mirror's
	target    *Dir // the mirror's Dir
	pairs     map[FileName]filePair
	tempFiles []string // names of the leftover files that are still to be removed
	Result    StartupResult
	Markers   []string // the names of the marker files
}

// Recover reads the directory through files, which has no timeouts. It removes a limited number of leftover
// temporary files, and [Recovery.Finish] removes the rest. The copies that it finds stay invisible until
// [Recovery.Publish], so other goroutines may use d meanwhile if d is suspended.
func (d *Dir) Recover(ctx context.Context, files vfs.FS) (*Recovery, error) {
	private := New(files, d.Dir, d.Files.Clock, d.logger, 0, false)
	private.Layout, private.Index.IsImmutable = d.Layout, d.Index.IsImmutable
	defer private.Files.Close()
	r := &Recovery{d: private, target: d}
	err := r.recoverFromIndex(ctx)
	if err == nil {
		r.removeTemps(ctx, maxTempsRemovedAtOpen)
		err = r.recoverFromMetaFiles(ctx)
	}
	d.ErrorCounts.IOErrors.Add(private.ErrorCounts.IOErrors.Load())
	if err != nil {
		for _, x := range private.Index.All() {
			private.DropEntry(x.Path, nil) // releases the file name, for the next attempt
		}
		return nil, err
	}
	return r, nil
}

// Found returns the index of the copies that Recover has found. The caller may change it until Publish.
func (r *Recovery) Found() *Index { return r.d.Index }

// Publish makes the recovered copies visible, and ends a suspension of the directory. It hides the copies for which
// isOutdated is true, and returns their paths. The caller must queue a Remove for each of those paths.
func (r *Recovery) Publish(isOutdated func(objectstore.Path) bool) (hidden []objectstore.Path) {
	found := r.d.Index
	for path := range found.entries {
		if isOutdated(path) {
			found.hide(path, nil)
			hidden = append(hidden, path)
		}
	}
	r.target.TempCounter.Store(r.d.TempCounter.Load())
	r.target.Index.takeEntriesOf(found)
	r.target.suspension.Store(nil)
	r.d = r.target
	return hidden
}

// HasTempFilesLeft reports whether there are temporary files for Finish to remove.
func (r *Recovery) HasTempFilesLeft() bool { return len(r.tempFiles) > 0 }

// Finish removes the remaining temporary files. It stops early if ctx ends.
func (r *Recovery) Finish(ctx context.Context) { r.removeTemps(ctx, -1) }

// addToPairs records a file in r.pairs, the set of copies whose .meta files must be read.
func (r *Recovery) addToPairs(f fileState) {
	p := r.pairs[f.copyName]
	if f.kind == ObjectFile {
		p.hasObjectFile, p.objectSize, p.objectTime = true, f.size, f.modTime
	} else {
		p.hasMetaFile, p.metaSize, p.metaTime = true, f.size, f.modTime
	}
	r.pairs[f.copyName] = p
}

// listDir lists the directory. It collects the temporary files and marker files, and adds to r.pairs each object or
// .meta file for which known returns false.
func (r *Recovery) listDir(ctx context.Context, known func(fileState) bool) error {
	r.pairs, r.tempFiles = map[FileName]filePair{}, nil
	var last uint64
	unfinishedIndex := false
	sums := newOrphanSumsFinder()
	for file, err := range r.d.FS.List(r.d.Dir) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return WrapError("list the directory", "", err)
		}
		kind, name, counter := Classify(file.Name)
		unfinishedIndex = unfinishedIndex || file.Regular && file.Name == indexTempName
		if file.Regular && strings.HasPrefix(file.Name, markerPrefix) {
			r.Markers = append(r.Markers, file.Name)
		}
		if file.Regular {
			sums.observe(kind, name, file.Size)
		}
		if !file.Regular || kind == unrelatedFile || kind == sumsFile {
			continue
		}
		if kind == tempFile {
			r.tempFiles = append(r.tempFiles, file.Name)
			last = max(last, counter)
		} else if f := (fileState{name, kind, file.Size, file.ModTime.UnixNano()}); !known(f) {
			r.addToPairs(f)
		}
	}
	if unfinishedIndex {
		r.d.RemoveTemp("", r.d.Join(indexTempName))
	}
	r.tempFiles = append(r.tempFiles, sums.orphans()...)
	// New temporary files must not collide with old ones that are still there.
	r.d.TempCounter.Store(last)
	r.Result.Temporary = len(r.tempFiles)
	return nil
}

// removeTemps removes up to n temporary files, or all when n is negative.
func (r *Recovery) removeTemps(ctx context.Context, n int) {
	if n < 0 || n > len(r.tempFiles) {
		n = len(r.tempFiles)
	}
	for _, name := range r.tempFiles[:n] {
		if ctx.Err() != nil {
			return
		}
		r.d.RemoveTemp("", r.d.Join(name))
	}
	r.tempFiles = r.tempFiles[n:]
}

// adopt claims the file name of a copy that was found in the directory, and adds the copy to the index.
func (r *Recovery) adopt(path objectstore.Path, e *Entry) error {
	if r.d.Contains(path) {
		return errors.New("the path has another local copy")
	}
	if err := r.d.Layout.claimExisting(path, e.hasHashedName); err != nil {
		return err
	}
	r.d.Index.put(path, e)
	r.Result.Recovered++
	return nil
}

// parsedPair is a filePair together with the decoded contents of its .meta file.
type parsedPair struct {
	name FileName
	pair filePair
	path objectstore.Path
	md   Metadata
	err  error
	// isUnreadable is true if reading the .meta file failed, so that the copy may still be valid.
	isUnreadable bool
}

// recoverFromMetaFiles reads the .meta file of each copy that the startup index did not cover, and adopts the valid
// copies. It removes a copy that has a missing object or .meta file, malformed metadata, a wrong file name or size,
// or a conflicting MD5 prefix.
func (r *Recovery) recoverFromMetaFiles(ctx context.Context) error {
	names := make([]FileName, 0, len(r.pairs))
	for name := range r.pairs {
		names = append(names, name)
	}
	slices.Sort(names) // makes recovery deterministic
	const chunk = 4096
	for len(names) > 0 {
		n := min(chunk, len(names))
		all := r.readMetaFiles(ctx, names[:n])
		if err := ctx.Err(); err != nil {
			// Stop here: files that were not read because ctx ended may still be valid.
			return WrapError("read the .meta files", "", err)
		}
		for _, f := range all {
			if err := r.adoptOrRemove(f); err != nil {
				return err
			}
		}
		names = names[n:]
	}
	r.pairs = nil
	return nil
}

// readMetaFiles reads the .meta files of the named copies in parallel, and returns the results in the order of
// names.
func (r *Recovery) readMetaFiles(ctx context.Context, names []FileName) []parsedPair {
	all := make([]parsedPair, len(names))
	var wg sync.WaitGroup
	workers := min(4*runtime.GOMAXPROCS(0), len(names))
	for worker := range workers {
		wg.Go(func() {
			for i := worker; i < len(names) && ctx.Err() == nil; i += workers {
				all[i] = r.readMeta(ctx, names[i])
			}
		})
	}
	wg.Wait()
	return all
}

func (r *Recovery) readMeta(ctx context.Context, name FileName) parsedPair {
	f := parsedPair{name: name, pair: r.pairs[name]}
	switch {
	case !f.pair.hasObjectFile:
		f.err = errors.New("the object file is missing")
	case !f.pair.hasMetaFile:
		f.err = errors.New("the .meta file is missing")
	default:
		var data []byte
		data, f.err = r.d.Files.ReadFile(ctx, r.d.Join(name.Meta()), MaxMetaSize)
		f.isUnreadable = f.err != nil && !errors.Is(f.err, fs.ErrNotExist) && !errors.Is(f.err, errFileTooLong)
		if f.err == nil {
			f.path, f.md, f.err = DecodeMeta(data)
		}
	}
	if f.err == nil && f.md.Size != f.pair.objectSize {
		f.err = errors.New("the object file has the wrong size")
	}
	f.md.BlockSums = nil // the index does not keep block checksums in memory
	return f
}

// adoptOrRemove adds a valid copy to the index, and deletes the files of an invalid copy. It leaves an unreadable
// copy alone, and returns an error only if permission to read it was denied.
func (r *Recovery) adoptOrRemove(f parsedPair) error {
	err := f.err
	switch {
	case f.isUnreadable && errors.Is(err, fs.ErrPermission):
		return WrapError("read "+r.d.Join(f.name.Meta()), f.path, fmt.Errorf("%w; give all files of the directory to this user, as with chown -R", err))
	case f.isUnreadable:
		// A transient error of the disk or a network file system must not destroy copies. This copy is not served
		// for now. The next download replaces it, or the next startup tries to read it again.
		r.d.Layout.reserve(f.name)
		r.Result.Unreadable++
		r.d.ErrorCounts.IOErrors.Add(1)
		r.d.logger.Warn("cannot read local copy; leaving it in place", "file", f.name.object(), "error", err)
		return nil
	}
	if err == nil {
		e := newEntry(f.md)
		e.objectFileTime, e.metaFileTime, e.metaFileSize = f.pair.objectTime, f.pair.metaTime, uint32(f.pair.metaSize)
		if e.hasHashedName, err = r.d.Layout.isHashedNameOf(f.path, f.name); err == nil {
			err = r.adopt(f.path, e)
		}
	}
	if err == nil {
		return nil
	}
	r.Result.Invalid++
	r.d.logger.Warn("removing invalid local copy", "file", f.name.object(), "path", f.path, "error", err)
	_ = r.d.unlink(f.path, f.name) // unlink logs a failure, and the next startup retries
	return nil
}

// ReportRecovered calls Dir.OnInstalled for each recovered copy, oldest first, so that the policy learns which
// copies exist.
func (r *Recovery) ReportRecovered() {
	if r.d.OnInstalled == nil {
		return
	}
	all := r.d.Index.All()
	slices.SortFunc(all, func(a, b PathEntry) int {
		return cmp.Or(cmp.Compare(a.Entry.objectFileTime, b.Entry.objectFileTime), cmp.Compare(a.Path, b.Path))
	})
	for _, x := range all {
		r.d.OnInstalled(x.Path, x.Entry.Size)
		if !r.d.Contains(x.Path) && r.d.OnRemoved != nil { // the report of a concurrent removal may have come first
			r.d.OnRemoved(x.Path)
		}
	}
}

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

	"github.com/stardustdb/stardust/objectstore"
)

// tempsAtOnce is how many left-over temporary files Open removes itself; the
// rest go in the background, so that they don't delay the first read.
const tempsAtOnce = 1000

// StartupResult is what Open found in the directory.
type StartupResult struct {
	// Recovered local copies, FromIndex of them without reading their .meta.
	Recovered, FromIndex int
	// Invalid entries were removed: a missing partner, malformed metadata, a
	// wrong name or size, or a conflicting prefix.
	Invalid int
	// Unreadable entries could not be read and were left alone; they are not local
	// copies for now.
	Unreadable int
	// Temporary files were removed, or are being removed in the background.
	Temporary int
}

// pair is what the directory holds of a local copy.
type pair struct {
	data, meta         bool
	dataSize, metaSize int64
	dataTime, metaTime int64 // nanoseconds since 1970
}

// Recovery reconciles the directory and the map at startup (RFC 0034, Startup, steps 4
// to 6).
type Recovery struct {
	d       *Dir
	pairs   map[FileName]pair
	temps   []string // of temporary files
	Result  StartupResult
	Markers []string // the files whose names begin with MarkerPrefix
}

// Recover reads the directory. A few temporary files are removed; finish removes
// the rest.
func (d *Dir) Recover(ctx context.Context) (*Recovery, error) {
	r := &Recovery{d: d}
	if err := r.fromIndex(ctx); err != nil {
		return nil, err
	}
	r.removeTemps(ctx, tempsAtOnce)
	if err := r.fromMeta(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// Unfinished reports whether there is something for finish to do.
func (r *Recovery) Unfinished() bool { return len(r.temps) > 0 }

// Finish removes the temporary files that are left, until ctx ends.
func (r *Recovery) Finish(ctx context.Context) { r.removeTemps(ctx, -1) }

// note adds a file to the pairs whose .meta files must be read.
func (r *Recovery) note(f fileState) {
	p := r.pairs[f.of]
	if f.kind == ObjectFile {
		p.data, p.dataSize, p.dataTime = true, f.size, f.time
	} else {
		p.meta, p.metaSize, p.metaTime = true, f.size, f.time
	}
	r.pairs[f.of] = p
}

// list finds the temporary files in the directory, and notes the files of local copies
// that are not known.
func (r *Recovery) list(ctx context.Context, known func(fileState) bool) error {
	r.pairs, r.temps = map[FileName]pair{}, nil
	var last uint64
	unfinishedIndex := false
	sums := newSumsFiles()
	for file, err := range r.d.FS.List(r.d.Dir) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return Fail("list the directory", "", err)
		}
		kind, name, counter := Classify(file.Name)
		unfinishedIndex = unfinishedIndex || file.Regular && file.Name == indexTempName
		if file.Regular && strings.HasPrefix(file.Name, MarkerPrefix) {
			r.Markers = append(r.Markers, file.Name)
		}
		if file.Regular {
			sums.note(kind, name, file.Size)
		}
		if !file.Regular || kind == foreignFile || kind == sumsFile {
			continue
		}
		if kind == tempFile {
			r.temps = append(r.temps, file.Name)
			last = max(last, counter)
		} else if f := (fileState{name, kind, file.Size, file.ModTime.UnixNano()}); !known(f) {
			r.note(f)
		}
	}
	if unfinishedIndex {
		r.d.CleanTemp("", r.d.Join(indexTempName))
	}
	r.temps = append(r.temps, sums.orphans()...)
	// New temporary files must not collide with old ones that are still there.
	r.d.Counter.Store(last)
	r.Result.Temporary = len(r.temps)
	return nil
}

// removeTemps removes up to n temporary files, or all when n is negative.
func (r *Recovery) removeTemps(ctx context.Context, n int) {
	if n < 0 || n > len(r.temps) {
		n = len(r.temps)
	}
	for _, name := range r.temps[:n] {
		if ctx.Err() != nil {
			return
		}
		r.d.CleanTemp("", r.d.Join(name))
	}
	r.temps = r.temps[n:]
}

// adopt makes a copy found in the directory known.
func (r *Recovery) adopt(path objectstore.Path, e *Entry) error {
	if r.d.Contains(path) {
		return errors.New("the path has another local copy")
	}
	if err := r.d.Layout.adopt(path, e.hashed); err != nil {
		return err
	}
	r.d.Index.put(path, e)
	r.Result.Recovered++
	return nil
}

// found is a pair with what its .meta file says.
type found struct {
	name FileName
	pair pair
	path objectstore.Path
	md   Metadata
	err  error
	// unread: the .meta file could not be read, so the pair is not known to be invalid.
	unread bool
}

// fromMeta reads the .meta files of the pairs left, and removes what is not
// valid: a missing partner, malformed metadata, a path that has another local
// name, another size, or a conflicting prefix.
func (r *Recovery) fromMeta(ctx context.Context) error {
	names := make([]FileName, 0, len(r.pairs))
	for name := range r.pairs {
		names = append(names, name)
	}
	slices.Sort(names) // so that a directory is always read in the same way
	const chunk = 4096
	for len(names) > 0 {
		n := min(chunk, len(names))
		all := r.read(ctx, names[:n])
		if err := ctx.Err(); err != nil {
			// Files that were unreadable for this reason may still be valid.
			return Fail("read the .meta files", "", err)
		}
		for _, f := range all {
			if err := r.settle(f); err != nil {
				return err
			}
		}
		names = names[n:]
	}
	r.pairs = nil
	return nil
}

// read reads .meta files in parallel and returns them in order.
func (r *Recovery) read(ctx context.Context, names []FileName) []found {
	all := make([]found, len(names))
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

func (r *Recovery) readMeta(ctx context.Context, name FileName) found {
	f := found{name: name, pair: r.pairs[name]}
	switch {
	case !f.pair.data:
		f.err = errors.New("the object file is missing")
	case !f.pair.meta:
		f.err = errors.New("the .meta file is missing")
	default:
		var data []byte
		data, f.err = r.d.Files.ReadFile(ctx, r.d.Join(name.Meta()), MaxMeta)
		f.unread = f.err != nil && !errors.Is(f.err, fs.ErrNotExist) && !errors.Is(f.err, errFileTooLong)
		if f.err == nil {
			f.path, f.md, f.err = DecodeMeta(data)
		}
	}
	if f.err == nil && f.md.Size != f.pair.dataSize {
		f.err = errors.New("the object file has the wrong size")
	}
	f.md.Blocks = nil // not kept in memory
	return f
}

// settle makes a copy known, or removes its files when they are known not to be
// one.
func (r *Recovery) settle(f found) error {
	err := f.err
	switch {
	case f.unread && errors.Is(err, fs.ErrPermission):
		return Fail("read "+r.d.Join(f.name.Meta()), f.path, fmt.Errorf("%w; give all files of the directory to this user, as with chown -R", err))
	case f.unread:
		// A transient disk or network file system error must not destroy copies. This
		// one is unusable for now; the next download replaces it, the next startup
		// tries again.
		r.Result.Unreadable++
		r.d.Tally.Errors.Add(1)
		r.d.logger.Warn("cannot read local copy; leaving it in place", "file", f.name.object(), "error", err)
		return nil
	}
	if err == nil {
		e := newEntry(f.md)
		e.dataTime, e.metaTime, e.metaSize = f.pair.dataTime, f.pair.metaTime, uint32(f.pair.metaSize)
		if e.hashed, err = r.d.Layout.form(f.path, f.name); err == nil {
			err = r.adopt(f.path, e)
		}
	}
	if err == nil {
		return nil
	}
	r.Result.Invalid++
	r.d.logger.Warn("removing invalid local copy", "file", f.name.object(), "path", f.path, "error", err)
	_ = r.d.unlink(f.path, f.name) // logged there; the next startup tries again
	return nil
}

// Announce tells the policy which copies were found, oldest first.
func (r *Recovery) Announce() {
	if r.d.Installed == nil {
		return
	}
	all := r.d.Index.All()
	slices.SortFunc(all, func(a, b Indexed) int {
		return cmp.Or(cmp.Compare(a.Entry.dataTime, b.Entry.dataTime), cmp.Compare(a.Path, b.Path))
	})
	for _, x := range all {
		r.d.Installed(x.Path, x.Entry.Size)
	}
}

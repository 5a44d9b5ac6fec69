package importer

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// only dispatches the entries at the selected paths, and returns the directories that
// are to be listed. If the file system has nothing at such a path, it was removed.
func (im *importer) only(ctx context.Context, top pending) ([]pending, error) {
	o := onlyPaths{importer: im, directories: map[string]*pending{".": &top}}
	var below []pending
	paths := slices.Clone(im.o.Only)
	for i := range paths {
		paths[i] = path.Clean(paths[i])
		if im.o.SkipCaches && transfer.BaseOf(paths[i]) == cacheTag { // it decides about its whole directory
			paths[i] = transfer.ParentOf(paths[i])
		}
	}
	for _, path := range outermost(paths) {
		if path == "." {
			return []pending{top}, nil
		}
		found, err := o.bring(ctx, path)
		if err != nil {
			return nil, err
		}
		if found != nil {
			below = append(below, *found)
		}
	}
	return below, nil
}

// outermost removes from clean paths those that lie beneath another.
func outermost(paths []string) []string {
	slices.SortFunc(paths, comparePaths)
	kept := paths[:0]
	for _, p := range paths {
		if n := len(kept); n > 0 && (p == kept[n-1] || kept[n-1] == "." || strings.HasPrefix(p, kept[n-1]+"/")) {
			continue
		}
		kept = append(kept, p)
	}
	return kept
}

// comparePaths orders paths so that a directory's contents follow it immediately.
func comparePaths(a, b string) int {
	if a == "." || b == "." {
		return strings.Compare(a, b) // the others are inside it
	}
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}

// onlyPaths finds the directories that lead to paths.
type onlyPaths struct {
	*importer
	directories map[string]*pending // nil for one that is not there, or left out
}

// bring dispatches the entry at a path. If it is a directory, bring returns it to be
// listed.
func (o *onlyPaths) bring(ctx context.Context, path string) (*pending, error) {
	in, err := o.directory(ctx, transfer.ParentOf(path))
	if in == nil || err != nil {
		return nil, err
	}
	if in.hasIndexes && fileindex.IsName(transfer.BaseOf(path)) {
		return nil, nil
	}
	e := listed{name: transfer.BaseOf(path)}
	e.stat, e.err = o.look(path)
	if localfs.IsAbsent(e.err) {
		return nil, o.missed(ctx, in, path)
	}
	if o.o.DeleteExcluded && o.excluded(path, e.stat.Mode.IsDir()) {
		return nil, o.missed(ctx, in, path)
	}
	if e.special() {
		if err := o.missed(ctx, in, path); err != nil {
			return nil, err
		}
	}
	return o.found(ctx, in, &knowledge{im: o.importer, dir: in}, &e)
}

// directory returns the directory at a path, and dispatches its ancestors, too.
func (o *onlyPaths) directory(ctx context.Context, path string) (*pending, error) {
	if d, known := o.directories[path]; known {
		return d, nil
	}
	d, err := o.bring(ctx, path)
	if d != nil && !d.partial && o.o.SkipCaches && o.isCache(path) {
		d = nil
	}
	o.directories[path] = d
	return d, err
}

// missed notes that the file system has nothing at a path. The removal spares what is excluded.
func (im *importer) missed(ctx context.Context, in *pending, path string) error {
	if !im.o.Delete || !in.there {
		return nil
	}
	child, found, err := im.to.Child(ctx, in.entity, transfer.BaseOf(path))
	if found && err == nil {
		im.vanished(in, child)
	}
	return err
}

// look describes the entry at a path, without following a link.
func (im *importer) look(path string) (localfs.Stat, error) {
	info, err := im.lstat(path)
	if err != nil {
		return localfs.Stat{}, err
	}
	return localfs.StatOf(info), nil
}

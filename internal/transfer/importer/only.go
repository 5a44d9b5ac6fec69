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

// visitSelectedPaths dispatches the entries at the selected paths, and returns the directories that
// are to be listed. If the file system has nothing at such a path, it was removed.
func (im *importer) visitSelectedPaths(ctx context.Context, top pendingDirectory) ([]pendingDirectory, error) {
	o := selectedPathWalker{importer: im, directories: map[string]*pendingDirectory{".": &top}}
	var below []pendingDirectory
	paths := slices.Clone(im.o.Only)
	for i := range paths {
		paths[i] = path.Clean(paths[i])
		if im.o.SkipCaches && transfer.BaseOf(paths[i]) == cacheTag { // a CACHEDIR.TAG affects its whole directory
			paths[i] = transfer.ParentOf(paths[i])
		}
	}
	for _, path := range outermostPaths(paths) {
		if path == "." {
			return []pendingDirectory{top}, nil
		}
		found, err := o.visitPath(ctx, path)
		if err != nil {
			return nil, err
		}
		if found != nil {
			below = append(below, *found)
		}
	}
	return below, nil
}

// outermostPaths removes from clean paths those that lie beneath another.
func outermostPaths(paths []string) []string {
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
		return strings.Compare(a, b) // "." sorts first, since it contains all other paths
	}
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}

// selectedPathWalker imports the paths of Options.Only, together with the directories that lead to them.
type selectedPathWalker struct {
	*importer
	directories map[string]*pendingDirectory // by path; nil for a directory that is missing or excluded
}

// visitPath passes the entry at a path on to be imported. It returns the entry if that is a
// directory to be listed.
func (o *selectedPathWalker) visitPath(ctx context.Context, path string) (*pendingDirectory, error) {
	in, err := o.visitAncestors(ctx, transfer.ParentOf(path))
	if in == nil || err != nil {
		return nil, err
	}
	if in.hasIndexes && fileindex.IsName(transfer.BaseOf(path)) {
		return nil, nil
	}
	e := listedEntry{name: transfer.BaseOf(path)}
	e.stat, e.err = o.statPath(path)
	if localfs.IsAbsent(e.err) {
		return nil, o.noteMissing(ctx, in, path)
	}
	if o.o.DeleteExcluded && o.isExcluded(path, e.stat.Mode.IsDir()) {
		return nil, o.noteMissing(ctx, in, path)
	}
	if e.isSpecial() {
		if err := o.noteMissing(ctx, in, path); err != nil {
			return nil, err
		}
	}
	return o.dispatch(ctx, in, &knownDirectory{im: o.importer, dir: in}, &e)
}

// visitAncestors returns the directory at a path, and dispatches its ancestors, too.
func (o *selectedPathWalker) visitAncestors(ctx context.Context, path string) (*pendingDirectory, error) {
	if d, known := o.directories[path]; known {
		return d, nil
	}
	d, err := o.visitPath(ctx, path)
	if d != nil && !d.partial && o.o.SkipCaches && o.isCacheDirectory(path) {
		d = nil
	}
	o.directories[path] = d
	return d, err
}

// noteMissing notes that the file system has nothing at a path. The removal spares what is excluded.
func (im *importer) noteMissing(ctx context.Context, in *pendingDirectory, path string) error {
	if !im.o.Delete || !in.exists {
		return nil
	}
	child, found, err := im.to.Child(ctx, in.entity, transfer.BaseOf(path))
	if found && err == nil {
		im.noteVanished(in, child)
	}
	return err
}

// statPath describes the entry at a path, without following a link.
func (im *importer) statPath(path string) (localfs.Stat, error) {
	info, err := im.lstat(path)
	if err != nil {
		return localfs.Stat{}, err
	}
	return localfs.StatOf(info), nil
}

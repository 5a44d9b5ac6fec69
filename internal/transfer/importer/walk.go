package importer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// pendingDirectory is a directory that the walk has still to list.
type pendingDirectory struct {
	path string
	dir  *Directory
	// entity is the matching directory of the tree, if exists is true. fresh says that the tree had none before this
	// import. Neither flag is set if this is unknown.
	entity int64
	exists bool
	fresh  bool
	// hasIndexes says that the directory is Options.IndexDir.
	hasIndexes bool
	// partial says that only the entries that lead to sources are imported.
	partial bool
	// cache says that the directory has a CACHEDIR.TAG, and SkipCaches is set.
	cache bool
	// device is the device of the source's top directory.
	device uint64
}

// walk finds everything, without recursion. It
// sends a directory to the batcher before its files to the workers.
func (im *importer) walk(ctx context.Context) error {
	for _, source := range im.sources.sorted() {
		if source.Err != nil {
			im.fail(source.TreePath, source.Err)
		}
	}
	top := pendingDirectory{path: ".", dir: &Directory{Entity: im.into}, entity: im.into, exists: true, hasIndexes: im.isIndexDir(".")}
	top.partial = im.sources.isOutside(".")
	for _, name := range im.o.Missing {
		item := &Item{Parent: top.dir, Name: localname.Unescape(name), Made: new(Directory), path: ".", given: true, aside: true}
		if err := send(ctx, im.stored, item); err != nil {
			return err
		}
		top.dir, top.exists, top.fresh = item.Made, false, true
	}
	if !top.partial {
		im.to.IsDestination(top.dir)
	}
	if im.o.OneDevice {
		if info, err := im.lstat("."); err == nil {
			top.device = localfs.StatOf(info).Device
		}
	}
	stack := []pendingDirectory{top}
	if im.o.Only != nil {
		var err error
		if stack, err = im.visitSelectedPaths(ctx, top); err != nil {
			return err
		}
	}
	for len(stack) > 0 {
		dir := stack[len(stack)-1]
		below, err := im.visit(ctx, &dir)
		if err != nil {
			return err
		}
		stack = append(stack[:len(stack)-1], below...)
	}
	return nil
}

// visit passes the entries of a directory on to be imported, and returns the subdirectories that
// are to be listed.
func (im *importer) visit(ctx context.Context, dir *pendingDirectory) ([]pendingDirectory, error) {
	k, err := im.loadKnownDirectory(ctx, dir)
	if err != nil {
		return nil, err
	}
	dir.cache = !dir.partial && im.o.SkipCaches && im.isCacheDirectory(dir.path)
	if dir.cache {
		im.markUnvisited(dir.path)
	}
	below, err := im.visitLayoutNodes(ctx, dir, k)
	if err != nil {
		return nil, err
	}
	if dir.partial {
		im.finishListing(dir, k, false)
		return below, ctx.Err()
	}
	isLayoutNode := im.sources.nodeAt(dir.path) != nil
	whole, err := im.list(ctx, dir.path, func(e *listedEntry) error {
		if isLayoutNode && im.sources.nodeAt(transfer.Join(dir.path, e.name)) != nil {
			im.checkNotShadowed(dir.path, e)
			return nil // visitLayoutNodes has dispatched this entry
		}
		found, err := im.visitEntry(ctx, dir, k, e)
		if found != nil {
			below = append(below, *found)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	im.finishListing(dir, k, whole && !dir.cache)
	return below, nil
}

// checkNotShadowed fails an entry of a source that has the name of another drive's directory.
func (im *importer) checkNotShadowed(directory string, e *listedEntry) {
	path := transfer.Join(directory, e.name)
	top, rest := im.sources.enclosingSource(directory)
	if im.sources.nodeAt(path).ofDrive && top != nil && !top.source.Exclude.Match(transfer.Join(rest, e.name), e.stat.Mode.IsDir()) {
		im.fail(path, fmt.Errorf("%s %w", filepath.Join(top.local, rest, e.name), errOtherDrive))
	}
}

// visitEntry dispatches an entry of a listing, and marks its name as seen. It returns a directory that is to be
// listed.
func (im *importer) visitEntry(ctx context.Context, dir *pendingDirectory, k *knownDirectory, e *listedEntry) (*pendingDirectory, error) {
	if im.o.DeleteExcluded && im.isExcluded(transfer.Join(dir.path, e.name), e.stat.Mode.IsDir()) {
		im.Exclude()
		return nil, nil // not marked as seen, so the tree's node is deleted
	}
	if dir.hasIndexes && fileindex.IsName(e.name) {
		return nil, nil // an index is treated as absent
	}
	if !e.isSpecial() && !localfs.IsAbsent(e.err) { // or the tree would keep what had the name before
		k.markSeen(e.name)
	}
	if dir.cache && e.name != cacheTag {
		im.Exclude()
		k.markUnchanged(e.name)
		return nil, nil
	}
	return im.dispatch(ctx, dir, k, e)
}

// isExcluded reports whether a pattern leaves out a path, without considering the directories above it.
func (im *importer) isExcluded(path string, directory bool) bool {
	return im.o.Exclude.Match(path, directory) || im.sources.excludes(path, directory, false)
}

// dispatch passes a directory entry on to be imported. It returns the entry if that is a directory
// to be listed.
func (im *importer) dispatch(ctx context.Context, in *pendingDirectory, k *knownDirectory, e *listedEntry) (*pendingDirectory, error) {
	item := &Item{path: transfer.Join(in.path, e.name), Name: e.name, Parent: in.dir, Replace: im.o.Delete, stat: e.stat}
	p := im.sources.nodeAt(item.path)
	leadsOn := p != nil && len(p.children) > 0
	if !leadsOn && im.isExcluded(item.path, e.stat.Mode.IsDir()) {
		im.Exclude()
		if k.inTree(e.name) { // the tree's node may be of the other kind, which the pattern may not exclude
			im.markIncomplete(item.path)
		}
		return nil, nil
	}
	if bad := im.to.CheckName(item.Name); bad != nil {
		im.fail(item.path, bad)
		return nil, nil
	}
	if e.err != nil {
		im.reportUnreadable(item.path, e.err)
		return nil, nil
	}
	mode := e.stat.Mode
	switch {
	case mode.IsDir():
		return im.dispatchDirectory(ctx, in, k, item)
	case localfs.IsTemporary(item.Name):
		im.skip(item.path, errors.New("is left over from an interrupted export or get, and is not imported"))
		return nil, nil
	case mode.IsRegular(), mode.Type() == fs.ModeSymlink && im.links:
		if p != nil && p.source != nil && in.partial {
			im.to.IsDestination(in.dir)
		}
		if k.isUnchanged(e) {
			im.Update(func(r *transfer.Report) { r.Bytes += e.stat.Size; r.Files++; r.Unchanged++ })
			return nil, nil
		}
		return nil, send(ctx, im.files, item)
	}
	if mode.Type() == fs.ModeIrregular {
		im.skip(item.path, errors.New("is a junction or a mounted volume, which is not followed; to import it, name it as a source"))
		return nil, nil
	}
	if mode.Type() != fs.ModeSocket || !strings.HasSuffix(item.Name, localfs.SocketSuffix) {
		im.skip(item.path, fmt.Errorf("is a %s, which is not imported", localfs.KindOf(mode)))
	}
	return nil, nil
}

// dispatchDirectory sends a directory to the batcher, unless it is known to be unchanged.
func (im *importer) dispatchDirectory(ctx context.Context, in *pendingDirectory, k *knownDirectory, item *Item) (*pendingDirectory, error) {
	below := &pendingDirectory{path: item.path, hasIndexes: im.isIndexDir(item.path), device: in.device}
	if below.hasIndexes {
		item.stat.MTime = time.Time{} // every import changes the time of the indexes' directory
	}
	p := im.sources.nodeAt(item.path)
	if p != nil && p.source != nil {
		below.device = item.stat.Device
	}
	mountPoint := im.o.OneDevice && item.stat.Device != below.device
	if p != nil {
		leftOut := im.sources.isOutside(item.path) || im.isExcluded(item.path, true)
		below.partial = leftOut || p.isOnlyAncestor() && (p.ofDrive || in.partial || in.cache || mountPoint)
		item.given = p.source != nil || in.partial
		item.Replace = item.Replace && !below.partial
	}
	if err := im.sendDirectory(ctx, k, item, below); err != nil {
		return nil, err
	}
	if p != nil && p.source != nil {
		im.to.IsDestination(below.dir)
	}
	if mountPoint && p == nil {
		im.Exclude()
		im.markUnvisited(item.path)
		return nil, nil // a mount point is imported as an empty directory
	}
	return below, nil
}

// sendDirectory finds a directory in the tree, and sends it to the batcher if it may differ.
func (im *importer) sendDirectory(ctx context.Context, k *knownDirectory, item *Item, below *pendingDirectory) error {
	var same bool
	var err error
	if below.entity, below.exists, below.fresh, same, err = k.lookUpSubdirectory(ctx, item); err != nil {
		return err
	}
	if same || below.exists && below.partial && item.stat.MTime.IsZero() {
		below.dir = &Directory{Entity: below.entity}
		im.countDirectory(item)
		return nil
	}
	if below.exists && below.partial {
		if err := im.postponeModTime(ctx, item, below.entity); err != nil {
			return err
		}
	}
	item.Made = new(Directory)
	im.setDirectoryMetadata(item)
	below.dir = item.Made
	return send(ctx, im.stored, item)
}

// countDirectory adds a directory to the report, which counts what the sources hold.
func (im *importer) countDirectory(item *Item) {
	if !item.given {
		im.Update(func(r *transfer.Report) { r.Directories++ })
	}
}

package importer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// pending is a directory that the walk has still to list.
type pending struct {
	path string
	dir  *Directory
	// entity is that of the tree's directory, when there is one. Fresh says that there
	// was none before this import; neither is set if this is unknown.
	entity int64
	there  bool
	fresh  bool
	// hasIndexes says that it is IndexDir.
	hasIndexes bool
	// partial says that only the sources and levels in it are imported.
	partial bool
	// cache says that it has a CACHEDIR.TAG, with SkipCaches.
	cache bool
	// device is that of its source's top.
	device uint64
}

// walk finds everything, without recursion and without following links. It
// sends a directory to the batcher before its files to the workers.
func (im *importer) walk(ctx context.Context) error {
	for _, source := range im.sources.sorted() {
		if source.Err != nil {
			im.fail(source.TreePath, source.Err)
		}
	}
	top := pending{path: ".", dir: &Directory{Entity: im.into}, entity: im.into, there: true, hasIndexes: im.isIndexDir(".")}
	top.partial = im.sources.outside(".")
	if im.o.OneDevice {
		if info, err := im.lstat("."); err == nil {
			top.device = localfs.StatOf(info).Device
		}
	}
	stack := []pending{top}
	if im.o.Only != nil {
		var err error
		if stack, err = im.only(ctx, top); err != nil {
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

// visit dispatches the entries of a directory, and returns those that are to be listed.
func (im *importer) visit(ctx context.Context, dir *pending) ([]pending, error) {
	k, err := im.knowledge(ctx, dir)
	if err != nil {
		return nil, err
	}
	dir.cache = !dir.partial && im.o.SkipCaches && im.isCache(dir.path)
	below, err := im.visitLayoutNodes(ctx, dir, k)
	if err != nil {
		return nil, err
	}
	if dir.partial {
		im.listed(dir, k, false)
		return below, ctx.Err()
	}
	isLayoutNode := im.sources.at(dir.path) != nil
	whole, err := im.list(ctx, dir.path, func(e *listed) error {
		if isLayoutNode && im.sources.at(transfer.Join(dir.path, e.name)) != nil {
			im.checkNotShadowed(dir.path, e)
			return nil // it was dispatched above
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
	im.listed(dir, k, whole && !dir.cache)
	return below, nil
}

// checkNotShadowed fails an entry of a source that has the name of another drive's directory.
func (im *importer) checkNotShadowed(directory string, e *listed) {
	path := transfer.Join(directory, e.name)
	top, rest := im.sources.within(directory)
	if im.sources.at(path).ofDrive && top != nil && !top.source.Exclude.Match(transfer.Join(rest, e.name), e.stat.Mode.IsDir()) {
		im.fail(path, fmt.Errorf("%s %w", filepath.Join(top.local, rest, e.name), errOtherDrive))
	}
}

// visitEntry is found for an entry of a listing, which it also notes as seen.
func (im *importer) visitEntry(ctx context.Context, dir *pending, k *knowledge, e *listed) (*pending, error) {
	if im.o.DeleteExcluded && im.excluded(transfer.Join(dir.path, e.name), e.stat.Mode.IsDir()) {
		im.Exclude()
		return nil, nil // as if it were not there
	}
	if dir.hasIndexes && fileindex.IsName(e.name) {
		return nil, nil // likewise
	}
	if !e.special() && !localfs.IsAbsent(e.err) { // or the tree would keep what had the name before
		k.see(e.name)
	}
	if dir.cache && e.name != cacheTag {
		im.Exclude()
		k.keep(e.name)
		return nil, nil
	}
	return im.found(ctx, dir, k, e)
}

// excluded reports whether a pattern leaves out a path, without considering the directories above it.
func (im *importer) excluded(path string, directory bool) bool {
	return im.o.Exclude.Match(path, directory) || im.sources.excludes(path, directory, false)
}

// found dispatches a directory entry. If it is a directory, found returns it to be
// listed, too.
func (im *importer) found(ctx context.Context, in *pending, k *knowledge, e *listed) (*pending, error) {
	item := &Item{path: transfer.Join(in.path, e.name), Name: e.name, Parent: in.dir, Replace: im.o.Delete, stat: e.stat}
	p := im.sources.at(item.path)
	leadsOn := p != nil && len(p.children) > 0
	if !leadsOn && im.excluded(item.path, e.stat.Mode.IsDir()) {
		im.Exclude()
		if k.inTree(e.name) { // of the other kind, it may not be excluded
			im.leftOut(item.path)
		}
		return nil, nil
	}
	if bad := im.to.CheckName(item.Name); bad != nil {
		im.fail(item.path, bad)
		return nil, nil
	}
	if e.err != nil {
		im.unreadable(item.path, e.err)
		return nil, nil
	}
	mode := e.stat.Mode
	switch {
	case mode.IsDir():
		return im.foundDirectory(ctx, in, k, item)
	case localfs.IsTemporary(item.Name):
		im.skip(item.path, errors.New("is left over from an interrupted export or get, and is not imported"))
		return nil, nil
	case mode.IsRegular(), mode.Type() == fs.ModeSymlink && im.links:
		if k.unchanged(e) {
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

// foundDirectory sends a directory to the batcher, unless it is known to be unchanged.
func (im *importer) foundDirectory(ctx context.Context, in *pending, k *knowledge, item *Item) (*pending, error) {
	below := &pending{path: item.path, hasIndexes: im.isIndexDir(item.path), device: in.device}
	if below.hasIndexes {
		item.stat.MTime = time.Time{} // every import changes it
	}
	p := im.sources.at(item.path)
	if p != nil && p.source != nil {
		below.device = item.stat.Device
	}
	mountPoint := im.o.OneDevice && item.stat.Device != below.device
	if p != nil {
		leftOut := im.sources.outside(item.path) || im.excluded(item.path, true)
		below.partial = leftOut || p.isLevel() && (p.ofDrive || in.partial || in.cache || mountPoint)
		item.given = p.source != nil || in.partial
		item.Replace = item.Replace && !below.partial
	}
	if err := im.sendDirectory(ctx, k, item, below); err != nil {
		return nil, err
	}
	if mountPoint && p == nil {
		im.Exclude()
		return nil, nil // it is left empty
	}
	return below, nil
}

// sendDirectory finds a directory in the tree, and sends it to the batcher if it may differ.
func (im *importer) sendDirectory(ctx context.Context, k *knowledge, item *Item, below *pending) error {
	var same bool
	var err error
	if below.entity, below.there, below.fresh, same, err = k.directory(ctx, item); err != nil {
		return err
	}
	if same || below.there && below.partial && item.stat.MTime.IsZero() {
		below.dir = &Directory{Entity: below.entity}
		im.countDirectory(item)
		return nil
	}
	if below.there && below.partial {
		if err := im.postponeTime(ctx, item, below.entity); err != nil {
			return err
		}
	}
	// A new destination has a revision of its own, as it has when it is made before the import.
	item.endsBatch = item.given && below.fresh && !below.partial && len(im.sources.given) == 1
	item.Made = new(Directory)
	im.describeDirectory(item)
	below.dir = item.Made
	return send(ctx, im.stored, item)
}

// countDirectory adds a directory to the report, which counts what the sources hold.
func (im *importer) countDirectory(item *Item) {
	if !item.given {
		im.Update(func(r *transfer.Report) { r.Directories++ })
	}
}

package importer

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// A symbolic link is stored as a link, as by tar. But some folders have only links to their content, such as a model in
// the cache of Hugging Face. This file follows links on request, and otherwise notices those that lead out of the source.

var (
	errDanglingLink = errors.New("is a symbolic link whose target is missing")
	errLinkLoop     = errors.New("is a symbolic link to a directory that it lies in")
	errOnlyLinks    = &status.Error{
		Status: status.InvalidArgument, Op: "import",
		Message: "the source has nothing but symbolic links that lead out of it, so no content would be stored; " +
			"add --follow-links (followLinks in a program) to store their targets, or --allow-empty (allowEmpty) to store the links themselves",
	}
)

// sourceOf returns the local directory of the source that has a path, and the path from there. dir is empty if the source is
// no local directory.
func (im *importer) sourceOf(path string) (dir, rest string) {
	if im.sources == nil {
		return DirOf(im.from), path
	}
	top, rest := im.sources.enclosingSource(path)
	if top == nil || top.source.Err != nil || im.sources.nodeAt(path) != nil {
		return "", path
	}
	return top.local, rest
}

// followedPath returns the local path through which links are followed, or nothing if they are not, or if there is none.
func (im *importer) followedPath(path string) string {
	if !im.o.FollowLinks {
		return ""
	}
	dir, rest := im.sourceOf(path)
	if _, isLocal := im.localName(path); dir == "" || !isLocal {
		return ""
	}
	return filepath.Join(dir, filepath.FromSlash(rest))
}

// statFollowing describes what a path leads to. A link without a target is no missing file, which Delete would remove.
func (im *importer) statFollowing(path string) (fs.FileInfo, error) {
	local := im.followedPath(path)
	if local == "" && im.sources != nil {
		return im.sources.Lstat(path) // a source itself, which is always followed
	}
	if local == "" {
		return fs.Stat(im.from, path)
	}
	info, err := os.Stat(local)
	if localfs.IsAbsent(err) {
		if _, errLink := os.Lstat(local); errLink == nil {
			return nil, errDanglingLink
		}
	}
	return info, err
}

// follow makes a listed link in a directory stand for its target.
func (im *importer) follow(directory string, e *listedEntry) {
	if !im.o.FollowLinks || e.err != nil || e.stat.Mode.Type() != fs.ModeSymlink {
		return
	}
	target, err := im.statFollowing(transfer.Join(directory, e.name))
	if err == nil && target.IsDir() && im.liesIn(directory, target) {
		err = errLinkLoop
	}
	if e.err = err; err == nil {
		e.stat = localfs.StatOf(target)
	}
}

// liesIn reports whether a directory of the import, or one above it, is target.
func (im *importer) liesIn(directory string, target fs.FileInfo) bool {
	for ; ; directory = transfer.ParentOf(directory) {
		if info, err := im.lstat(directory); err == nil && os.SameFile(info, target) {
			return true
		}
		if directory == "." {
			return false
		}
	}
}

// leadsOut reports whether a link's target is spelled as a path outside of the directory dir, which may be empty. rest is the
// link's path in dir.
func leadsOut(dir, rest, target string) bool {
	if !filepath.IsAbs(target) {
		return !filepath.IsLocal(filepath.Join(filepath.Dir(filepath.FromSlash(rest)), target))
	}
	top, errTop := filepath.Abs(dir)
	beneath, err := filepath.Rel(top, target)
	return dir == "" || errTop != nil || err != nil || !filepath.IsLocal(beneath)
}

// countIfLeadsOut reports a stored link that leads out of its source.
func (im *importer) countIfLeadsOut(path, target string) {
	if dir, rest := im.sourceOf(path); leadsOut(dir, rest, target) {
		im.Update(func(r *transfer.Report) { r.OutsideLinks++ })
	}
}

// checkHasContent refuses an import of local directories that have only links which lead out of them, if it is the first, or if
// such a link would replace a file.
func (im *importer) checkHasContent(ctx context.Context) error {
	if im.o.FollowLinks || im.o.AllowsOnlyLinks || im.o.Only != nil {
		return nil
	}
	sources := []*sourcePath{{Local: DirOf(im.from), TreePath: "."}}
	if im.sources != nil {
		sources = im.sources.given
	}
	for _, source := range sources {
		if source.Local == "" || source.isFile {
			return nil
		}
		links := onlyOutsideLinks(ctx, source.Local)
		if len(links) == 0 {
			return nil
		}
		if lacks, err := im.wouldLackContent(ctx, source.TreePath, links); err != nil || !lacks {
			return err
		}
	}
	if len(sources) == 0 {
		return nil
	}
	return errOnlyLinks
}

// onlyOutsideLinks returns the relative paths of the links that lead out of a local directory, if that has nothing else but
// directories.
func onlyOutsideLinks(ctx context.Context, dir string) (links []string) {
	const entriesAtOnce = 16 // the first entry usually decides, however large its directory is
	pending := []string{"."}
	visit := func(rest string) (mayGoOn bool) {
		f, err := os.Open(filepath.Join(dir, rest))
		if err != nil {
			return false
		}
		defer func() { _ = f.Close() }() // only read from
		for ctx.Err() == nil {
			entries, _ := f.ReadDir(entriesAtOnce) // the import reports errors
			if len(entries) == 0 {
				return true
			}
			for _, entry := range entries {
				path := filepath.Join(rest, entry.Name())
				if entry.IsDir() {
					pending = append(pending, path)
					continue
				}
				if target, err := os.Readlink(filepath.Join(dir, path)); err != nil || !leadsOut(dir, path, target) {
					return false
				}
				links = append(links, filepath.ToSlash(path))
			}
		}
		return false
	}
	for i := 0; i < len(pending); i++ {
		if !visit(pending[i]) {
			return nil
		}
	}
	return links
}

// wouldLackContent reports whether the tree has nothing beneath a path from the import's directory, or has a file in the place
// of one of the links.
func (im *importer) wouldLackContent(ctx context.Context, path string, links []string) (bool, error) {
	if len(im.o.Missing) > 0 {
		return true, nil
	}
	top, exists, err := im.nodeAt(ctx, im.into, path)
	if err != nil || !exists || top.File {
		return !exists, err
	}
	for _, link := range links {
		node, _, errNode := im.nodeAt(ctx, top.Entity, link)
		text, errText := im.to.Attributes(ctx, node.Entity)
		stored, _ := attributes.Decode(text) // attributes of an unknown form are no link's
		if err := cmp.Or(errNode, errText); err != nil || node.File && stored.Type != attributes.Symlink {
			return true, err
		}
	}
	for _, err := range im.to.Children(ctx, top.Entity) {
		return false, err
	}
	return true, nil
}

// nodeAt returns the tree's node at a path from a directory, and whether there is one.
func (im *importer) nodeAt(ctx context.Context, directory int64, path string) (node Child, exists bool, err error) {
	node, exists = Child{Entity: directory}, true
	for name := range strings.SplitSeq(path, "/") {
		if name != "." && exists && err == nil {
			node, exists, err = im.to.Child(ctx, node.Entity, name)
		}
	}
	return node, exists, err
}

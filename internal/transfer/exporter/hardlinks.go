package exporter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// hardLinkKey identifies the hard links of one file, by the digests of its attributes and its
// content. A database's claim that files are linked may be false or out of date, so files that
// differ in either are never linked.
type hardLinkKey struct{ attributes, content digest.Digest }

// hardLinkKeyOf returns the group of a file or symbolic link, and whether it claims to have other names.
func hardLinkKeyOf(node *Node) (hardLinkKey, bool) {
	if node.Attributes.Link == "" {
		return hardLinkKey{}, false
	}
	own := node.Attributes
	own.ParentMode = 0
	text, err := own.Encode()
	return hardLinkKey{digest.Of(text), node.Digest}, err == nil
}

// hardLinkGroup are the names of one file: the first is written like any file, and the
// others are linked once it exists.
type hardLinkGroup struct {
	first   Node
	outcome transfer.Outcome // the outcome of the first name; known once the workers are done
	others  []deferredHardLink
}

// deferredHardLink is a further name of a file, which is linked after the first name is written.
type deferredHardLink struct {
	node     Node
	siblings *siblingNames
	absent   bool // a dry run did not make its directory
}

// deferHardLink returns the group of a file that has hard links, and reports whether this name is
// to be linked later instead of written now.
func (ex *exporter) deferHardLink(node *Node, in *openDir) (group *hardLinkGroup, later bool) {
	key, linked := hardLinkKeyOf(node)
	if !linked {
		return nil, false
	}
	group = ex.links[key]
	if group == nil {
		group = &hardLinkGroup{first: *node}
		ex.links[key] = group
		return group, false
	}
	if len(group.others) == 0 {
		ex.linkOrder = append(ex.linkOrder, group)
	}
	group.others = append(group.others, deferredHardLink{*node, ex.siblingsOf(node), in == nil})
	return group, true
}

// makeDeferredHardLinks creates the hard links that were deferred until their files were written.
func (ex *exporter) makeDeferredHardLinks(ctx context.Context, to string) error {
	root, err := os.OpenRoot(to)
	var path *directoryChain // nil in a dry run that did not make the top
	switch {
	case err == nil:
		path = newDirectoryChain(newOpenDir(root))
		defer path.close()
	case !ex.Options.DryRun || !errors.Is(err, fs.ErrNotExist):
		return err
	}
	for _, group := range ex.linkOrder {
		for i := range group.others {
			if err := ctx.Err(); err != nil {
				return err
			}
			other := &group.others[i]
			f := exportFile{node: other.node, group: group}
			if !other.absent && path != nil {
				f.dir, err = path.parent(f.node.Path)
				if err == nil {
					err = other.siblings.checkCollision(f.dir, f.node.Name) // names that differ only in spelling may have been written meanwhile
				}
				if err != nil {
					ex.reportFailed(&f.node, err)
					continue
				}
			}
			if err := ex.makeHardLink(ctx, root, &f); err != nil {
				return err
			}
		}
	}
	return nil
}

// makeHardLink creates one hard link to an exported file. If linking is impossible, it writes a
// separate file.
func (ex *exporter) makeHardLink(ctx context.Context, top *os.Root, f *exportFile) error {
	node, group := &f.node, f.group
	var refused error
	if group.outcome != transfer.Failed {
		outcome, err := ex.linkFile(ctx, top, f)
		if err == nil {
			ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
		}
		if _, blocked := errors.AsType[*blockedError](err); err == nil || blocked {
			_, err = ex.reportOutcome(ctx, node, outcome, err)
			return err
		}
		refused = err
	}
	outcome, err := ex.writeFile(ctx, f)
	if end, err := ex.reportOutcome(ctx, node, outcome, err); end {
		return err
	}
	switch {
	case outcome == transfer.Failed:
	case group.outcome == transfer.Failed:
		group.first, group.outcome = *node, outcome
	case node.Attributes.Type == attributes.Symlink: // not every system can hard-link a symbolic link
	case outcome != transfer.Unchanged:
		ex.Failed(node.Path, fmt.Errorf("exists as a separate file, not as a link to %s: %w", group.first.Path, refused))
	}
	return nil
}

// blockedError says that a local entry is in the way of a hard link. Writing a separate file there
// would fail, too.
type blockedError struct{ error }

func (e *blockedError) Unwrap() error { return e.error }

// linkFile creates a hard link, unless the name already refers to the file.
func (ex *exporter) linkFile(ctx context.Context, top *os.Root, f *exportFile) (transfer.Outcome, error) {
	node := &f.node
	first, perm, err := ex.hardLinkTarget(top, f.group)
	if err != nil {
		return transfer.Failed, err
	}
	info, err := f.dir.lookUp(node.Name)
	outcome := transfer.Updated
	switch {
	case err != nil:
	case info == nil:
		outcome = transfer.Created
	case first != nil && os.SameFile(first, info):
		return transfer.Unchanged, nil
	case node.Attributes.Type == attributes.Symlink && info.Mode().Type() == fs.ModeSymlink:
		err = ex.checkReplaceable(info)
	case !system.IsRegular(info):
		if err = ex.removeObstacle(ctx, f.dir, node, info); err != nil {
			err = &blockedError{err}
		}
	case perm&^info.Mode()&^ownerAll != 0 && !ex.replaceMetadata:
		err = errors.New("that would give more people access to it")
	default:
		err = ex.checkReplaceable(info)
	}
	if err != nil {
		return transfer.Failed, err
	}
	if ex.Options.DryRun {
		return outcome, nil
	}
	return outcome, linkAtomically(top, f.group.first.Path, node.Path, f.dir.root, node.Name)
}

// hardLinkTarget returns the file that a group's hard links point to, and its permissions. If a dry run
// did not write the file, it returns only the permissions that the file would have.
func (ex *exporter) hardLinkTarget(top *os.Root, group *hardLinkGroup) (fs.FileInfo, fs.FileMode, error) {
	kept := &group.first.Attributes
	stored := fs.FileMode(0o644) // under the usual umask
	if kept.HasMode {
		stored = kept.FileMode().Perm()
	}
	if ex.Options.DryRun && group.outcome == transfer.Created {
		return nil, stored, nil
	}
	info, err := top.Lstat(group.first.Path)
	if err != nil {
		return nil, 0, err
	}
	if kept.Type == attributes.Symlink && info.Mode().Type() == fs.ModeSymlink {
		return info, info.Mode().Perm(), nil
	}
	perm, regular := info.Mode().Perm(), system.IsRegular(info)
	unwritten := ex.Options.DryRun && group.outcome == transfer.Updated
	switch {
	case unwritten && !regular:
		return nil, stored, nil
	case unwritten:
		return nil, localfs.ReplacingMode(perm, kept), nil
	case !regular:
		return nil, 0, fmt.Errorf("that is a %s", localfs.KindOf(info.Mode()))
	}
	return info, perm, nil
}

// linkAtomically makes a link under a temporary name and then renames it.
func linkAtomically(top *os.Root, first, path string, dir *os.Root, name string) error {
	parent := transfer.ParentOf(path)
	for {
		temporary := localfs.TemporaryName()
		err := top.Link(first, transfer.Join(parent, temporary))
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil {
			if err = dir.Rename(temporary, name); err != nil {
				err = errors.Join(err, dir.Remove(temporary))
			}
		}
		return err
	}
}

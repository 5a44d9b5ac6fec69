package exporter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// prune removes the entries of the export's directories that are not in the tree.
func (ex *exporter) prune(ctx context.Context, to string) error {
	if ex.incomplete.Load() {
		ex.Skip(".", errors.New("files that are not in the database were kept: one may be the last copy of what failed"))
		return nil
	}
	root, err := os.OpenRoot(to)
	if ex.Options.DryRun && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	p := pruner{exporter: ex, chain: newDirectoryChain(newOpenDir(root)), base: "."}
	defer p.chain.close()
	for i := range ex.directories {
		if err := p.pruneDirectory(ctx, &ex.directories[i]); err != nil {
			return err
		}
	}
	return nil
}

// pruner removes local files, without following links, and without recursion.
type pruner struct {
	*exporter
	chain *directoryChain
	// base is the path of the chain's top relative to the export's top; "." if they are
	// the same.
	base string
	// isTrial says that the pruner only finds out whether everything can be removed.
	isTrial bool
}

// pruneDirectory removes the entries of one directory that are not in the tree.
func (p *pruner) pruneDirectory(ctx context.Context, node *Node) error {
	known := make(map[string]bool)
	for name, err := range p.from.Names(ctx, node.Entity) {
		if err != nil {
			return err
		}
		known[name] = true
	}
	names, err := p.listNames(node.Path)
	if errors.Is(err, errOtherFileSystem) {
		if slices.ContainsFunc(names, func(name string) bool { return !known[name] }) {
			p.Skip(node.Path, err)
		}
		return nil
	}
	if err != nil {
		p.Failed(node.Path, err)
		return nil
	}
	in, err := p.chain.parent(joinBelow(node.Path, ""))
	if err != nil {
		p.Failed(node.Path, err)
		return nil
	}
	in.retain() // keep the directory open while the chain moves on
	defer in.release()
	spellings, err := otherSpellings(in, names, known)
	if err != nil {
		p.Skip(node.Path, err)
		return nil
	}
	for _, name := range names {
		if stored, found := spellings[name]; found {
			p.renameToStoredSpelling(in, node.Path, name, stored)
			name = stored
		}
		path := joinBelow(node.Path, name)
		if known[name] && !p.deleteExcluded || localfs.IsTemporary(name) {
			continue
		}
		if _, swapped := p.swapped.Load(path); swapped {
			continue
		}
		if known[name] { // the tree has the name, but the rules may exclude it
			info, err := in.root.Lstat(name)
			if err != nil || !p.rules.Match(path, info.IsDir()) {
				continue
			}
		}
		if _, err := p.removeTree(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// joinBelow returns the path of a name in a directory of the export; empty is its top.
func joinBelow(directory, name string) string {
	if directory == "" {
		return name
	}
	return directory + "/" + name
}

// listNames returns the names in a directory; empty is the chain's top. For a directory on another file system, which
// must not be pruned, it also returns errOtherFileSystem.
func (p *pruner) listNames(path string) ([]string, error) {
	dir, err := p.chain.parent(joinBelow(path, ""))
	if err != nil {
		return nil, err
	}
	f, err := dir.root.Open(".")
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	names, err := f.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	on, err := fileSystemOf(f)
	if err == nil && on != p.fileSystem {
		err = errOtherFileSystem
	}
	return names, err
}

// pruneStep is a local file or directory to be removed.
type pruneStep struct {
	path      string
	directory bool
	entered   bool
	newer     bool // the file was modified after the last import
	stays     bool // something in the directory is kept
	parent    int  // the parent's index on the stack, or -1
	// locked are the permissions of a read-only directory that was opened up, or zero.
	locked fs.FileMode
}

// removeTree removes a file, or a directory with everything in it, and reports whether all
// of it is gone. Anything left is reported, unless the rules exclude it, and its parent
// directories are kept. The error ends the export.
func (p *pruner) removeTree(ctx context.Context, path string) (gone bool, err error) {
	stack := []pruneStep{{path: path, parent: -1}}
	for len(stack) > 0 {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		at := len(stack) - 1
		if s := &stack[at]; !s.entered {
			s.entered = true
			names, err := p.enter(s)
			if err != nil {
				p.Problem(transfer.Problem{Path: transfer.Join(p.base, s.path), Err: err, Skipped: errors.Is(err, errOtherFileSystem)})
				s.stays = true
				continue
			}
			prefix := s.path + "/"
			for _, name := range names {
				stack = append(stack, pruneStep{path: prefix + name, parent: at})
			}
			continue
		}
		s := stack[at]
		stack = stack[:at]
		if !s.stays && !p.isTrial {
			if err := p.remove(&s); err != nil {
				p.Failed(transfer.Join(p.base, s.path), err)
				s.stays = true
			}
		}
		if (s.stays || p.isTrial) && s.locked != 0 {
			p.restorePermissions(&s)
		}
		if s.stays && s.parent >= 0 {
			stack[s.parent].stays = true
		}
		gone = !s.stays
	}
	return gone, nil
}

// enter examines an entry to be removed, and returns the names in it.
func (p *pruner) enter(s *pruneStep) ([]string, error) {
	in, err := p.chain.parent(s.path)
	if err != nil {
		return nil, err
	}
	info, err := in.root.Lstat(transfer.BaseOf(s.path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if p.from.Owns(info) { // never remove the database itself; this is not a failure
		s.stays = true
		p.Skip(transfer.Join(p.base, s.path), errors.New("is the database being exported; not removed"))
		return nil, nil
	}
	if p.isDatabaseSideFile(in, transfer.BaseOf(s.path)) {
		s.stays = true
		p.Skip(transfer.Join(p.base, s.path), errors.New("belongs to the database being exported; not removed"))
		return nil, nil
	}
	if belongsToClaimedDatabase(in, transfer.BaseOf(s.path)) {
		s.stays = true
		p.Skip(transfer.Join(p.base, s.path), errors.New("belongs to a database that is in use on a network file system; not removed"))
		return nil, nil
	}
	if p.protected.has(info) {
		why := errProtectedKeyFile
		if info.IsDir() {
			why = errProtectedDirectory
		}
		s.stays = true
		p.Skip(transfer.Join(p.base, s.path), why)
		return nil, nil
	}
	s.directory = info.IsDir()
	if !p.deleteExcluded && p.rules.Match(transfer.Join(p.base, s.path), s.directory) {
		s.stays = true
		return nil, nil
	}
	if !s.directory {
		s.newer = p.guard.isNewerThanImport(transfer.Join(p.base, s.path), info)
		return nil, nil
	}
	if info.Mode()&ownerAll != ownerAll && !p.Options.DryRun && in.root.Chmod(transfer.BaseOf(s.path), info.Mode()|ownerAll) == nil {
		s.locked = info.Mode()
	}
	return p.listNames(s.path)
}

// restorePermissions gives a directory that could not be emptied the permissions that it had.
func (p *pruner) restorePermissions(s *pruneStep) {
	in, err := p.chain.parent(s.path)
	if err == nil {
		err = in.root.Chmod(transfer.BaseOf(s.path), s.locked)
	}
	if err != nil {
		p.Failed(transfer.Join(p.base, s.path), err)
	}
}

// isDatabaseSideFile reports whether a name is that of one of the database's auxiliary files.
func (p *pruner) isDatabaseSideFile(in *openDir, name string) bool {
	for i, c := range name {
		if i > 0 && (c == '.' || c == '-') && isAuxiliarySuffix(name[i:]) {
			if info, err := in.root.Lstat(name[:i]); err == nil && p.from.Owns(info) {
				return true
			}
		}
	}
	return false
}

// claimSuffix ends the name of the file that lies beside a database while it is open on a share.
const claimSuffix = "-stardust-claim"

// belongsToClaimedDatabase reports whether a name is that of a database with a claim, or of one of its auxiliary files. That
// database may be the one being exported: through another mount, its files cannot be recognized.
func belongsToClaimedDatabase(in *openDir, name string) bool {
	hasClaim := func(database string) bool {
		_, err := in.root.Lstat(database + claimSuffix)
		return err == nil
	}
	for i, c := range name {
		if (c == '.' || c == '-') && isAuxiliarySuffix(name[i:]) && hasClaim(name[:i]) {
			return true
		}
	}
	return hasClaim(name)
}

// isAuxiliarySuffix reports whether Stardust appends suffix to a database's name: for a server's
// uploads, locks and token, a claim, the files of a repair, and logs, including those that were set aside.
func isAuxiliarySuffix(suffix string) bool {
	if slices.Contains([]string{".uploads", ".locks", ".locks.new", ".token", claimSuffix, localfs.SocketSuffix}, suffix) {
		return true
	}
	for _, repair := range []string{".damaged", ".repaired.partial", ".repaired"} {
		if suffix = strings.TrimPrefix(suffix, repair); suffix == "" {
			return true
		}
	}
	suffix = strings.TrimPrefix(suffix, "-stardust")
	return suffix == "-wal" || suffix == "-shm" ||
		strings.HasPrefix(suffix, "-wal.foreign-") || strings.HasPrefix(suffix, "-wal.damaged-")
}

// remove removes one name, and reports it.
func (p *pruner) remove(s *pruneStep) error {
	in, err := p.chain.parent(s.path)
	if err != nil {
		return err
	}
	if !p.Options.DryRun {
		if err := in.root.Remove(transfer.BaseOf(s.path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	p.Update(func(r *transfer.Report) {
		r.Removed++
		if s.newer {
			r.RemovedNewer++
		}
	})
	p.Changed(transfer.Change{Action: transfer.ActionRemoved, Path: transfer.Join(p.base, s.path), Directory: s.directory})
	return nil
}

// removeObstacle removes an entry of another kind that is in the way of a file or directory,
// if the export is allowed to.
func (ex *exporter) removeObstacle(ctx context.Context, in *openDir, node *Node, info fs.FileInfo) error {
	if !ex.delete && info.Mode().Type() == fs.ModeSymlink && node.Attributes.Type != attributes.Symlink && ex.isLinkToOutsideDirectory(node.Path) {
		return errLinkToDirectory
	}
	if !ex.delete || !info.IsDir() {
		return ex.checkReplaceable(info)
	}
	if ex.Options.DryRun {
		ex.swapped.Store(node.Path, true)
	} else if err := ex.from.WriteContent(node, io.Discard); err != nil {
		return err // the directory may have the last copy of damaged content
	}
	gone, err := ex.removeEntryFor(ctx, in, node)
	if err == nil && !gone {
		err = fmt.Errorf("a %s of that name is in the way, and has something that must stay or cannot be removed", localfs.KindOf(info.Mode()))
	}
	return err
}

// removeEntryFor removes the local entry that has a node's name in its directory. If a part of it must
// stay, it removes nothing.
func (ex *exporter) removeEntryFor(ctx context.Context, in *openDir, node *Node) (gone bool, err error) {
	in.retain()
	p := pruner{exporter: ex, chain: newDirectoryChain(in), base: transfer.ParentOf(node.Path), isTrial: true}
	defer p.chain.close()
	if gone, err = p.removeTree(ctx, node.Name); !gone {
		return false, err
	}
	p.isTrial = false
	return p.removeTree(ctx, node.Name)
}

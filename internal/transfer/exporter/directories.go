package exporter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// ownerAll are the permissions that a directory needs while it is written.
const ownerAll = 0o700

// A directory with a stored mode is made with the mode 1700, and gets its own as the last of its metadata. So nobody
// else can enter it meanwhile, and the next export recognizes the directories that a killed export left unfinished.

// isUnfinishedDirectory reports whether an export has made a directory, and has not given it its mode.
func (ex *exporter) isUnfinishedDirectory(info fs.FileInfo, kept *attributes.File) bool {
	if !kept.HasMode || info.Mode()&fs.ModeSticky == 0 {
		return false
	}
	has, stored := info.Mode().Perm(), kept.FileMode()
	// The access list comes just before the mode, and sets the permissions too.
	afterACL := kept.Xattrs[attributes.XattrACL] != nil && has == stored.Perm() && stored&fs.ModeSticky == 0
	stat := localfs.StatOf(info)
	ours := !stat.Exact || int(stat.UID) == os.Geteuid() || kept.Owner != nil && ex.Owns(info, kept.Owner)
	return ours && (has == ownerAll || afterACL)
}

// unfinishedDirectory is a directory that gets its attributes once everything is in it.
type unfinishedDirectory struct {
	path   string
	kept   attributes.File
	chmod  bool
	mode   fs.FileMode // the permissions to set, if chmod is true
	made   bool
	access *extraRights
}

// exportDirectory makes a directory of the tree. The error ends the export.
func (ex *exporter) exportDirectory(ctx context.Context, in *openDir, node *Node) error {
	info, err := in.lookUp(node.Name)
	other := err == nil && info != nil && !info.IsDir()
	if other && !ex.mayReplaceWithDirectory(node.Path, info) {
		if ex.Options.DryRun {
			ex.barred = node.Path + "/"
		}
		ex.reportFailed(node, fmt.Errorf("a %s of that name is in the way of the directory", localfs.KindOf(info.Mode())))
		return nil
	}
	if other {
		if _, err := ex.removeEntryFor(ctx, in, node); err != nil {
			return err
		}
	}
	made := info == nil || other
	if !made && !ex.isUnfinishedDirectory(info, &node.Attributes) && ex.leavesMetadataMismatch(info, &node.Attributes) {
		ex.countMetadataMismatch()
	}
	if !ex.Options.DryRun {
		if made, err = ex.makeDirectory(in, node, info); err != nil {
			ex.reportFailed(node, err)
			return nil
		}
	} else if made && in != nil {
		ex.absent = node.Path + "/"
		if other {
			ex.swapped.Store(node.Path, true)
		}
	}
	if made {
		ex.countOmitted(node)
		ex.Changed(transfer.Change{Action: transfer.ActionCreated, Path: node.Path, Directory: true})
	}
	if ex.delete && !(made && ex.Options.DryRun) {
		ex.directories = append(ex.directories, *node)
	}
	ex.Update(func(r *transfer.Report) { r.Directories++ })
	return nil
}

// leavesMetadataMismatch reports whether a directory that exists is left with other permissions or another owner.
func (ex *exporter) leavesMetadataMismatch(info fs.FileInfo, kept *attributes.File) bool {
	return ex.leavesOwnerMismatch(info, kept) || !ex.replaceMetadata && ex.modeDiffers(info, info.Mode(), kept) && !wasLeftWritable(info, kept)
}

// mayReplaceWithDirectory reports whether a directory may take the place of a local entry of another kind.
func (ex *exporter) mayReplaceWithDirectory(path string, info fs.FileInfo) bool {
	if !ex.deleteExcluded && ex.rules.Match(path, false) || ex.protected.has(info) {
		return false
	}
	return ex.delete && (system.IsRegular(info) || info.Mode().Type() == fs.ModeSymlink)
}

// makeDirectory makes a directory, or prepares the one that info describes.
func (ex *exporter) makeDirectory(in *openDir, node *Node, info fs.FileInfo) (made bool, err error) {
	made, err = in.makeDirectory(node.Name, &node.Attributes)
	if made {
		ex.deferDirectoryMetadata(node.Path, node)
	}
	if made || err != nil {
		return made, err
	}
	if info != nil && info.IsDir() {
		ex.adoptExistingDirectory(in.root, node.Path, info, node)
	}
	child, err := openChild(in.root, node.Name)
	if err != nil {
		return false, nil // writing into the directory will report the error
	}
	return false, errors.Join(localfs.RemoveTemporaries(child), child.Close())
}

// prepareTop prepares the export's target directory to get its metadata, like the directories beneath
// it.
func (ex *exporter) prepareTop(top *openDir, node *Node) error {
	if ex.delete {
		ex.directories = append(ex.directories, *node)
	}
	if ex.Options.DryRun {
		return nil
	}
	kept := &node.Attributes
	info, err := top.root.Stat(".")
	if err != nil {
		return err
	}
	if !ex.madeTop {
		if !ex.replaceMetadata && !ex.isUnfinishedDirectory(info, kept) { // the target may be somebody's home, or /tmp
			if kept.Owner != nil && !ex.Owns(info, kept.Owner) {
				ex.countMetadataMismatch()
			}
			kept.Owner, kept.Xattrs = nil, nil
		}
		ex.adoptExistingDirectory(top.root, ".", info, node)
		return nil
	}
	ex.countOmitted(node)
	ex.deferDirectoryMetadata(".", node)
	return nil
}

// deferDirectoryMetadata remembers a new directory, which gets its metadata once its contents are written.
func (ex *exporter) deferDirectoryMetadata(path string, node *Node) {
	kept := &node.Attributes
	ex.modeless.add(node, fs.ModePerm)
	if kept.HasMode || !kept.MTime.IsZero() || kept.Owner != nil || kept.Xattrs != nil {
		ex.unfinished = append(ex.unfinished, unfinishedDirectory{path, *kept, kept.HasMode, kept.FileMode().Perm(), true, node.access})
	}
}

// adoptExistingDirectory records an existing local directory, to be finished later. The directory gets the stored
// time. It keeps its permissions, unless they are to be replaced or a killed export has left them.
// A read-only directory is writable meanwhile, if an export made it read-only or files may be
// replaced.
func (ex *exporter) adoptExistingDirectory(in *os.Root, path string, info fs.FileInfo, node *Node) {
	kept := &node.Attributes
	if ex.isUnfinishedDirectory(info, kept) {
		_ = in.Chmod(transfer.BaseOf(path), info.Mode()|ownerAll) // finishDirectory reports a failure
		ex.deferDirectoryMetadata(path, node)
		return
	}
	d := unfinishedDirectory{access: node.access, path: path, kept: attributes.File{MTime: kept.MTime}, mode: info.Mode()}
	if ex.updatesOwners() {
		d.kept.Owner, d.kept.Xattrs = kept.Owner, kept.Xattrs
	}
	has, stored := info.Mode().Perm(), kept.FileMode().Perm()
	switch {
	case ex.replaceMetadata && ex.modeDiffers(info, info.Mode(), kept):
		// finishDirectory reports a failure.
		_ = in.Chmod(transfer.BaseOf(path), d.mode|ownerAll)
		d.chmod, d.mode = true, stored
		d.kept.HasMode, d.kept.Mode = true, kept.Mode
		if !ex.preserve.Privileges || d.kept.Owner == nil {
			d.kept.Mode &^= attributes.ModeBits(fs.ModeSetuid | fs.ModeSetgid)
			d.mode |= info.Mode() & fs.ModeSetgid
		}
	case has&ownerAll != ownerAll && (ex.replace || ex.replaceMetadata || kept.HasMode && has == stored):
		d.chmod = in.Chmod(transfer.BaseOf(path), d.mode|ownerAll) == nil
	case wasLeftWritable(info, kept):
		d.chmod, d.mode = true, d.mode&^fs.ModePerm|stored|kept.FileMode()&fs.ModeSticky
	}
	if d.chmod || d.access != nil || !d.kept.MTime.IsZero() || d.kept.Owner != nil || d.kept.Xattrs != nil {
		ex.unfinished = append(ex.unfinished, d)
	}
}

// wasLeftWritable reports whether a directory is a read-only one that a killed export has left writable.
func wasLeftWritable(info fs.FileInfo, kept *attributes.File) bool {
	has, stored := info.Mode().Perm(), kept.FileMode().Perm()
	return kept.HasMode && has != stored && has == stored|ownerAll
}

// finishDirectories gives directories their permissions and times, innermost first: until then
// they had to be writable, and writing changed their times. Unless the export is whole, a new one with a
// default access list stays unfinished, or the files of the next export would inherit that.
func (ex *exporter) finishDirectories(to string, whole bool) error {
	if len(ex.unfinished) == 0 {
		return nil
	}
	root, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	path := newDirectoryChain(newOpenDir(root))
	defer path.close()
	for i := range slices.Backward(ex.unfinished) {
		d := &ex.unfinished[i]
		if !whole && d.made && d.kept.Xattrs[attributes.XattrDefaultACL] != nil {
			continue
		}
		in, err := path.parent(d.path)
		if err == nil {
			err = ex.finishDirectory(in.root, d)
		}
		if err != nil {
			ex.Failed(d.path, err)
		}
	}
	return nil
}

func (ex *exporter) finishDirectory(in *os.Root, d *unfinishedDirectory) error {
	name := transfer.BaseOf(d.path)
	err := localfs.SetTime(in, name, d.kept.MTime)
	if !d.made && errors.Is(err, fs.ErrPermission) {
		err = nil // the directory is another user's
	}
	if !d.chmod && d.access == nil && d.kept.Owner == nil && d.kept.Xattrs == nil {
		return err
	}
	child, failed := openChild(in, name)
	if failed != nil {
		return failed
	}
	open, failed := child.Open(".")
	if failed == nil {
		failed = errors.Join(d.access.removeUnwantedXattrs(open), localfs.LostAttributes(ex.Restore(open, d.chmod, d.mode, &d.kept)), open.Close())
	}
	return errors.Join(err, failed, child.Close())
}

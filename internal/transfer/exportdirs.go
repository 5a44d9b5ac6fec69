package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/stardustdb/stardust/internal/attributes"
)

// ownerAll are the permissions that a directory needs while it is written.
const ownerAll = 0o700

// whileWritten returns the permissions that a directory with a stored mode is made with:
// nobody else gets what a sticky bit or an access list has yet to restrict.
func whileWritten(kept *attributes.File) fs.FileMode {
	mode := withoutACL(kept.FileMode(), kept)
	if mode&fs.ModeSticky != 0 {
		mode &^= 0o022
	}
	return mode.Perm() | ownerAll
}

// unfinished is a directory that gets its attributes once everything is in it.
type unfinished struct {
	path  string
	kept  attributes.File
	chmod bool
	mode  fs.FileMode // if chmod
	made  bool
}

// directory makes a directory of the tree. The error ends the export.
func (ex *exporter) directory(ctx context.Context, in *openDir, node *Node) error {
	info, err := in.there(node.Name)
	other := err == nil && info != nil && !info.IsDir()
	if other && !ex.givesWay(node.Path, info) {
		if ex.options.DryRun {
			ex.barred = node.Path + "/"
		}
		ex.lost(node, fmt.Errorf("a %s of that name is in the way of the directory", kindOf(info.Mode())))
		return nil
	}
	if other {
		if _, err := ex.clearPlace(ctx, in, node); err != nil {
			return err
		}
	}
	made := info == nil || other
	if !made && ex.keepsOtherMetadata(info, &node.Attributes) {
		ex.keepMetadata()
	}
	if !ex.options.DryRun {
		if made, err = ex.makeDirectory(in, node, info); err != nil {
			ex.lost(node, err)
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
		ex.changed(Change{Action: ActionCreated, Path: node.Path, Directory: true})
	}
	if ex.delete && !(made && ex.options.DryRun) {
		ex.directories = append(ex.directories, *node)
	}
	ex.update(func(r *Report) { r.Directories++ })
	return nil
}

// keepsOtherMetadata reports whether a directory that exists is left with other permissions or another owner.
func (ex *exporter) keepsOtherMetadata(info fs.FileInfo, kept *attributes.File) bool {
	return ex.keepsOtherOwner(info, kept) || !ex.replaceMetadata && ex.otherMode(info, kept) && !isUnfinished(info, kept)
}

// givesWay reports whether a directory may take the place of a local entry of another kind.
func (ex *exporter) givesWay(path string, info fs.FileInfo) bool {
	if !ex.deleteExcluded && ex.rules.Match(path, false) || ex.spared.has(info) {
		return false
	}
	return ex.delete && (info.Mode().IsRegular() || info.Mode().Type() == fs.ModeSymlink)
}

// makeDirectory makes a directory, or prepares the one that info describes.
func (ex *exporter) makeDirectory(in *openDir, node *Node, info fs.FileInfo) (made bool, err error) {
	made, err = in.makeDirectory(node.Name, &node.Attributes)
	if made {
		ex.finishLater(node.Path, &node.Attributes)
	}
	if made || err != nil {
		return made, err
	}
	if info != nil && info.IsDir() {
		ex.adopt(in.root, node.Path, info, &node.Attributes)
	}
	child, err := openChild(in.root, node.Name)
	if err != nil {
		return false, nil // writing into it will report the error
	}
	return false, errors.Join(RemoveTemporaries(child), child.Close())
}

// enterTop treats the directory that is exported into like those beneath it.
func (ex *exporter) enterTop(top *openDir, node *Node) error {
	if ex.delete {
		ex.directories = append(ex.directories, *node)
	}
	if ex.options.DryRun {
		return nil
	}
	kept := &node.Attributes
	info, err := top.root.Stat(".")
	if err != nil {
		return err
	}
	if !ex.madeTop {
		if !ex.replaceMetadata { // it may be somebody's home, or /tmp
			if kept.Owner != nil && !ex.owns(info, kept.Owner) {
				ex.keepMetadata()
			}
			kept.Owner, kept.Xattrs = nil, nil
		}
		ex.adopt(top.root, ".", info, kept)
		return nil
	}
	ex.countOmitted(node)
	ex.finishLater(".", kept)
	if extra := info.Mode().Perm() &^ whileWritten(kept); kept.HasMode && extra != 0 {
		_ = top.root.Chmod(".", info.Mode()&^extra) // finishing it reports a failure
	}
	return nil
}

// finishLater notes a directory that was made.
func (ex *exporter) finishLater(path string, kept *attributes.File) {
	switch {
	case kept.HasMode:
	case path == ".":
		ex.modeless[""] = fs.ModePerm
	default:
		ex.modeless[path] = fs.ModePerm
	}
	if kept.HasMode || !kept.MTime.IsZero() || kept.Owner != nil || kept.Xattrs != nil {
		ex.unfinished = append(ex.unfinished, unfinished{path, *kept, kept.HasMode, kept.FileMode().Perm(), true})
	}
}

// adopt notes a directory that was there. It gets the stored time, and keeps its permissions
// unless they are to be replaced or those that a killed export leaves. A read-only one is writable meanwhile, if an
// export made it so or files may be replaced.
func (ex *exporter) adopt(in *os.Root, path string, info fs.FileInfo, kept *attributes.File) {
	d := unfinished{path: path, kept: attributes.File{MTime: kept.MTime}, mode: info.Mode()}
	if ex.refreshes() {
		d.kept.Owner, d.kept.Xattrs = kept.Owner, kept.Xattrs
	}
	has, stored := info.Mode().Perm(), kept.FileMode().Perm()
	switch {
	case ex.replaceMetadata && ex.otherMode(info, kept):
		// A refusal is reported when it is finished.
		_ = in.Chmod(baseOf(path), d.mode|ownerAll)
		d.chmod, d.mode = true, stored
		d.kept.HasMode, d.kept.Mode = true, kept.Mode
		if !ex.preserve.Privileges || d.kept.Owner == nil {
			d.kept.Mode &^= attributes.ModeBits(fs.ModeSetuid | fs.ModeSetgid)
			d.mode |= info.Mode() & fs.ModeSetgid
		}
	case has&ownerAll != ownerAll && (ex.replace || ex.replaceMetadata || kept.HasMode && has == stored):
		d.chmod = in.Chmod(baseOf(path), d.mode|ownerAll) == nil
	case isUnfinished(info, kept):
		d.chmod, d.mode = true, d.mode&^fs.ModePerm|stored|kept.FileMode()&fs.ModeSticky
	}
	if d.chmod || !d.kept.MTime.IsZero() || d.kept.Owner != nil || d.kept.Xattrs != nil {
		ex.unfinished = append(ex.unfinished, d)
	}
}

// isUnfinished reports whether a directory has the permissions that a killed export leaves.
func isUnfinished(info fs.FileInfo, kept *attributes.File) bool {
	has, stored := info.Mode().Perm(), kept.FileMode().Perm()
	return kept.HasMode && has != stored && has == stored|ownerAll
}

// finishDirectories gives directories their permissions and times, innermost first: until then
// they had to be writable, and writing changed their times.
func (ex *exporter) finishDirectories(to string) error {
	if len(ex.unfinished) == 0 {
		return nil
	}
	root, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	path := newChain(newOpenDir(root))
	defer path.close()
	for i := range slices.Backward(ex.unfinished) {
		d := &ex.unfinished[i]
		in, err := path.parent(d.path)
		if err == nil {
			err = ex.finishDirectory(in.root, d)
		}
		if err != nil {
			ex.failed(d.path, err)
		}
	}
	return nil
}

func (ex *exporter) finishDirectory(in *os.Root, d *unfinished) error {
	name := baseOf(d.path)
	err := setTime(in, name, d.kept.MTime)
	if !d.made && errors.Is(err, fs.ErrPermission) {
		err = nil // somebody else's
	}
	if !d.chmod && d.kept.Owner == nil && d.kept.Xattrs == nil {
		return err
	}
	child, failed := openChild(in, name)
	if failed != nil {
		return failed
	}
	open, failed := child.Open(".")
	if failed == nil {
		failed = errors.Join(lostAttributes(ex.restore(open, d.chmod, d.mode, &d.kept)), open.Close())
	}
	return errors.Join(err, failed, child.Close())
}

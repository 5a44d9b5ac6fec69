package importer

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// setMetadata sets an item's file system metadata: none if the file system has neither
// permissions nor times. open, which may be nil, is the file.
func (im *importer) setMetadata(item *Item, open fs.File) {
	s := &item.stat
	f := attributes.File{MTime: s.MTime, Sparse: item.holes, ParentMode: im.parentModeOf(item.path)}
	item.Speaks = im.o.Preserve.Members()
	if s.Exact {
		item.Speaks |= attributes.MemberSparse
	}
	switch {
	case s.Mode.Type() == fs.ModeSymlink:
		f.Type = attributes.Symlink // a link's permissions are meaningless
	case s.Mode.Perm() == 0 && s.MTime.IsZero():
		return
	default:
		f.SetMode(s.Mode)
	}
	if im.o.Preserve.Owner && s.Exact {
		f.Owner = im.owners.Owner(s.UID, s.GID)
	}
	if im.o.Preserve.HardLinks && s.Linked() {
		f.Link = s.InodeText()
	}
	file, local := open.(*os.File)
	if im.o.Preserve.Xattrs {
		f.Xattrs = im.xattrsOf(item, file)
	}
	if local {
		transfer.LeaveOutACL(&f, localfs.ReadACL(file))
	}
	text, err := f.Encode()
	if err != nil {
		return // cannot happen for the fields set here
	}
	item.Attributes = text
}

// xattrsOf returns the extended attributes of a symbolic link, or of an item that is open as file.
func (im *importer) xattrsOf(item *Item, file *os.File) (xattrs map[string][]byte) {
	var err error
	switch {
	case file != nil:
		xattrs, err = localfs.ReadXattrs(file, im.o.Preserve.WantsXattr)
	case item.stat.Mode.Type() == fs.ModeSymlink && im.local != nil:
		xattrs, err = im.xattrsOfLink(item.path)
	}
	if err == nil {
		return xattrs
	}
	if im.o.OptionalXattrs {
		im.skip(item.path, err)
	} else {
		im.fail(item.path, err)
	}
	item.stat.Exact = false // the next import tries again
	return xattrs
}

func (im *importer) xattrsOfLink(path string) (map[string][]byte, error) {
	dir, err := im.local.OpenFile(filepath.FromSlash(transfer.ParentOf(path)), os.O_RDONLY|localfs.OpenNonblock, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // only read from
	return localfs.ReadLinkXattrs(dir, transfer.BaseOf(path), im.o.Preserve.WantsXattr)
}

// setDirectoryMetadata describes a directory that is not open.
func (im *importer) setDirectoryMetadata(item *Item) {
	if !item.stat.Exact { // no extended attributes can be read on this file system
		im.setMetadata(item, nil)
		return
	}
	dir, _, err := im.openKind(item.path, fs.ModeDir)
	if err != nil { // listing the directory reports the error
		im.setMetadata(item, nil)
		item.Speaks &^= attributes.MemberXattrs
		return
	}
	im.setMetadata(item, dir)
	_ = dir.Close() // only read from
}

// recordTopMetadata records the metadata of a source directory that is imported into the root. The walk yields no item for
// the root.
func (im *importer) recordTopMetadata() {
	if im.sources.isOutside(".") || im.isExcluded(".", true) {
		return
	}
	stat, err := im.statPath(".")
	if err != nil {
		return // listing the directory reports the error
	}
	top := &Item{path: ".", stat: stat}
	im.setDirectoryMetadata(top)
	im.to.DescribeTop(top)
}

// A private directory may be all that keeps its files private, and the root of the tree has only the
// mode of the last source that went there. So what is imported from a private directory into the root, or
// into one without a mode, records that directory's mode as its ParentMode. Exports and archives apply it.

// privateMode returns the permissions of a directory as far as they hold without its access
// list, or zero if it is open to all or has none.
func privateMode(from fs.FS) fs.FileMode {
	dir, err := from.Open(".")
	if err != nil {
		return 0 // listing the directory reports the error
	}
	defer func() { _ = dir.Close() }() // only read from
	info, err := dir.Stat()
	if err != nil {
		return 0
	}
	var f attributes.File
	f.SetMode(info.Mode())
	if file, ok := dir.(*os.File); ok {
		transfer.LeaveOutACL(&f, localfs.ReadACL(file))
	}
	return transfer.Private(f.FileMode())
}

// setParentMode sets the ParentMode to record for the source's top-level entries, unless the target
// directory has a mode of its own.
func (im *importer) setParentMode(ctx context.Context, mode fs.FileMode) error {
	im.parentMode = 0
	if mode == 0 {
		return nil
	}
	if len(im.o.Missing) > 0 {
		im.parentMode = uint32(mode)
		return nil
	}
	text, err := im.to.Attributes(ctx, im.into)
	if target, _ := attributes.Decode(text); !target.HasMode { // attributes of an unknown form have no mode
		im.parentMode = uint32(mode)
	}
	return err
}

// parentModeOf returns the ParentMode of what is imported at a path.
func (im *importer) parentModeOf(path string) uint32 {
	if path == "." || transfer.ParentOf(path) != "." {
		return 0
	}
	return im.parentMode
}

package transfer

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/attributes"
)

// describe sets an item's file system metadata: none if the file system has neither
// permissions nor times. open, which may be nil, is the file.
func (im *importer) describe(item *Item, open fs.File) {
	s := &item.stat
	f := attributes.File{MTime: s.mtime, Sparse: item.holes, ParentMode: im.parentModeOf(item.path)}
	item.Speaks = im.o.Preserve.members()
	if s.exact {
		item.Speaks |= attributes.MemberSparse
	}
	switch {
	case s.mode.Type() == fs.ModeSymlink:
		f.Type = attributes.Symlink // a link's permissions are meaningless
	case s.mode.Perm() == 0 && s.mtime.IsZero():
		return
	default:
		f.SetMode(s.mode)
	}
	if im.o.Preserve.Owner && s.exact {
		f.Owner = im.owners.owner(s.uid, s.gid)
	}
	if im.o.Preserve.HardLinks && s.linked() {
		f.Link = s.inodeText()
	}
	file, local := open.(*os.File)
	if im.o.Preserve.Xattrs {
		f.Xattrs = im.xattrsOf(item, file)
	}
	if local {
		leaveOutACL(&f, readACL(file))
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
		xattrs, err = readXattrs(file, im.o.Preserve.wantsXattr)
	case item.stat.mode.Type() == fs.ModeSymlink && im.local != nil:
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
	item.stat.exact = false // the next import tries again
	return xattrs
}

func (im *importer) xattrsOfLink(path string) (map[string][]byte, error) {
	dir, err := im.local.OpenFile(filepath.FromSlash(parentOf(path)), os.O_RDONLY|openNonblock, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // only read from
	return readLinkXattrs(dir, baseOf(path), im.o.Preserve.wantsXattr)
}

// describeDirectory describes a directory that is not open.
func (im *importer) describeDirectory(item *Item) {
	if !item.stat.exact { // it has no extended attributes that could be read
		im.describe(item, nil)
		return
	}
	dir, _, err := im.openKind(item.path, fs.ModeDir)
	if err != nil { // listing it reports the error, too
		im.describe(item, nil)
		item.Speaks &^= attributes.MemberXattrs
		return
	}
	im.describe(item, dir)
	_ = dir.Close() // only read from
}

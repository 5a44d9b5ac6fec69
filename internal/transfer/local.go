package transfer

import (
	"io"
	"os"

	"github.com/stardustdb/stardust/internal/attributes"
)

// Describe returns the metadata to keep for an open local file that is stored by
// itself. The error says which metadata can't be kept; the rest is still returned.
func Describe(file *os.File, p Preserve) (attributes.File, error) {
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return attributes.File{}, err
	}
	s := statOf(info)
	f := attributes.File{MTime: s.mtime}
	f.SetMode(s.mode)
	f.Sparse = s.hasHoles() && hasHole(file, s.size)
	if p.Owner && s.exact {
		f.Owner = new(owners).owner(s.uid, s.gid)
	}
	if p.HardLinks && s.linked() {
		f.Link = s.inodeText()
	}
	if p.Xattrs {
		f.Xattrs, err = readXattrs(file, p.wantsXattr)
	}
	leaveOutACL(&f, readACL(file))
	return f, err
}

// DescribeSymlink is [Describe] for a symbolic link.
func DescribeSymlink(info os.FileInfo, p Preserve) attributes.File {
	s := statOf(info)
	f := attributes.File{Type: attributes.Symlink, MTime: s.mtime}
	if p.Owner && s.exact {
		f.Owner = new(owners).owner(s.uid, s.gid)
	}
	return f
}

// Reader returns a reader of an open local file that supplies the zeros of its
// holes without reading them, where they are known.
func Reader(file *os.File) io.Reader {
	if info, err := file.Stat(); err == nil {
		if s := statOf(info); s.hasHoles() {
			return &holesReader{file: file}
		}
	}
	return file
}

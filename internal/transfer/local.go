package transfer

import (
	"cmp"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Describe returns the metadata to keep for an open local file that is stored by
// itself. The error says which metadata can't be kept; the rest is still returned.
func Describe(file *os.File, p Preserve) (attributes.File, error) {
	info, err := file.Stat()
	if err != nil || !system.IsRegular(info) {
		return attributes.File{}, err
	}
	s := localfs.StatOf(info)
	f := attributes.File{MTime: s.MTime}
	f.SetMode(s.Mode)
	f.Sparse = s.HasHoles() && localfs.HasHole(file, s.Size)
	if p.Owner && s.Exact {
		f.Owner = new(localfs.Owners).Owner(s.UID, s.GID)
	}
	if p.HardLinks && s.Linked() {
		f.Link = s.InodeText()
	}
	if p.Xattrs {
		f.Xattrs, err = localfs.ReadXattrs(file, p.WantsXattr)
	}
	LeaveOutACL(&f, localfs.ReadACL(file))
	return f, cmp.Or(err, p.CheckReadable())
}

// DescribeSymlink is [Describe] for a symbolic link.
func DescribeSymlink(info os.FileInfo, p Preserve) attributes.File {
	s := localfs.StatOf(info)
	f := attributes.File{Type: attributes.Symlink, MTime: s.MTime}
	if p.Owner && s.Exact {
		f.Owner = new(localfs.Owners).Owner(s.UID, s.GID)
	}
	return f
}

package transfer

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"runtime"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Preserve selects the file metadata that an import keeps and an export restores,
// besides type, permissions and times.
type Preserve struct {
	// Owner is user and group.
	Owner bool
	// Xattrs are extended attributes: those of users, and with Privileges all.
	Xattrs bool
	// HardLinks says which files are names of the same one.
	HardLinks bool
	// Privileges are setuid and setgid bits, the sticky bit of files, and extended
	// attributes beyond those of users: capabilities, labels, access lists. Imports
	// always keep the bits.
	Privileges bool
}

// PreserveAll selects everything.
func PreserveAll() Preserve { return Preserve{true, true, true, true} }

// String describes the selection, as an import's index records it.
func (p Preserve) String() string {
	var b strings.Builder
	for _, part := range []struct {
		on   bool
		name string
	}{{p.Owner, ",owner"}, {p.Xattrs, ",xattrs"}, {p.Xattrs && p.Privileges, ",privileges"}, {p.HardLinks, ",links"}} {
		if part.on {
			b.WriteString(part.name)
		}
	}
	return b.String()
}

// CheckReadable returns an error if this system cannot read all that is selected from local files.
func (p Preserve) CheckReadable() error {
	if localfs.KnowsInodes || !p.Owner && !p.Xattrs && !p.HardLinks {
		return nil
	}
	return fmt.Errorf("owners, hard links and extended attributes are not recorded on %s", runtime.GOOS)
}

// Members returns the members of a file's attributes that an import with this selection sets or removes.
func (p Preserve) Members() attributes.Members {
	m := attributes.Basic | attributes.MemberParentMode
	if p.Owner {
		m |= attributes.MemberOwner
	}
	if p.Xattrs {
		m |= attributes.MemberXattrs
	}
	if p.HardLinks {
		m |= attributes.MemberLink
	}
	return m
}

// Filter removes unselected metadata, so that an export sees only what it restores. The
// database may be untrusted. What is left grants nobody more than the whole did.
func (p Preserve) Filter(f *attributes.File) {
	if !p.Owner {
		f.Owner = nil
	}
	if !p.HardLinks {
		f.Link = ""
	}
	if !p.Privileges {
		f.Mode &= 0o777
	}
	acl := f.Xattrs[attributes.XattrACL]
	f.Xattrs = p.selectXattrs(f.Xattrs)
	LeaveOutACL(f, acl)
}

// FilterNode is Filter for a file or a directory, whose sticky bit only restricts.
func (p Preserve) FilterNode(f *attributes.File, isFile bool) {
	sticky := f.Mode & attributes.ModeBits(fs.ModeSticky)
	p.Filter(f)
	if !isFile {
		f.Mode |= sticky
	}
}

// LeaveOutACL narrows the mode of a file that has an access list, unless f keeps the list.
func LeaveOutACL(f *attributes.File, acl []byte) {
	if f.Xattrs[attributes.XattrACL] == nil {
		f.Mode = attributes.ModeWithoutACL(f.Mode, acl)
	}
}

// selectXattrs returns the selected extended attributes.
func (p Preserve) selectXattrs(all map[string][]byte) map[string][]byte {
	if !p.Xattrs || len(all) == 0 {
		return nil
	}
	if p.Privileges {
		return all
	}
	users := maps.Clone(all)
	maps.DeleteFunc(users, func(name string, _ []byte) bool { return !isUserXattr(name) })
	return users
}

// WantsXattr reports whether an extended attribute is kept.
func (p Preserve) WantsXattr(name string) bool { return p.Privileges || isUserXattr(name) }

// isUserXattr reports whether an extended attribute is one that users may set
// freely and that grants nothing.
func isUserXattr(name string) bool { return strings.HasPrefix(name, "user.") }

// openToAll are the permissions with which a directory hides nothing.
const openToAll = 0o055

// Private returns the permissions of a directory, or zero if it is open to all.
func Private(mode fs.FileMode) fs.FileMode {
	if mode&openToAll == openToAll {
		return 0
	}
	return mode.Perm()
}

// Omitted counts the files and directories that were written without metadata that is recorded,
// because [Preserve] did not select it.
type Omitted struct {
	Owners     int64 // nodes whose recorded user or group is not the process's
	Xattrs     int64 // nodes with extended attributes of users
	HardLinks  int64 // names that became files of their own
	Privileges int64 // nodes with special bits, an access list, or other extended attributes of the system
}

// Add adds other counts to these.
func (o *Omitted) Add(more Omitted) {
	o.Owners += more.Owners
	o.Xattrs += more.Xattrs
	o.HardLinks += more.HardLinks
	o.Privileges += more.Privileges
}

// Omits returns what a single file loses by [Preserve.Filter].
func (p Preserve) Omits(f *attributes.File) Omitted {
	return p.OmitsOf(f, true, new(localfs.Owners))
}

// OmitsOf returns what a node loses by FilterNode, apart from its hard links.
func (p Preserve) OmitsOf(all *attributes.File, isFile bool, known *localfs.Owners) (o Omitted) {
	kept := *all
	p.FilterNode(&kept, isFile)
	if all.Owner != nil && kept.Owner == nil {
		if uid, gid := known.Numbers(all.Owner); uid != os.Geteuid() || gid != os.Getegid() {
			o.Owners = 1
		}
	}
	if all.Mode != kept.Mode {
		o.Privileges = 1
	}
	for name := range all.Xattrs {
		_, restored := kept.Xattrs[name]
		switch {
		case restored:
		case isUserXattr(name):
			o.Xattrs = 1
		default:
			o.Privileges = 1
		}
	}
	return o
}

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

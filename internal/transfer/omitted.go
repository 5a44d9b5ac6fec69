package transfer

import (
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Omitted counts the files and directories that were written without metadata that is recorded,
// because [Preserve] did not select it.
type Omitted struct {
	Owners     int64 // recorded for another user or group than the process's
	Xattrs     int64 // with extended attributes of users
	HardLinks  int64 // names that became files of their own
	Privileges int64 // with special bits, an access list, or other extended attributes of the system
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
		case usersXattr(name):
			o.Xattrs = 1
		default:
			o.Privileges = 1
		}
	}
	return o
}

package transfer

import (
	"os"

	"github.com/stardustdb/stardust/internal/attributes"
)

// Omitted counts the files and directories that were written without metadata that is recorded,
// because [Preserve] did not select it.
type Omitted struct {
	Owners     int64 // recorded for another user or group than the process's
	Xattrs     int64 // with extended attributes of users
	HardLinks  int64 // names that became files of their own
	Privileges int64 // with special bits, an access list, or other extended attributes of the system
}

func (o *Omitted) add(more Omitted) {
	o.Owners += more.Owners
	o.Xattrs += more.Xattrs
	o.HardLinks += more.HardLinks
	o.Privileges += more.Privileges
}

// Omits returns what a single file loses by [Preserve.Filter].
func (p Preserve) Omits(f *attributes.File) Omitted {
	return p.omits(&Node{File: true, Attributes: *f}, new(owners))
}

// omits returns what a node loses by filterNode, apart from its hard links.
func (p Preserve) omits(node *Node, known *owners) (o Omitted) {
	all, filtered := &node.Attributes, *node
	p.filterNode(&filtered)
	kept := &filtered.Attributes
	if all.Owner != nil && kept.Owner == nil {
		if uid, gid := known.numbers(all.Owner); uid != os.Geteuid() || gid != os.Getegid() {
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

// filter removes the metadata of a node that the export does not restore, and notes what that is.
func (ex *exporter) filter(node *Node) {
	if ex.numericOwners && node.Attributes.Owner != nil {
		node.Attributes.Owner = &attributes.Owner{UID: node.Attributes.Owner.UID, GID: node.Attributes.Owner.GID}
	}
	node.omitted = ex.preserve.omits(node, &ex.owners)
	if link := node.Attributes.Link; link != "" && !ex.preserve.HardLinks {
		if ex.linksSeen[link] {
			node.omitted.HardLinks = 1
		}
		ex.linksSeen[link] = true
	}
	ex.preserve.filterNode(node)
}

// countOmitted reports what a node lacks, once it is written.
func (ex *exporter) countOmitted(node *Node) {
	ex.update(func(r *Report) {
		r.Omitted.add(node.omitted)
		if ex.preserve.Owner && node.File && node.Attributes.Owner == nil {
			r.Ownerless++
		}
	})
}

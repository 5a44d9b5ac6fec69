package transfer

import (
	"archive/tar"
	"fmt"
	"io/fs"
	"strings"

	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/localname"
)

// paxXattr begins the names of the records that hold extended attributes.
const paxXattr = "SCHILY.xattr."

// escapeXattr spells the name of an extended attribute as GNU tar does: the name of a record
// ends at the first "=".
func escapeXattr(name string) string {
	return strings.NewReplacer("%", "%25", "=", "%3D").Replace(name)
}

func unescapeXattr(name string) string {
	return strings.NewReplacer("%25", "%", "%3D", "=").Replace(name)
}

// describe sets an item's metadata from its tar header.
func (t *tarImport) describe(item *Item, h *tar.Header) {
	p := t.o.Preserve
	f := attributes.File{MTime: h.ModTime, Sparse: tarSparse(h), ParentMode: t.parentModeOf(item.path)}
	if h.Typeflag == tar.TypeSymlink {
		f.Type = attributes.Symlink
	} else {
		f.HasMode = true
	}
	if p.Xattrs {
		var err error
		if f.Xattrs, err = tarXattrs(h, p.wantsXattr); err != nil {
			t.fail(item.path, err)
		}
	}
	if p.Xattrs && p.Privileges {
		t.privileges(item.path, h, &f)
	}
	if f.HasMode {
		f.Mode = t.mode(h, f.Xattrs[attributes.XattrACL] != nil)
	}
	if p.Owner {
		f.Owner = &attributes.Owner{UID: uint32(h.Uid), GID: uint32(h.Gid), User: ownersName(h.Uname), Group: ownersName(h.Gname)}
	}
	text, err := f.Encode()
	if err != nil {
		return // cannot happen for values from a header
	}
	// A later entry may be a link to this one.
	item.Attributes, item.Speaks = text, p.members()&^attributes.MemberLink
}

// mode returns an entry's chmod bits, for use with its access list or without.
func (t *tarImport) mode(h *tar.Header, withACL bool) uint32 {
	acl, err := t.acl(h, attributes.XattrACL, paxACL)
	mode := attributes.ModeWithACL(attributes.ModeBits(h.FileInfo().Mode()), acl)
	switch {
	case err != nil:
		return mode &^ 0o077 // nobody knows whom it shut out
	case withACL:
		return mode
	}
	return attributes.ModeWithoutACL(mode, acl)
}

// tarSparse reports whether an entry is sparse, in the GNU format or one of the PAX formats.
func tarSparse(h *tar.Header) bool {
	return h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.map"] != ""
}

// tarXattrs returns the extended attributes that a header holds.
func tarXattrs(h *tar.Header, want func(string) bool) (map[string][]byte, error) {
	found := make(map[string][]byte)
	size := 0
	for record, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(record, paxXattr)
		if !ok || !want(name) {
			continue
		}
		name = unescapeXattr(name)
		if size += len(name) + len(value); size > maxXattrs {
			return nil, fmt.Errorf("its extended attributes are not kept: they have more than %d bytes", maxXattrs)
		}
		found[localname.Escape(name)] = []byte(value)
	}
	return found, nil
}

// tarDescribe fills a header with a node's stored metadata. It leaves out what a header
// cannot hold: a database from elsewhere may contain anything.
func tarDescribe(h *tar.Header, kept *attributes.File) {
	if kept.HasMode {
		h.Mode = int64(kept.Mode)
	}
	if kept.Owner == nil { // the header then names root
		h.Mode &^= int64(attributes.ModeBits(fs.ModeSetuid | fs.ModeSetgid))
	}
	if o := kept.Owner; o != nil {
		h.Uid, h.Gid, h.Uname, h.Gname = int(o.UID), int(o.GID), ownersName(o.User), ownersName(o.Group)
	}
	size := 0
	for name, value := range kept.Xattrs {
		size += len(name) + len(value)
		if name == "" || strings.Contains(name, "\x00") || size > maxXattrs {
			continue
		}
		if h.PAXRecords == nil {
			h.PAXRecords = make(map[string]string)
		}
		h.PAXRecords[paxXattr+escapeXattr(localname.Unescape(name))] = string(value)
	}
}

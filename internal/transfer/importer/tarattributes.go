package importer

import (
	"archive/tar"
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/internal/transfer/tarfile"
)

// describe sets an item's metadata from its tar header.
func (t *tarImport) describe(item *Item, h *tar.Header) {
	p := t.o.Preserve
	f := attributes.File{MTime: h.ModTime, Sparse: tarfile.IsSparse(h), ParentMode: t.parentModeOf(item.path)}
	if h.Typeflag == tar.TypeSymlink {
		f.Type = attributes.Symlink
	} else {
		f.HasMode = true
	}
	if p.Xattrs {
		var err error
		if f.Xattrs, err = tarXattrs(h, p.WantsXattr); err != nil {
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
		f.Owner = &attributes.Owner{UID: uint32(h.Uid), GID: uint32(h.Gid), User: localfs.OwnersName(h.Uname), Group: localfs.OwnersName(h.Gname)}
	}
	text, err := f.Encode()
	if err != nil {
		return // cannot happen for values from a header
	}
	// A later entry may be a link to this one.
	item.Attributes, item.Speaks = text, p.Members()&^attributes.MemberLink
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

// tarXattrs returns the extended attributes that a header holds.
func tarXattrs(h *tar.Header, want func(string) bool) (map[string][]byte, error) {
	found := make(map[string][]byte)
	size := 0
	for record, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(record, tarfile.XattrPrefix)
		if !ok || !want(name) {
			continue
		}
		name = tarfile.UnescapeXattr(name)
		if size += len(name) + len(value); size > localfs.MaxXattrs {
			return nil, fmt.Errorf("its extended attributes are not kept: they have more than %d bytes", localfs.MaxXattrs)
		}
		found[localname.Escape(name)] = []byte(value)
	}
	return found, nil
}

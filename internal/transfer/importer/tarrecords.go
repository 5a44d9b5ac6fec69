package importer

import (
	"archive/tar"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer/tarfile"
)

// The records in which GNU tar, bsdtar and star write access lists and SELinux labels.
const (
	paxACL        = "SCHILY.acl.access"
	paxDefaultACL = "SCHILY.acl.default"
	paxLabel      = "RHT.security.selinux"
)

// privileges adds the extended attributes that a header has in records of their own, and
// reports the records that nothing is kept of.
func (t *tarImport) privileges(path string, h *tar.Header, f *attributes.File) {
	for _, record := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		var name string
		var value []byte
		var err error
		switch record {
		case paxACL:
			name = attributes.XattrACL
			value, err = t.acl(h, name, record)
		case paxDefaultACL:
			name = attributes.XattrDefaultACL
			value, err = t.acl(h, name, record)
		case paxLabel:
			name, value = "security.selinux", []byte(h.PAXRecords[record])
		default:
			if !isHandled(h, record) {
				t.skip(path, fmt.Errorf("its record %.80q is not kept", record))
			}
		}
		switch {
		case err != nil:
			t.fail(path, fmt.Errorf("its access list is not kept: %w", err))
		case value != nil && f.Xattrs != nil && f.Xattrs[name] == nil:
			f.Xattrs[name] = value
		}
	}
}

// acl returns a header's access list, from its extended attribute or else from its text;
// nil if it has none, or one that says no more than the mode.
func (t *tarImport) acl(h *tar.Header, xattr, record string) ([]byte, error) {
	if value, found := h.PAXRecords[tarfile.XattrPrefix+xattr]; found {
		return []byte(value), nil
	}
	text := h.PAXRecords[record]
	if text == "" {
		return nil, nil
	}
	if len(text) > maxACLText {
		return nil, fmt.Errorf("it has more than %d bytes", maxACLText)
	}
	value, err := attributes.ParseACL(text, func(name string, group bool) int64 { return t.owners.Lookup(name, group) })
	if record == paxACL && len(value) == basicACLSize {
		return nil, nil
	}
	return value, err
}

const (
	// maxACLText bounds the names that one entry of an archive has looked up.
	maxACLText = 64 << 10
	// basicACLSize is the size of a list of only owner, group and others.
	basicACLSize = 4 + 3*8
)

// isHandled reports whether a record is stored in some way, or tells nothing that a file
// has once it is unpacked.
func isHandled(h *tar.Header, record string) bool {
	if name, ok := strings.CutPrefix(record, "LIBARCHIVE.xattr."); ok { // bsdtar writes each twice
		_, twice := h.PAXRecords[tarfile.XattrPrefix+name]
		return twice
	}
	return strings.HasPrefix(record, tarfile.XattrPrefix) || strings.HasPrefix(record, "GNU.") || slices.Contains([]string{
		"path", "linkpath", "size", "uid", "gid", "uname", "gname", "mtime", "atime", "ctime", "charset", "hdrcharset", "comment",
		"SCHILY.dev", "SCHILY.ino", "SCHILY.nlink", "SCHILY.devmajor", "SCHILY.devminor", "SCHILY.filetype",
		"LIBARCHIVE.creationtime", "LIBARCHIVE.symlinktype",
	}, record)
}

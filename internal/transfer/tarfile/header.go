package tarfile

import (
	"archive/tar"
	"strings"
)

// XattrPrefix begins the names of the records that hold extended attributes.
const XattrPrefix = "SCHILY.xattr."

// EscapeXattr spells the name of an extended attribute as GNU tar does: the name of a record
// ends at the first "=".
func EscapeXattr(name string) string {
	return strings.NewReplacer("%", "%25", "=", "%3D").Replace(name)
}

// UnescapeXattr undoes EscapeXattr.
func UnescapeXattr(name string) string {
	return strings.NewReplacer("%25", "%", "%3D", "=").Replace(name)
}

// IsSparse reports whether an entry is sparse, in the GNU format or one of the PAX formats.
func IsSparse(h *tar.Header) bool {
	return h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.map"] != ""
}

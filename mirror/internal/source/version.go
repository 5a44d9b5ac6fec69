package source

import (
	"errors"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// ErrReplaced reports that the object version which a read or download began with has been overwritten or deleted.
var ErrReplaced = errors.New("the object was replaced or deleted while it was read")

// IsStrongETag reports whether etag is neither empty nor weak, and so identifies exactly one sequence of bytes.
func IsStrongETag(etag string) bool { return etag != "" && !strings.HasPrefix(etag, "W/") }

// SameVersion reports whether a and b describe the same object version, so that bytes read under each may be
// combined.
func SameVersion(a, b objectstore.ObjectMeta) bool {
	return a.ETag == b.ETag && a.Size == b.Size && (a.ETag != "" || a.LastModified.Equal(b.LastModified))
}

// Differs reports whether two descriptions of an object show different versions.
func Differs(a, b objectstore.ObjectMeta) bool {
	return a.Size != b.Size || a.ETag != "" && b.ETag != "" && a.ETag != b.ETag ||
		a.Version != "" && b.Version != "" && a.Version != b.Version
}

// IsObjectChanged reports whether the error of a ranged GET with If-Match shows that the object has changed since
// the download began.
func IsObjectChanged(err error) bool {
	return errors.Is(err, objectstore.ErrPrecondition) || errors.Is(err, objectstore.ErrInvalidRange)
}

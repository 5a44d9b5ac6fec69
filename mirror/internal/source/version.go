package source

import (
	"errors"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// ErrReplaced says that the remote no longer has the version that a read or a download began with.
var ErrReplaced = errors.New("the object was replaced or deleted while it was read")

// IsStrong reports whether an ETag stands for exactly one sequence of bytes.
func IsStrong(etag string) bool { return etag != "" && !strings.HasPrefix(etag, "W/") }

// SameVersion reports whether bytes of the two may be put together.
func SameVersion(a, b objectstore.ObjectMeta) bool {
	return a.ETag == b.ETag && a.Size == b.Size && (a.ETag != "" || a.LastModified.Equal(b.LastModified))
}

// Differs reports whether two descriptions of an object show different versions.
func Differs(a, b objectstore.ObjectMeta) bool {
	return a.Size != b.Size || a.ETag != "" && b.ETag != "" && a.ETag != b.ETag ||
		a.Version != "" && b.Version != "" && a.Version != b.Version
}

// IsChanged reports whether a ranged GET under If-Match says that the object is
// not the one that the download began with.
func IsChanged(err error) bool {
	return errors.Is(err, objectstore.ErrPrecondition) || errors.Is(err, objectstore.ErrInvalidRange)
}

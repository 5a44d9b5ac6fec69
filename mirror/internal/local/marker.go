package local

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// markerPrefix begins the name of a marker file: an empty file whose presence means that a copy may be stale.
const markerPrefix = "STALE."

// AllPaths takes the place of a path for the general marker, which puts every copy in doubt.
const AllPaths objectstore.Path = ""

// NewMarkerName returns a unique name for a marker file of path, which may be [AllPaths].
func NewMarkerName(path objectstore.Path) string {
	name := markerPrefix + rand.Text()
	if path == AllPaths {
		return name
	}
	return name + "." + markerDigest(path)
}

func markerDigest(path objectstore.Path) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:])
}

// MarkedBy returns a function that reports whether one of the named marker files puts the copy of a path in doubt.
func MarkedBy(markers []string) func(objectstore.Path) bool {
	digests := map[string]bool{}
	for _, name := range markers {
		_, digest, _ := strings.Cut(strings.TrimPrefix(name, markerPrefix), ".")
		if len(digest) != hex.EncodedLen(sha256.Size) {
			return func(objectstore.Path) bool { return true }
		}
		digests[digest] = true
	}
	return func(path objectstore.Path) bool { return len(digests) > 0 && digests[markerDigest(path)] }
}

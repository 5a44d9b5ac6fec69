package fileindex

import (
	"fmt"
	"strings"
)

// The end of an index's name, and what follows it while the index is written.
const (
	suffix    = ".index"
	newSuffix = ".new-"
)

// Name returns the name of one of a database's indexes.
func Name(identity string, which [8]byte) string {
	return fmt.Sprintf("%s-%x%s", identity, which, suffix)
}

// IsName reports whether a name is that of an index, finished or not.
func IsName(name string) bool {
	name, _, _ = strings.Cut(name, newSuffix)
	name, ok := strings.CutSuffix(name, suffix)
	return ok && len(name) > 16 && strings.Trim(name, "0123456789abcdef-") == ""
}

// StagedPath returns the path of the index that lists what an import with the index at path has stored, but not committed.
func StagedPath(path string) string { return strings.TrimSuffix(path, suffix) + "-0" + suffix }

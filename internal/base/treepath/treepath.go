// Package treepath has what several layers need to know of paths in a database's tree.
package treepath

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// Compare orders paths as a walk does: by names, not by bytes, so that a
// directory's contents follow it immediately.
func Compare(a, b string) int {
	for i := 0; i < len(a) && i < len(b); i++ {
		if a[i] == b[i] {
			continue
		}
		if a[i] == '/' {
			return -1
		}
		if b[i] == '/' {
			return 1
		}
		return cmp.Compare(a[i], b[i])
	}
	return cmp.Compare(len(a), len(b))
}

// Within reports whether a path is another, or lies beneath it. Both begin with a slash, and top may end with one.
func Within(at, top string) bool {
	rest, ok := strings.CutPrefix(at, strings.TrimSuffix(top, "/"))
	return top == "/" || ok && (rest == "" || rest[0] == '/')
}

// Topmost returns some paths in sorted order, each once, without those whose directory is among them.
func Topmost(paths []string) []string {
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	return slices.DeleteFunc(slices.Clone(paths), func(at string) bool {
		_, withDirectory := slices.BinarySearch(paths, path.Dir(at))
		return withDirectory
	})
}

// Package treepath has what several layers need to know of paths in a database's tree.
package treepath

import "cmp"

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

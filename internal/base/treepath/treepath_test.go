package treepath

import (
	"slices"
	"strings"
	"testing"
)

// Paths are ordered name by name: a directory's contents follow it immediately, even if
// another name continues with a byte that sorts before the slash.
func TestCompareOrdersAsAWalkDoes(t *testing.T) {
	walk := []string{"", "a", "a/b", "a/b/c", "a/b!", "a!", "a!/x", "a-b", "ab", "b"}
	for i, first := range walk {
		for j, second := range walk {
			got := Compare(first, second)
			if got < 0 != (i < j) || got > 0 != (i > j) {
				t.Errorf("Compare(%q, %q) = %d", first, second, got)
			}
		}
	}
	byNames := slices.Clone(walk)
	slices.SortFunc(byNames, func(a, b string) int {
		return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
	})
	if !slices.Equal(byNames, walk) {
		t.Errorf("the walk is not in the order of names: %q", byNames)
	}
}

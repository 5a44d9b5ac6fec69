package lint

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// "make ci" runs every test, and "make release-check" or "make long" those with a mark again. So the one way to belong
// to no tier is to skip without the long runs' variable, and to lack the mark by which the Makefile finds such tests.
func TestEveryTestBelongsToATier(t *testing.T) {
	function := regexp.MustCompile(`(?ms)^func (\w+)\([^\n]*\{\n.*?^\}`)
	skipsUnlessLong := regexp.MustCompile(`(?i)if (!long|os\.Getenv\([^)]*long[^)]*\) (== ""|!= "1"))[^\n]*\n\s*t\.Skip`)
	tree, seen := os.DirFS("../../.."), 0
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{"bin", ".git", "node_modules"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		for _, found := range function.FindAllStringSubmatch(string(source), -1) {
			seen++
			if skipsUnlessLong.MatchString(found[0]) && !strings.Contains(found[0], "need.Long(t)") {
				t.Errorf("%s: no tier runs %s; let the test call need.BeforeRelease instead", name, found[1])
			}
		}
		return err
	})
	if err != nil || seen < 1000 {
		t.Errorf("looked at %d functions: %v", seen, err)
	}
}

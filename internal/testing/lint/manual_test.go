package lint

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestEveryExampleOfAGuideHasATest refuses a block of code that no test would run.
func TestEveryExampleOfAGuideHasATest(t *testing.T) {
	root := os.DirFS("../../..")
	everywhere := " go sh console python js " // examples/manual_test.go, and e2e/tutorials
	once := map[string]string{
		"docs/c.md":      " c  ",        // cmd/libstardust: the program, and its output
		"docs/mirror.md": " toml rust ", // e2e/rust
		"docs/serve.md":  " nginx ",     // cmd/stardust
	}
	block := regexp.MustCompile("(?ms)^```(\\w*)\n.*?^```$")
	for _, page := range written(root, "README.md docs/*.md docs/reference/queries.md") {
		seen := make(map[string]bool)
		for _, found := range block.FindAllStringSubmatch(read(t, root, page), -1) {
			language := " " + found[1] + " "
			if !strings.Contains(everywhere, language) && (seen[language] || !strings.Contains(once[page], language)) {
				t.Errorf("%s: no test runs\n%s", page, found[0])
			}
			seen[language] = true
		}
	}
}

// written returns the pages that match some patterns, without the generated one.
func written(root fs.FS, patterns string) (pages []string) {
	for pattern := range strings.FieldsSeq(patterns) {
		matches, _ := fs.Glob(root, pattern) // the patterns are valid
		for _, page := range matches {
			if page != "docs/reference/commands.md" {
				pages = append(pages, page)
			}
		}
	}
	return pages
}

func read(t *testing.T, root fs.FS, name string) string {
	t.Helper()
	text, err := fs.ReadFile(root, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

package lint

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestTheManualKeepsItsBudgets counts words as wc does. A page that is full makes room by leaving out
// or by saying a thing once. The generated reference of commands has no budget.
func TestTheManualKeepsItsBudgets(t *testing.T) {
	root := os.DirFS("../../..")
	for _, budget := range []struct {
		pages       string
		each, total int
	}{
		{"README.md", 900, 900},
		{"docs/*.md docs/tutorials/*.md docs/reference/*.md bindings/README.md", 2500, 30000},
		{"CHANGELOG.md", 5000, 5000},
	} {
		total := 0
		for _, page := range written(root, budget.pages) {
			words := len(strings.Fields(read(t, root, page)))
			total += words
			if words > budget.each {
				t.Errorf("%s has %d words, and may have %d", page, words, budget.each)
			}
		}
		if total == 0 || total > budget.total {
			t.Errorf("%s have %d words, and may have %d", budget.pages, total, budget.total)
		}
	}
	_, tables, _ := strings.Cut(read(t, root, "docs/limits.md"), "\n## ")
	limits := strings.Count(tables, "\n| ") - 2*strings.Count(tables, "\n| --- ")
	if limits > 25 {
		t.Errorf("docs/limits.md has %d limits, and may have 25", limits)
	}
}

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

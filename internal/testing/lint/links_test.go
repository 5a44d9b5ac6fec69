package lint

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestLinksBetweenPagesLeadSomewhere follows the relative links of the documentation to
// their files and headings.
func TestLinksBetweenPagesLeadSomewhere(t *testing.T) {
	root := os.DirFS("../../..")
	link := regexp.MustCompile(`\]\(([^:#)\s]*)(?:#([^)\s]+))?\)`)
	followed := 0
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md"} {
		pages, _ := fs.Glob(root, pattern) // the patterns are valid
		for _, page := range pages {
			for _, found := range link.FindAllStringSubmatch(prose(t, root, page), -1) {
				target, anchor := path.Join(path.Dir(page), found[1]), found[2]
				if found[1] == "" {
					target = page
				}
				followed++
				if _, err := fs.Stat(root, target); err != nil {
					t.Errorf("%s: %v", page, err)
				} else if anchor != "" && !slices.Contains(anchors(prose(t, root, target)), anchor) {
					t.Errorf("%s: %s has no heading #%s", page, target, anchor)
				}
			}
		}
	}
	if followed < 100 {
		t.Errorf("only %d links were followed", followed)
	}
}

// prose returns a page without its blocks of code.
func prose(t *testing.T, root fs.FS, page string) string {
	t.Helper()
	text, err := fs.ReadFile(root, page)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```.*?```").ReplaceAllString(string(text), "")
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(text string) (names []string) {
	dropped := regexp.MustCompile(`[^\pL\pN _-]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return names
}

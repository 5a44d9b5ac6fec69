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
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md", "bindings/*.md", "client/*/*.md"} {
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

// TestPagesThatTheSourceNamesExist looks at messages, comments and scripts. Test data may name any file.
func TestPagesThatTheSourceNamesExist(t *testing.T) {
	root := os.DirFS("../../..")
	page := regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	source := regexp.MustCompile(`\.(go|h|hpp|c|cpp|py|js|ts|rs|sh|mk|yml|service)$|^Makefile$`)
	skipped := []string{".git", "bin", "build", "dist", "node_modules", "target", "testdata"}
	samples := []string{"internal/gateway/web/page_test.go"} // its database has a directory "docs"
	named := 0
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		case entry.IsDir() || !source.MatchString(name) || slices.Contains(samples, name):
			return nil
		}
		text := read(t, root, name)
		if !strings.Contains(text, "docs/") {
			return nil
		}
		for _, target := range page.FindAllString(text, -1) {
			named++
			if _, err := fs.Stat(root, target); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		return nil
	})
	if err != nil || named < 50 {
		t.Errorf("%d pages were named: %v", named, err)
	}
}

// prose returns a page without its blocks of code.
func prose(t *testing.T, root fs.FS, page string) string {
	t.Helper()
	return regexp.MustCompile("(?s)```.*?```").ReplaceAllString(read(t, root, page), "")
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(text string) (names []string) {
	dropped := regexp.MustCompile(`[^\pL\pN _-]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return names
}

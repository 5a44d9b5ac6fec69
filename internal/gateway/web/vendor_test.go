package web_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The page's vendored files match npm's byte for byte, at the versions pinned in
// e2e/page/package.json.
func TestVendoredFilesAreThoseOfNpm(t *testing.T) {
	for name, from := range map[string]string{
		"highlight.js":        "@highlightjs/cdn-assets/es/highlight.min.js",
		"highlight.LICENSE":   "@highlightjs/cdn-assets/LICENSE",
		"jsdiff.js":           "diff/dist/diff.min.js",
		"jsdiff.LICENSE":      "diff/LICENSE",
		"markdown-it.js":      "markdown-it/dist/browser/markdown-it.esm.min.mjs",
		"markdown-it.LICENSE": "markdown-it/LICENSE",
		"papaparse.js":        "papaparse/papaparse.min.js",
		"papaparse.LICENSE":   "papaparse/LICENSE",
	} {
		t.Run(name, func(t *testing.T) {
			from := filepath.Join("..", "..", "..", "e2e", "page", "node_modules", from)
			if _, err := os.Stat(filepath.Dir(from)); err != nil {
				t.Skipf("%v (make deps, with npm)", err)
			}
			ours, errOurs := os.ReadFile(filepath.Join("static", "vendor", name))
			theirs, errTheirs := os.ReadFile(from)
			if err := errors.Join(errOurs, errTheirs); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(ours, theirs) {
				t.Errorf("%s is another: copy %s over it", name, from)
			}
		})
	}
}

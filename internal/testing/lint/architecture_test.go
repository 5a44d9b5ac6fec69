package lint

import (
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestArchitectureNamesEveryPackage checks that the table in docs/design/architecture.md names
// every package by its path or last element, except those that are only part of one
// other package.
func TestArchitectureNamesEveryPackage(t *testing.T) {
	need.Ask(t, need.Go)
	page, err := os.ReadFile("../../../docs/design/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("go", "list", "-find", module+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	named := func(name string) bool {
		return strings.Contains(string(page), "`"+name+"`")
	}
	for p := range strings.FieldsSeq(string(out)) {
		folder := strings.TrimPrefix(strings.TrimPrefix(p, module), "/")
		top, _, _ := strings.Cut(folder, "/")
		if folder != "" && !named(folder) && !named(path.Base(folder)) &&
			!(named(top) && (top == "e2e" || top == "tools" || top == "examples")) && !strings.Contains(folder, "/internal/") {
			t.Errorf("%s is not in docs/design/architecture.md", folder)
		}
	}
}

package lint

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The ways in which the source gives an error its code: a constant, a field, or an argument.
var codeInSource = regexp.MustCompile(`(?:\b[cC]ode(?:[A-Z]\w*)? *(?::|=|:=)|newProblem\([\w.]+,|refuse\(w, r, [\w.]+,) +"([a-z][a-z_]+)"`)

func TestTheTableOfErrorCodesIsComplete(t *testing.T) {
	root := os.DirFS("../../..")
	listed := make(map[string]bool)
	row := regexp.MustCompile("(?m)^\\| (`.*`) \\| .+ \\| .+ \\|$") // with a cause, and what to do
	for _, found := range row.FindAllStringSubmatch(read(t, root, "docs/reference/errors.md"), -1) {
		for code := range strings.SplitSeq(found[1], ", ") {
			listed[strings.Trim(code, "`")] = true
		}
	}

	used := make(map[string]bool)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && strings.Contains(" .git bin build testdata node_modules ", " "+entry.Name()+" "):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		for _, found := range codeInSource.FindAllStringSubmatch(read(t, root, path), -1) {
			used[found[1]] = true
			if !listed[found[1]] {
				t.Errorf("%s has the code %s, which the table lacks", path, found[1])
			}
		}
		return nil
	})
	if err != nil || len(used) == 0 {
		t.Fatalf("found %d codes: %v", len(used), err)
	}
	for code := range listed {
		if !used[code] {
			t.Errorf("the table has the code %s, which no error has", code)
		}
	}
}

package lint

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// required returns the versions of modules that a go.mod names.
func required(t *testing.T, folder string) map[string]string {
	t.Helper()
	cmd := exec.Command("go", "mod", "edit", "-json")
	cmd.Dir = "../../../" + folder
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Require []struct{ Path, Version string }
	}
	if err := json.Unmarshal(out, &file); err != nil {
		t.Fatal(err)
	}
	versions := make(map[string]string)
	for _, r := range file.Require {
		versions[r.Path] = r.Version
	}
	return versions
}

// TestServersForTestsShareOurVersions checks that dependencies compiled for this
// module, such as Amazon's SDK, need not be recompiled for the test servers. Azure's
// SDK is held back here: see docs/design/decisions/libraries.md.
func TestServersForTestsShareOurVersions(t *testing.T) {
	need.Ask(t, need.Go)
	ours := required(t, "")
	for _, folder := range []string{"tools/versitygw", "tools/s3suite", "tools/fakegcs"} {
		shared := 0
		for path, version := range required(t, folder) {
			own, both := ours[path]
			if both && own != version && !strings.HasPrefix(path, "github.com/Azure/") {
				t.Errorf("%s has %s %s, and this module %s: go get the later one in both", folder, path, version, own)
			}
			if both {
				shared++
			}
		}
		if shared == 0 {
			t.Errorf("%s has nothing in common with this module", folder)
		}
	}
}

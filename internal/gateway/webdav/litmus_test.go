package webdav_test

import (
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// unsupported lists the litmus tests that fail: encoding/xml accepts a namespace declaration
// that XML forbids, and there are no shared locks.
var unsupported = []string{"propfind_invalid2", "lock_shared"}

func TestLitmusFindsNothingNew(t *testing.T) {
	program := need.Program(t, need.Litmus)
	w := run(t, nil, nil)
	cmd := exec.CommandContext(t.Context(), program, "-k", w.base+"/")
	cmd.Dir = t.TempDir()          // for its logs
	out, _ := cmd.CombinedOutput() // the known failures make it fail
	passed := len(regexp.MustCompile(`(?m)pass$`).FindAll(out, -1))
	for _, failed := range regexp.MustCompile(`(\w+)\.+ FAIL .*`).FindAllSubmatch(out, -1) {
		if !slices.Contains(unsupported, string(failed[1])) {
			t.Errorf("%s", failed[0])
		}
	}
	if passed < 70 {
		t.Errorf("only %d tests passed:\n%s", passed, out)
	}
	t.Logf("%d tests passed", passed)
}

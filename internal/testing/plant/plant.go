// Package plant shows that a test can fail: it plants a bug in the source, for one run of the
// go command, and expects the test to notice.
package plant

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Bug is a wrong text in place of a right one.
type Bug struct {
	// File is relative to the package of the test. It must have Right once.
	File, Right, Wrong string
}

// Check fails unless a test of the caller's package, run with the bug, fails with a message that
// begins with "seed N: ", or in a subtest with a seed for its name.
// Without [need.LongVariable] it only checks that the bug still fits the source.
func (b Bug) Check(t *testing.T, test string) {
	t.Helper()
	overlay := b.overlay(t)
	if os.Getenv(need.LongVariable) == "" {
		return
	}
	out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-failfast", "-overlay", overlay, "-run", "^"+test+"$", ".").CombinedOutput()
	violation := regexp.MustCompile(`seed \d+: .{1,160}|--- FAIL: \w+/\d+`).Find(out)
	if err == nil || violation == nil {
		t.Fatalf("not caught: %v\n%s", err, out)
	}
	t.Logf("caught by %s", violation) // tools/planted.sh looks for these words
}

// overlay returns the path of an overlay for the go command, in which the file has the bug.
func (b Bug) overlay(t *testing.T) string {
	t.Helper()
	source, err := os.ReadFile(b.File)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), b.Right); n != 1 {
		t.Fatalf("%s has %q %d times: adapt the bug to the code", b.File, b.Right, n)
	}
	dir := t.TempDir()
	planted, overlay := filepath.Join(dir, filepath.Base(b.File)), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {b.File: planted}})
	err = errors.Join(err,
		os.WriteFile(planted, []byte(strings.Replace(string(source), b.Right, b.Wrong, 1)), 0o600),
		os.WriteFile(overlay, replace, 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	return overlay
}

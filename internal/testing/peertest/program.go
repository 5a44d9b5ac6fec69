package peertest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Program returns the command line's program, built from this source. Go keeps what
// "go run" links, so that only the first test waits for the linker.
func Program(t testing.TB) string {
	t.Helper()
	need.Ask(t, need.Go)
	need.NotOnWindows(t, "the program is copied by cp, and stopped by a signal")
	path := filepath.Join(t.TempDir(), "stardust")
	if out, err := exec.CommandContext(t.Context(), "go", "run", "-exec", "cp", "github.com/stardustdb/stardust/cmd/stardust", path).CombinedOutput(); err != nil {
		t.Fatalf("building the program: %v\n%s", err, out)
	}
	return path
}

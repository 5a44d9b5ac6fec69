package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAFileSyncedOnAMountReachesAnotherReplica(t *testing.T) {
	need.Ask(t, need.FUSE)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "m"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir, "mount", "one", "m", "--upstream", "file:bucket")
	p.expect(t, "mounted one on m")
	out, err := scriptOutput(t, dir, "echo written >m/f; sync m/f; stardust clone file:bucket two >/dev/null; stardust cat two f")
	if err != nil || out != "written\n" {
		t.Errorf("the clone has %q, %v", out, err)
	}
	if err := p.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code, stderr := p.end(t); code != ui.ExitOK {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

package kit

import (
	"bytes"
	"os/exec"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Release returns a new directory with the source of a commit, or only with some of its paths.
// It skips the test in a checkout without the history.
func Release(t testing.TB, commit string, paths ...string) (dir string) {
	t.Helper()
	need.Ask(t, need.Git)
	root := need.Program(t, need.History)
	dir = t.TempDir()
	archive := Run(t, exec.Command("git", append([]string{"-c", "safe.directory=*", "-C", root, "archive", commit}, paths...)...))
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(archive)
	Run(t, unpack)
	return dir
}

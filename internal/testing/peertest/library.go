package peertest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// Make runs the project's Makefile, and returns the directory of what it built. All tests share that directory, and
// take turns there. Go leaves a file alone that is current, so only the first test waits for the linker.
func Make(t testing.TB, arguments ...string) (built string) {
	t.Helper()
	need.Ask(t, need.Go, need.CC, need.Make)
	root := filepath.Dir(strings.TrimSpace(string(kit.Run(t, exec.Command("go", "env", "GOMOD")))))
	built = filepath.Join(root, "bin", "_built")
	kit.Must(t, os.MkdirAll(built, 0o755))
	lock, err := os.Create(filepath.Join(built, "lock"))
	kit.Must(t, err)
	defer lock.Close()
	kit.Must(t, system.Lock(lock))
	cmd := exec.CommandContext(t.Context(), "make", append(arguments, "BUILD=bin/_built")...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "MAKEFLAGS=", "CGO_ENABLED=1")
	kit.Run(t, cmd)
	return built
}

// Library returns the shared C library for Linux, built from this source. Tests must not change the file.
func Library(t testing.TB) string {
	t.Helper()
	return filepath.Join(Make(t, "shared"), "libstardust.so.2")
}

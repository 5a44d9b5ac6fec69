package packages

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// user works in a new directory, which has only the file "in". The PATH has only the given programs.
type user struct {
	*testing.T
	dist, dir string
	env       []string
}

func newUser(t *testing.T, programs ...string) *user {
	u := &user{T: t, dist: os.Getenv("STARDUST_DIST"), dir: t.TempDir()}
	if u.dist == "" {
		t.Skip("make packages builds what this tests")
	}
	path := t.TempDir()
	for _, program := range programs {
		kit.Must(t, os.Symlink(program, filepath.Join(path, filepath.Base(program))))
	}
	u.env = []string{"PATH=" + path, "HOME=" + t.TempDir()}
	u.copy(os.Args[0], "in") // a real file of some megabytes
	return u
}

func (u *user) copy(from, to string) {
	u.Helper()
	kit.Run(u, exec.Command("cp", from, filepath.Join(u.dir, to)))
}

// built returns the one file of the release that matches a pattern.
func (u *user) built(pattern string) string {
	u.Helper()
	found, err := filepath.Glob(filepath.Join(u.dist, pattern))
	if len(found) != 1 {
		u.Fatalf("%s matches %q: %v", pattern, found, err)
	}
	return found[0]
}

func (u *user) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(u.Context(), program, args...)
	cmd.Dir, cmd.Env = u.dir, u.env
	return cmd
}

func (u *user) run(program string, args ...string) {
	u.Helper()
	kit.Run(u, u.command(program, args...))
}

// fails expects a command to fail with a text in its output.
func (u *user) fails(text, program string, args ...string) {
	u.Helper()
	out, err := u.command(program, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), text) {
		u.Errorf("%s %q: %v, want a failure with %q\n%s", program, args, err, text, out)
	}
}

func (u *user) read(name string) []byte {
	u.Helper()
	data, err := os.ReadFile(filepath.Join(u.dir, name))
	kit.Must(u, err)
	return data
}

func (u *user) write(name, text string) {
	u.Helper()
	kit.Must(u, os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o644))
}

// wantCopy expects a file to equal "in".
func (u *user) wantCopy(name string) {
	u.Helper()
	if !bytes.Equal(u.read(name), u.read("in")) {
		u.Errorf("%s differs from what was stored", name)
	}
}

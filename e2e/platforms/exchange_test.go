package platforms

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// command returns a command for one of the programs that tools/test-platforms.sh builds.
func command(t *testing.T, dir, program string, args ...string) *exec.Cmd {
	t.Helper()
	args = append([]string{filepath.Join(built(t), program)}, args...)
	switch filepath.Ext(program) {
	case ".exe":
		args = append([]string{need.Program(t, need.Wine)}, args...)
	case ".arm64":
		args = append([]string{need.Program(t, need.QEMU)}, args...)
	}
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	return cmd
}

func built(t *testing.T) string {
	need.NotOnWindows(t, "it starts Wine and qemu-user from Linux")
	dir := os.Getenv("STARDUST_PLATFORMS")
	if dir == "" {
		t.Skip("make test-platforms runs it")
	}
	return dir
}

var must = kit.Must

// visitor is a running visitor.
type visitor struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// visit starts a visitor, whose first line must contain a text.
func visit(t *testing.T, want string, cmd *exec.Cmd) visitor {
	t.Helper()
	input, err := cmd.StdinPipe()
	must(t, err)
	output, err := cmd.StdoutPipe()
	must(t, err, cmd.Start())
	v := visitor{cmd, input}
	t.Cleanup(v.kill)
	line, err := bufio.NewReader(output).ReadString('\n')
	if !strings.Contains(line, want) {
		t.Fatalf("%v said %q, %v; want %q", cmd.Args, line, err, want)
	}
	return v
}

func (v visitor) kill() {
	_, _ = v.input.Write([]byte{0})
	_ = v.cmd.Wait()
}

func (v visitor) close() error { return errors.Join(v.input.Close(), v.cmd.Wait()) }

func TestAFileMovesBetweenSystemsWithTheLogOfAKilledWriter(t *testing.T) {
	const linux, windows, arm = "visitor", "visitor.exe", "visitor.arm64"
	for file, route := range map[string][]string{
		"plain":     {windows, linux, arm, linux, windows, arm, windows},
		"encrypted": {arm, linux, windows, linux, arm, windows},
	} {
		dir := t.TempDir()
		var names []string
		for i, program := range route {
			names = append([]string{fmt.Sprint("é", i)}, names...)
			visit(t, "stored", command(t, dir, program, append([]string{file}, names...)...)).kill()
			log, err := os.Stat(filepath.Join(dir, file+"-wal"))
			if err != nil || log.Size() == 0 {
				t.Fatalf("%s left no log: %v", program, err)
			}
			next := t.TempDir()
			must(t, os.CopyFS(next, os.DirFS(dir)))
			dir = next
		}
	}
}

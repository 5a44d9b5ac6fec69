package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// Process 1 gets only the signals that it catches, and inherits all orphans.
func TestReplicateAsProcessOne(t *testing.T) {
	need.Ask(t, need.Namespaces)
	s := newService(t)
	// kill -0 finds a process until somebody has reaped it.
	script := `[ $PPID = 1 ] || exit
		orphan=$(setsid sleep 0 & echo $!)
		while kill -0 $orphan 2>/dev/null; do sleep 0.05; done
		trap 'stardust mkdir db goodbye; exit 5' TERM` + idle
	p := &process{Cmd: exec.CommandContext(t.Context(), "stardust", s.arguments(script)...)}
	p.Dir, p.SysProcAttr = s.dir, need.Apart()
	stderr, err := p.StderrPipe()
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	p.stderr = bufio.NewReader(stderr)
	p.expect(t, "ready")
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 5, "")
	s.mustRestore("goodbye/\n")
}

func TestACommandDoesNotGoOnWithoutItsReplication(t *testing.T) {
	s := newService(t)
	p := s.start(`trap 'echo stopped >&2; exit' TERM` + idle)
	p.expect(t, "ready")
	s.signal(p, syscall.SIGKILL)
	s.mustEnd(p, -1, "stopped")
}

// The command reads the terminal and gets Ctrl-C. Afterwards the script around it reads the terminal again.
func TestReplicateLendsItsTerminal(t *testing.T) {
	s := newService(t)
	keyboard, tty := newTerminal(t)
	args := s.arguments(`read name; trap 'stardust mkdir db $name; exit 5' INT` + idle)
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", `stardust "$@"; echo "code $?"; read more; echo "then $more"`, "sh"}, args...)...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = s.dir, tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	err := cmd.Start()
	_ = tty.Close() // so that the screen ends with the command
	if err != nil {
		t.Fatal(err)
	}
	screen := &process{Cmd: cmd, stderr: bufio.NewReader(keyboard)}
	for _, step := range []string{"typed\n ready", "\x03 code 5", "this\n then this"} {
		keys, shown, _ := strings.Cut(step, " ")
		if _, err := keyboard.WriteString(keys); err != nil {
			t.Fatal(err)
		}
		screen.expect(t, shown)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	s.mustRestore("typed/\n")
}

func TestWhatRootRestoresBelongsToTheOwnerOfItsDirectory(t *testing.T) {
	need.AlsoAsRoot(t)
	if os.Geteuid() != 0 {
		t.Skip("it takes root")
	}
	const owner = 4321
	s := newService(t)
	kit.Must(t, os.Chown(s.dir, owner, owner))
	s.mustEnd(start(t, s.dir, "replicate", "made/db", s.url, "--", "true"), 0, "")
	for _, name := range []string{"made", "made/db"} {
		info, err := os.Stat(filepath.Join(s.dir, name))
		if err != nil || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
	}
}

package main

import (
	"bufio"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAMistypedPassphraseIsAskedForAgain(t *testing.T) {
	need.NoRace(t)
	t.Setenv(open.PassphraseVariable, "")
	dir := t.TempDir()
	if code, _, stderr := stardustCommand(t, dir, "create", "db", "--encrypt", "--passphrase-file", saved(t, "right")); code != 0 {
		t.Fatal(stderr)
	}
	for answers, want := range map[string]int{"wrong right": ui.ExitOK, "one two three": ui.ExitFailed} {
		keyboard, tty := newTerminal(t)
		cmd := exec.CommandContext(t.Context(), "stardust", "ls", "db")
		cmd.Dir, cmd.Stdin, cmd.Stderr = dir, tty, tty
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		err := cmd.Start()
		_ = tty.Close() // so that the screen ends with the command
		if err != nil {
			t.Fatal(err)
		}
		screen := bufio.NewReader(keyboard)
		for i, answer := range strings.Fields(answers) {
			if prompt, err := screen.ReadString(':'); err != nil || strings.Contains(prompt, "Wrong passphrase") != (i > 0) {
				t.Fatalf("prompt %d is %q, %v", i+1, prompt, err)
			}
			if _, err := keyboard.WriteString(answer + "\n"); err != nil {
				t.Fatal(err)
			}
		}
		rest, _ := screen.ReadString(0) // all of it
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != want || strings.Contains(rest, "wrong passphrase") != (want != ui.ExitOK) {
			t.Errorf("%s: %v, after %q", answers, err, rest)
		}
	}
}

package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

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

// newTerminal returns both ends of a pseudo-terminal.
func newTerminal(t *testing.T) (keyboard, tty *os.File) {
	t.Helper()
	need.Ask(t, need.Terminal)
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keyboard.Close() })
	if err := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	return keyboard, tty
}

// One Ctrl-C ends a command that asks for a secret. Nothing is made, and the terminal
// shows what is typed again.
func TestInterruptEndsAPrompt(t *testing.T) {
	t.Setenv(open.PassphraseVariable, "")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := stardustCommand(t, dir, "create", "db", "--encrypt", "--passphrase-file", "secret"); code != 0 {
		t.Fatal(stderr)
	}
	for command, answers := range map[string][]string{
		"ls db":                 {"\x03"},
		"key add db":            {"secret\n", "half\x03"},
		"create new --encrypt":  {"secret\n", "\x03"},
		"user add accounts ann": {"\x03"},
	} {
		t.Run(command, func(t *testing.T) {
			keyboard, tty := newTerminal(t)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // a deaf prompt waits forever
			defer cancel()
			cmd := exec.CommandContext(ctx, "stardust", strings.Fields(command)...)
			cmd.Dir, cmd.Stdin, cmd.Stderr = dir, tty, tty
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			err := cmd.Start()
			_ = tty.Close() // so that the screen ends with the command
			if err != nil {
				t.Fatal(err)
			}
			screen := bufio.NewReader(keyboard)
			for _, answer := range answers {
				if _, err := screen.ReadString(':'); err != nil {
					t.Errorf("no prompt: %v", err)
				} else if _, err := keyboard.WriteString(answer); err != nil {
					t.Error(err)
				}
			}
			rest, _ := screen.ReadString(0) // all of it
			if err := cmd.Wait(); cmd.ProcessState.ExitCode() != ui.ExitInterrupted || strings.Contains(rest, "half") {
				t.Errorf("%v, after %q", err, rest)
			}
			if state, err := unix.IoctlGetTermios(int(keyboard.Fd()), unix.TCGETS); err != nil || state.Lflag&unix.ECHO == 0 {
				t.Errorf("the terminal was left without echo (%v)", err)
			}
		})
	}
	if open.Exists(filepath.Join(dir, "new")) {
		t.Error("the interrupted create left a database")
	}
}

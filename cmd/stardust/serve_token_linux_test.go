package main

import (
	"bufio"
	"os/exec"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestATerminalGetsAnAddressThatLogsIn(t *testing.T) {
	t.Parallel()
	screen, tty := newTerminal(t)
	server := exec.CommandContext(t.Context(), "stardust", "serve", "db", "--listen", "127.0.0.1:0")
	server.Dir, server.Stderr = t.TempDir(), tty
	kit.Must(t, server.Start(), tty.Close())
	t.Cleanup(func() { _ = server.Wait() }) // the test's context has ended it
	login := ""
	for lines := bufio.NewScanner(screen); login == "" && lines.Scan() && !strings.Contains(lines.Text(), "programs need"); {
		_, login, _ = strings.Cut(strings.TrimSpace(lines.Text()), "to log in, open ")
	}
	address, _, hasToken := strings.Cut(login, "?")
	if !hasToken {
		t.Fatalf("the login address is %q", login)
	}
	browser := newBrowser(t)
	visit(t, browser, 401, address+"v1/info")
	visit(t, browser, 200, login)
	visit(t, browser, 200, address+"v1/info")
}

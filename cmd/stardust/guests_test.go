package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// succeeds runs a command line of plain words, and returns its output.
func succeeds(t *testing.T, dir, line string) string {
	t.Helper()
	code, stdout, stderr := stardustCommand(t, dir, strings.Fields(line)...)
	if code != 0 {
		t.Fatalf("%s: exit code %d, %s", line, code, stderr)
	}
	return stdout
}

func startServer(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	p := start(t, dir, append([]string{"serve", "db", "--listen", "127.0.0.1:0"}, args...)...)
	p.expect(t, "serving db at")
	t.Cleanup(func() { kill(p) })
	return p
}

func kill(p *process) {
	_ = p.Process.Kill() // it may have ended
	_ = p.Wait()
}

func saveFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCommandsSayTheSameBesideAServer(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	alone, beside := t.TempDir(), filepath.Join(t.TempDir(), strings.Repeat("long", 50))
	for _, dir := range []string{alone, beside} {
		saveFiles(t, dir, map[string]string{"in/a": "first", "in/d/secret": "hidden words", "new": "second"})
	}
	server := serveSocket(t, filepath.Join(beside, "db"))
	for _, line := range []string{
		"import db in /in", "tag db one", "put db new /in/a", "mkdir db /x", "mv db /in/d /x/d", "rm db /missing", "rm -r db /x",
		"restore db /in/d --at one", "tag db -d one", "forget db --path secret --path d", "forget db --keep-last 1", "find db", "cat db /in/a",
	} {
		code, want, _ := stardustCommand(t, alone, strings.Fields(line)...)
		if got, stdout, stderr := stardustCommand(t, beside, strings.Fields(line)...); got != code || withoutRates(stdout) != withoutRates(want) {
			t.Errorf("%s: exit code %d, %q %q; alone %d, %q", line, got, stdout, stderr, code, want)
		}
	}
	if code, text := fetch(t, server, http.MethodGet, "/dav/in/a", ""); code != http.StatusOK || text != "second" {
		t.Errorf("the server has %d %q", code, text)
	}
	succeeds(t, beside, "compact db")
	succeeds(t, beside, "check db")
	if data, err := os.ReadFile(filepath.Join(beside, "db")); err != nil || bytes.Contains(data, []byte("hidden words")) {
		t.Errorf("the purged content is in the file, or %v", err)
	}
}

// withoutRates drops the line of an import that says how long it took.
func withoutRates(output string) string {
	if strings.HasPrefix(output, "Imported") {
		_, output, _ = strings.Cut(output, "\n")
	}
	output, _, _ = strings.Cut(output, "the newest at") // the clock goes on between the two
	return output
}

func TestAServerAppliesThePolicyThatACommandSaves(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	server := serveSocket(t, filepath.Join(dir, "db"))
	succeeds(t, dir, "forget db --keep-within 1s --save")
	for i := range 3 {
		fetch(t, server, http.MethodPut, "/dav/f", fmt.Sprint("version ", i))
	}
	waitForOnePayload(t, dir, 9)
}

func TestAGuestNeedsItsOwnKey(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"right": "one passphrase", "wrong": "another"})
	succeeds(t, dir, "create db --encrypt --passphrase-file right")
	startServer(t, dir, "--passphrase-file", "right")
	succeeds(t, dir, "put db right /f --passphrase-file right")
	if code, _, stderr := stardustCommand(t, dir, "rm", "db", "/f", "--passphrase-file", "wrong"); code != 1 || !strings.Contains(stderr, "passphrase") {
		t.Errorf("with a wrong key: exit code %d, %q", code, stderr)
	}
}

func TestKillsOfAHolderAndItsGuest(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"small": "acknowledged"})
	data := make([]byte, 24<<20) // more than an upload buffers
	_, _ = rand.Read(data)
	upload := func() *process {
		p := start(t, dir, "put", "db", "-", "/unfinished")
		if _, err := p.stdin.Write(data); err != nil {
			t.Fatal(err)
		}
		return p
	}
	holder := startServer(t, dir)
	kill(upload())
	succeeds(t, dir, "put db small /1")

	p := upload()
	_ = p.Process.Signal(syscall.SIGINT) // the exit code shows it
	if code, stderr := p.end(t); code != 130 {
		t.Errorf("an interrupted guest: exit code %d, %q", code, stderr)
	}

	p = upload()
	succeeds(t, dir, "put db small /2")
	kill(holder)
	holder = startServer(t, dir)
	_ = p.stdin.Close() // the exit code shows it
	if code, stderr := p.end(t); code != 1 || !strings.Contains(stderr, "has ended") {
		t.Errorf("a guest without its holder: exit code %d, %q", code, stderr)
	}
	succeeds(t, dir, "put db small /3")
	kill(holder)

	succeeds(t, dir, "put db small /4")
	succeeds(t, dir, "check db")
	if names := succeeds(t, dir, "ls db"); names != "1\n2\n3\n4\n" {
		t.Errorf("the database has %q", names)
	}
}

func TestWatchAppliesThePolicy(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"in/f": "first"})
	succeeds(t, dir, "create db")
	succeeds(t, dir, "forget db --keep-last 1 --save")
	succeeds(t, dir, "import db in --time 2020-01-01")
	saveFiles(t, dir, map[string]string{"in/f": "the second"})
	succeeds(t, dir, "import db in --time "+time.Now().AddDate(0, 0, -2).Format(time.DateOnly))
	p := start(t, dir, "watch", "db", "in")
	defer kill(p)
	waitForOnePayload(t, dir, 10)
}

// waitForOnePayload waits until the database has nothing but one payload of a size.
func waitForOnePayload(t *testing.T, dir string, size int) {
	t.Helper()
	want := fmt.Sprintf(`"payloads":1,"payloadBytes":%d,`, size)
	kit.Eventually(t, "the old versions are gone", func() bool { return strings.Contains(succeeds(t, dir, "info db --json"), want) })
}

func TestWatchGoesOnBesideAGuestThatWaits(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "db")
	dismissing, dismiss := context.WithCancel(t.Context())
	e := newEnv()
	e.Err = io.Discard
	session := watchSession{e: e, file: file, dismissing: dismissing}
	var guest *stardust.DB
	err := session.run(t.Context(), true, func(*open.Session) (err error) {
		options := e.Options(false)
		options.Guest = true
		guest, err = stardust.Open(file, options)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer guest.Close()
	err = session.run(t.Context(), false, func(s *open.Session) error {
		_, _, err := s.Tree.MakeDirectories("by watch")
		return err
	})
	_, _, byGuest := guest.Tree().MakeDirectories("by watch/by the guest")
	dismiss()
	if err := errors.Join(err, byGuest, session.wait()); err != nil {
		t.Error(err)
	}
}

func TestS3RequestsAreLoggedWithTheirKey(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	w := newWorld(t, "log")
	w.s3(w.accounts[1], http.MethodGet, "/team/f", "") // refused, but signed
	w.stop()
	w.stop = func() {}
	if log := w.requests.String(); !strings.Contains(log, "service=s3 user=inbox") {
		t.Errorf("the log has %q", log)
	}
}

package main

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

func TestASidecarServesAndEndsWhileItsLogIsStalled(t *testing.T) {
	p := start(t, upstreamDir(t, "a"), "mirror", "serve", "--upstream", "./up", "--dir", "m", "--listen", "127.0.0.1:0", "--anonymous", "--verbose")
	s := &served{process: p, t: t, http: http.DefaultClient, drained: make(chan struct{})}
	close(s.drained) // nobody reads what follows the address
	t.Cleanup(s.stop)
	for address := regexp.MustCompile(`http://127\.0\.0\.1:\d+`); s.url == ""; {
		line, err := p.stderr.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		s.url = address.FindString(line)
	}
	long := strings.Repeat("directory/", 90) + "key"
	for range 1500 { // their log is more than a pipe holds
		s.unsigned("HEAD", long)
	}
	status := s.unsigned("PUT", "new")
	code := s.terminate()
	if status != http.StatusOK || code != 0 {
		t.Errorf("PUT: %d; exit code %d", status, code)
	}
}

// A frozen disk would hold a command that did.
func TestBesideASidecarNoCommandOpensLockForWriting(t *testing.T) {
	dir := upstreamDir(t, "a")
	serveMirror(t, dir, "--upstream", "./up").waitReady()
	watch, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(watch)
	_, err = syscall.InotifyAddWatch(watch, filepath.Join(dir, "m", "LOCK"), syscall.IN_CLOSE_WRITE)
	if err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]int{"status": 0, "verify": 0, "scan": 0, "evict --all": 0, "warm": 1} {
		code, _, stderr := stardustCommand(t, dir, strings.Fields("mirror "+command+" --upstream ./up --dir m")...)
		events, _ := syscall.Read(watch, make([]byte, 1024))
		if code != want || events > 0 {
			t.Errorf("%s: exit code %d, %q; opened for writing: %v", command, code, stderr, events > 0)
		}
	}
}

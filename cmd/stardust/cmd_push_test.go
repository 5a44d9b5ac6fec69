package main

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestPushFollows checks that push follows another process's commits, reports metrics,
// and exits successfully when interrupted.
func TestPushFollows(t *testing.T) {
	need.NotOnWindows(t, need.NoSignals)
	dir := t.TempDir()
	put := func(name string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "stardust", "put", "db", name, "/")
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	put("first")
	p := start(t, dir, "push", "db", "file:bucket", "--follow", "--every", "10ms", "--metrics", "127.0.0.1:0")
	line, err := p.stderr.ReadString('\n')
	_, url, ok := strings.Cut(strings.TrimSpace(line), "metrics at ")
	if err != nil || !ok {
		t.Fatalf("%q, %v", line, err)
	}
	pushed := func(revision string) {
		t.Helper()
		kit.Eventually(t, "revision "+revision+" is pushed", func() bool {
			answer, err := http.Get(url)
			kit.Must(t, err)
			defer answer.Body.Close()
			page, err := io.ReadAll(answer.Body)
			kit.Must(t, err)
			return strings.Contains(string(page), "\nstardust_bucket_pushed_revision "+revision+"\n")
		})
	}
	pushed("2")
	put("second")
	pushed("4")
	if err := p.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if code, stderr := p.end(t); code != 0 || strings.Count(p.stdout.String(), "Pushed 1 transaction") != 2 {
		t.Errorf("exit code %d, %q, and it said %q", code, stderr, p.stdout.String())
	}
}

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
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

func TestAPushThatNeitherFailsNorEndsIsLogged(t *testing.T) {
	began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	now := began
	var said []string
	log := lagLog{name: "bucket", now: func() time.Time { return now }}
	log.say = func(format string, args ...any) {
		said = append(said, fmt.Sprint(now.Sub(began), ": ", fmt.Sprintf(format, args...)))
	}
	log.onStatus(bucketdb.Status{Since: began})
	for range 80 {
		now = now.Add(time.Second)
		log.tick()
	}
	log.onStatus(bucketdb.Status{Report: new(bucketdb.Report), Pushed: 7})
	now = now.Add(time.Hour)
	log.tick()
	want := []string{
		"10s: bucket has been behind since 2030-01-01T00:00:00Z: still pushing",
		"1m10s: bucket has been behind since 2030-01-01T00:00:00Z: still pushing",
		"1m20s: bucket has caught up, to revision 7",
	}
	if !slices.Equal(said, want) {
		t.Errorf("%q", said)
	}
}

// A clone creates a file and reports it, even if there was nothing to copy.
func TestACloneIsNeverNothing(t *testing.T) {
	for _, test := range []struct {
		label  string
		report bucketdb.Report
		want   string
	}{
		{"clone", bucketdb.Report{}, "Cloned there, which has no commits so far: the new file is empty."},
		{"clone", bucketdb.Report{Revision: 7}, "Cloned there, up to revision 7."},
		{"pull", bucketdb.Report{Revision: 7}, "Nothing to pull: it is the same as there, at revision 7."},
	} {
		if got := replicationSummary(test.label, "", "there", &test.report); got != test.want {
			t.Errorf("%s, not %s", got, test.want)
		}
	}
}

package slatedb_test

import (
	"bytes"
	"context"
	"encoding/json"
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

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

const (
	sidecarAccess = "sidecar-access"
	sidecarSecret = "sidecar-secret"
	bucket        = "upstream"
)

// sidecar is a sidecar process, which can be killed and started again at the same
// address.
type sidecar struct {
	t        *testing.T
	program  string
	upstream *s3test.Server
	address  string
	dir      string
	flags    []string
	process  *exec.Cmd
	log      *bytes.Buffer
}

func startSidecar(t *testing.T, program string, upstream *s3test.Server, dir string, flags ...string) *sidecar {
	t.Helper()
	s := &sidecar{t: t, program: program, upstream: upstream, address: peertest.Address(t), dir: dir, flags: flags}
	s.start()
	t.Cleanup(func() {
		s.kill()
		if t.Failed() {
			t.Logf("the sidecar's log ends with:\n%s", tail(s.log.String()))
		}
	})
	return s
}

func (s *sidecar) start() {
	s.t.Helper()
	url := "s3://" + bucket + "?path-style=true&region=" + s3test.Region + "&endpoint=" + s.upstream.Endpoint
	args := []string{"mirror", "serve", "--upstream", url, "--dir", s.dir, "--listen", s.address}
	if !slices.Contains(s.flags, "--policy") {
		args = append(args, "--policy", "slatedb", "--root", "db", "--compactions-poll", "300ms", "--scan-interval", "2s")
	}
	args = append(args, s.flags...)
	s.process = exec.CommandContext(s.t.Context(), s.program, args...)
	s.process.Env = append(os.Environ(),
		"AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey,
		"STARDUST_ACCESS_KEY_ID="+sidecarAccess, "STARDUST_SECRET_ACCESS_KEY="+sidecarSecret)
	if s.log == nil {
		s.log = new(bytes.Buffer)
	}
	s.process.Stderr = s.log
	if err := s.process.Start(); err != nil {
		s.t.Fatal(err)
	}
	eventually(s.t, "the sidecar is ready", func() bool { return s.page("readyz") != "" })
}

// kill is kill -9.
func (s *sidecar) kill() {
	_ = s.process.Process.Kill() // it may have ended
	_ = s.process.Wait()
}

// stop asks the sidecar to exit, which it must do cleanly.
func (s *sidecar) stop() {
	s.t.Helper()
	if err := s.process.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	if err := s.process.Wait(); err != nil {
		s.t.Errorf("the sidecar did not end well: %v", err)
	}
}

func (s *sidecar) page(name string) string {
	s.t.Helper()
	return page(s.t, s.address, name)
}

// page returns a page's text, or "" if it is unavailable.
func page(t *testing.T, address, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/"+name, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth(sidecarAccess, sidecarSecret)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return ""
	}
	return string(text)
}

// counters are what the status page counts.
type counters struct {
	State    string `json:"state"`
	Objects  int    `json:"objects"`
	Counters struct {
		Heals           int `json:"heals"`
		Hits            int `json:"hits"`
		ReadThroughs    int `json:"readThroughs"`
		DownloadedBytes int `json:"downloadedBytes"`
		NotLocal        int `json:"notLocal"`
		Evictions       int `json:"evictions"`
		ScanRemoved     int `json:"scanRemoved"`
	} `json:"counters"`
	Queued  int `json:"queuedDownloads"`
	Pending int `json:"pendingEvictions"`
	Busy    int `json:"busyPaths"`
}

func (s *sidecar) counters() (c counters) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(s.page("status.json")), &c); err != nil {
		s.t.Fatalf("status: %v", err)
	}
	return c
}

func (s *sidecar) endpoint() string { return "http://" + s.address }

// worker starts a SlateDB whose endpoint is the sidecar.
func (s *sidecar) worker() *worker {
	return newWorker(s.t, s.endpoint(), sidecarAccess, sidecarSecret)
}

// localObjects returns the files of the local copies, keyed by object path.
func (s *sidecar) localObjects() map[string]string {
	s.t.Helper()
	metas, err := filepath.Glob(filepath.Join(s.dir, "*.obj.meta"))
	if err != nil {
		s.t.Fatal(err)
	}
	objects := make(map[string]string)
	for _, name := range metas {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // evicted meanwhile
		}
		var meta struct{ Path string }
		if err := json.Unmarshal(text, &meta); err != nil || meta.Path == "" {
			s.t.Errorf("%s: no path in it: %v", name, err)
			continue
		}
		objects[meta.Path] = strings.TrimSuffix(name, ".meta")
	}
	return objects
}

var eventually = kit.Eventually

func tail(text string) string {
	if len(text) > 4000 {
		return text[len(text)-4000:]
	}
	return text
}

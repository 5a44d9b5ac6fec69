//go:build unix

package load

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/logtest"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// Environment variables.
const (
	phaseVariable = "STARDUST_LOAD"
)

// The key of S3 clients.
const (
	accessKey = "loadkey"
	secretKey = "loadsecret"
)

// phase is how long each load lasts.
func phase(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv(phaseVariable)
	if text == "" {
		return 5 * time.Second
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// server is a real "stardust serve".
type server struct {
	t    *testing.T
	cmd  *exec.Cmd
	base string // its address, with a slash at the end
	log  logtest.Log

	mu   sync.Mutex
	most int64 // peak memory, in bytes
	stop chan struct{}
	done sync.WaitGroup
}

// start builds the program and serves a new database.
func start(t *testing.T) *server {
	t.Helper()
	return serve(t, filepath.Join(t.TempDir(), "db"))
}

func serve(t *testing.T, db string) *server {
	t.Helper()
	return serveBy(t, exec.Command(peertest.Program(t), "serve", db, "--listen", "127.0.0.1:0", "--anonymous", "--max-connections", "1000"))
}

func serveBy(t *testing.T, cmd *exec.Cmd) *server {
	t.Helper()
	s := &server{t: t, cmd: cmd, stop: make(chan struct{})}
	s.cmd.Env = append(os.Environ(), "STARDUST_ACCESS_KEY_ID="+accessKey, "STARDUST_SECRET_ACCESS_KEY="+secretKey)
	said, err := s.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(said)
	for s.base == "" && lines.Scan() {
		if _, at, ok := strings.Cut(lines.Text(), " at "); ok {
			s.base = at
		}
	}
	if s.base == "" {
		t.Fatalf("serve told no address: %v; %v", s.cmd.Wait(), lines.Err())
	}
	go func() { _, _ = io.Copy(&s.log, said) }() // until it ends
	s.done.Go(s.watch)
	t.Cleanup(s.end)
	return s
}

// watch samples the server's memory use.
func (s *server) watch() {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		text, err := os.ReadFile("/proc/" + strconv.Itoa(s.cmd.Process.Pid) + "/status")
		if err != nil {
			return
		}
		if m := regexp.MustCompile(`VmRSS:\s+(\d+) kB`).FindSubmatch(text); m != nil {
			n, _ := strconv.ParseInt(string(m[1]), 10, 64)
			s.mu.Lock()
			s.most = max(s.most, n<<10)
			s.mu.Unlock()
		}
	}
}

// memory returns the server's peak memory since the last call.
func (s *server) memory() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	most := s.most
	s.most = 0
	return most
}

func (s *server) end() {
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	if err := s.cmd.Wait(); err != nil {
		s.t.Errorf("serve ended: %v", err)
	}
	close(s.stop)
	s.done.Wait()
}

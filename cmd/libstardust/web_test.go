package main_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// webService is the workers of a program in testdata/web, and what their clients were told.
type webService struct {
	t            *testing.T
	command, env []string
	path         string
	uploads      atomic.Int64
	given        sync.Map // the content of each number
}

// webWorker has a port of its own, so that only its own end excuses an error.
type webWorker struct {
	*exec.Cmd
	address string
	ended   atomic.Bool
	stored  atomic.Int64
}

func TestWebServicesGoOnBesideAStalledClient(t *testing.T) {
	need.BeforeRelease(t) // its turn lasts 30 seconds
	l := install(t)
	l.stallsAClient = true
	t.Run("FastAPI", l.testFastAPI)
	t.Run("Express", l.testExpress)
}

func (l *library) testFastAPI(t *testing.T) {
	packages := "PYTHONPATH=" + need.Program(t, need.FastAPI) + ":../../bindings/python"
	found := []string{packages, "STARDUST_LIBRARY=" + l.installed("lib/libstardust.so")}
	runIn(t, ".", found, need.Program(t, need.PythonData), "-B", "-m", "unittest", "test_fastapi")
	l.testWebService(t, packages, need.Program(t, need.PythonData), "-B", "testdata/web/service.py")
}

func (l *library) testExpress(t *testing.T) {
	need.Ask(t, need.Koffi)
	l.testWebService(t, "NODE_PATH="+filepath.Dir(need.Program(t, need.Express)), need.Program(t, need.Node), "testdata/web/service.js")
}

func (l *library) testWebService(t *testing.T, packages string, command ...string) {
	s := &webService{t: t, command: command, path: filepath.Join(t.TempDir(), "db")}
	s.env = append(os.Environ(), packages, "STARDUST_LIBRARY="+l.installed("lib/libstardust.so"))
	s.fill()
	workers := []*webWorker{s.start(), s.start(), s.start(), s.start()}

	var clients sync.WaitGroup
	for _, route := range []string{"/whole", "/streamed"} { // more than a pool has threads
		for range 100 {
			clients.Go(func() { s.upload(workers[1], route) })
		}
		clients.Wait()
	}

	ctx, stop := context.WithCancel(t.Context())
	defer clients.Wait()
	defer stop()
	for _, w := range workers {
		clients.Go(func() { s.visit(ctx, w) })
	}
	for _, signal := range []os.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		s.interruptCompaction(l.installed("bin/stardust"))
		s.awaitUploads(workers)
		holder := s.holderOf(workers)
		workers[holder].ended.Store(true)
		kit.Must(t, workers[holder].Process.Signal(signal))
		_ = workers[holder].Wait() // the signal has ended it
		next := s.start()
		workers[holder] = next
		clients.Go(func() { s.visit(ctx, next) })
		s.awaitUploads(workers)
	}
	if l.stallsAClient {
		stalled := s.beginUpload(workers[0])
		s.awaitUploads(workers)
		_ = stalled.Close()
	}
	stop()
	clients.Wait()
	s.verify()
}

// fill makes tables that take a moment to rewrite.
func (s *webService) fill() {
	db, tree, err := stardust.OpenTree(s.path, nil)
	kit.Must(s.t, err)
	_, err = tree.Transact(func(b *stardust.Batch) error {
		for i := range 3000 {
			_ = b.WriteFile(fmt.Sprint("/file", i), fmt.Append(nil, i), nil) // the commit has the error
		}
		return b.WriteFile("/next", []byte("0"), nil)
	})
	kit.Must(s.t, err, db.Close())
}

func (s *webService) start() *webWorker {
	w := &webWorker{Cmd: exec.CommandContext(s.t.Context(), s.command[0], append(s.command[1:], s.path)...)}
	w.Env, w.Stderr = s.env, s.t.Output()
	out, err := w.StdoutPipe()
	kit.Must(s.t, err, w.Start())
	s.t.Cleanup(func() { _ = w.Wait() }) // the test's context kills it
	var port string
	_, err = fmt.Fscan(out, &port)
	kit.Must(s.t, err)
	w.address = "127.0.0.1:" + port
	return w
}

func (s *webService) holderOf(workers []*webWorker) (index int) {
	kit.Eventually(s.t, "a worker that holds the file", func() bool {
		db, err := stardust.Open(s.path, nil)
		locked, isHeld := errors.AsType[*container.LockedError](err)
		if !isHeld {
			kit.Must(s.t, err, db.Close())
			return false
		}
		index = slices.IndexFunc(workers, func(w *webWorker) bool { return int64(w.Process.Pid) == locked.Holder.PID })
		return index >= 0
	})
	return index
}

// visit uploads, and hangs up on some uploads, until ctx or the worker ends.
func (s *webService) visit(ctx context.Context, w *webWorker) {
	for ctx.Err() == nil && !w.ended.Load() && !s.t.Failed() {
		s.upload(w, "/streamed")
		s.upload(w, "/whole")
		half := s.beginUpload(w)
		_ = clock.Sleep(ctx, 50*time.Millisecond)
		_ = half.Close()
	}
}

// beginUpload sends half of one.
func (s *webService) beginUpload(w *webWorker) io.Closer {
	conn, err := net.Dial("tcp", w.address)
	if err != nil {
		return io.NopCloser(nil) // the next upload reports it
	}
	_, _ = io.WriteString(conn, "PUT /streamed HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8\r\n\r\nhalf")
	return conn
}

const uploadSize = 80_000

func (s *webService) upload(w *webWorker, route string) {
	content := strings.Repeat(fmt.Sprintf("%08d", s.uploads.Add(1)), uploadSize/8)
	request, _ := http.NewRequestWithContext(s.t.Context(), http.MethodPut, "http://"+w.address+route, strings.NewReader(content))
	request.Header.Set("Content-Type", "application/octet-stream")
	request.Close = true
	response, err := (&http.Client{Timeout: 3 * time.Minute}).Do(request)
	var answer []byte
	if err == nil {
		defer response.Body.Close()
		answer, err = io.ReadAll(response.Body)
	}
	if err != nil && w.ended.Load() {
		return
	}
	if err != nil || response.StatusCode != http.StatusOK {
		s.t.Errorf("%s of worker %d: %s, %v", route, w.Process.Pid, answer, err)
		return
	}
	_, twice := s.given.Swap(string(answer), content)
	if twice {
		s.t.Errorf("number %s was given twice", answer)
	}
	w.stored.Add(1)
}

func (s *webService) awaitUploads(workers []*webWorker) {
	for _, w := range workers {
		before := w.stored.Load()
		kit.Eventually(s.t, "a worker goes on writing", func() bool { return w.stored.Load() > before+2 || s.t.Failed() })
	}
}

// interruptCompaction presses Ctrl-C later and later, until a compaction gets through.
func (s *webService) interruptCompaction(program string) {
	run(s.t, program, "forget", s.path, "--keep-last", "1")
	for delay := 20 * time.Millisecond; ; delay += delay / 4 {
		compact := exec.CommandContext(s.t.Context(), program, "compact", s.path)
		var said strings.Builder
		compact.Stderr = &said
		kit.Must(s.t, compact.Start())
		timer := time.AfterFunc(delay, func() { _ = compact.Process.Signal(os.Interrupt) })
		err := compact.Wait()
		timer.Stop()
		if err == nil {
			return
		}
		const interrupted = 130
		if compact.ProcessState.Exited() && compact.ProcessState.ExitCode() != interrupted {
			s.t.Fatalf("compact: %v: %s", err, &said)
		}
	}
}

// verify wants a whole upload for each number, and the client's own where it was told the number.
func (s *webService) verify() {
	db, tree, err := stardust.OpenTree(s.path, &stardust.Options{ReadOnly: true})
	kit.Must(s.t, err)
	defer db.Close()
	next, err := tree.ReadFile("/next")
	kit.Must(s.t, err)
	count, _ := strconv.Atoi(string(next))
	for number := range count {
		got, err := tree.ReadFile(fmt.Sprint("/uploads/", number))
		want, told := s.given.LoadAndDelete(strconv.Itoa(number))
		isAnothers := told && string(got) != want
		if len(got) != uploadSize || isAnothers {
			s.t.Errorf("upload %d has %d bytes, %.8q: %v", number, len(got), got, err)
		}
	}
	for number := range s.given.Range {
		s.t.Errorf("number %s was given, and the next is %d", number, count)
	}
	report, err := db.Check(s.t.Context(), nil)
	if err != nil || len(report.Problems) > 0 {
		s.t.Errorf("check: %+v, %v", report, err)
	}
	s.t.Logf("%d uploads", count)
}

func (l *library) createBucket(t *testing.T, url string) {
	cmd := exec.CommandContext(t.Context(), l.installed("bin/stardust"), "create", url)
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+t.TempDir())
	kit.Run(t, cmd)
}

func (l *library) testPythonBehindAnotherMachine(t *testing.T) {
	program, url, path := l.installed("bin/stardust"), "file://"+t.TempDir(), filepath.Join(t.TempDir(), "db")
	l.createBucket(t, url)
	cmd := exec.CommandContext(t.Context(), program, "replicate", "--live", "--stale-reads", "--every", "1h", path, url, "--",
		need.Program(t, need.PythonData), "-B", "testdata/behind.py", program, url, path)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+need.Program(t, need.Django)+":../../bindings/python",
		"STARDUST_LIBRARY="+l.installed("lib/libstardust.so"), "XDG_CACHE_HOME="+t.TempDir())
	kit.Run(t, cmd)
}

func (l *library) testConsistentReads(t *testing.T) {
	under := func(t *testing.T, packages, interpreter, script string) {
		path, url := filepath.Join(t.TempDir(), "db"), "file://"+t.TempDir()
		l.createBucket(t, url)
		cmd := exec.CommandContext(t.Context(), l.installed("bin/stardust"), "replicate", "--live", path, url, "--", interpreter, script, path)
		cmd.Env = append(os.Environ(), "PYTHONPATH="+packages, "PYTHONDONTWRITEBYTECODE=1",
			"STARDUST_LIBRARY="+l.installed("lib/libstardust.so"), "XDG_CACHE_HOME="+t.TempDir())
		kit.Run(t, cmd)
	}
	t.Run("Python", func(t *testing.T) {
		under(t, need.Program(t, need.Django)+":../../bindings/python", need.Program(t, need.PythonData), "testdata/consistent.py")
	})
	t.Run("Node", func(t *testing.T) {
		need.Ask(t, need.Koffi)
		under(t, "", need.Program(t, need.Node), "testdata/consistent.js")
	})
}

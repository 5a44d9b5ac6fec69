package workers

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

var must = kit.Must

// buildWorker returns the path of the worker's program.
func buildWorker(t *testing.T) string {
	worker := filepath.Join(t.TempDir(), "worker")
	kit.Run(t, exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", worker, "./worker"))
	return worker
}

// service is a database and what its workers have acknowledged.
type service struct {
	*testing.T
	dir, file string
	writes    atomic.Int64

	mu     sync.Mutex
	counts map[string]int
}

// newService returns one whose versions expire after a second.
func newService(t *testing.T) *service {
	s := &service{T: t, dir: t.TempDir(), counts: make(map[string]int)} // on a disk, where flushes take time
	s.file = filepath.Join(s.dir, "db")
	db, _, err := stardust.OpenTree(s.file, nil)
	must(t, err)
	must(t, cmp.Or(db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Second}), db.Close()))
	return s
}

// await fails the test unless something comes true.
func (s *service) await(what string, isTrue func() bool) {
	s.Helper()
	kit.Eventually(s.T, what, func() bool { return s.Failed() || isTrue() })
	if s.Failed() {
		s.Fatal("gave up on ", what)
	}
}

// process is a running worker or command.
type process struct {
	cmd     *exec.Cmd
	lines   atomic.Int64
	stopped atomic.Bool
	ended   chan struct{}
	err     error // once it has ended
}

// start runs a command line, and notes its flushes. apart gives it namespaces of its own, as a container has.
func (s *service) start(apart bool, line ...string) *process {
	trace := []string{"-D", "-f", "--seccomp-bpf", "-qq", "-e", "trace=fsync,fdatasync", "-e", "signal=none", "-A", "-o", filepath.Join(s.dir, "flushes")}
	p := &process{cmd: exec.Command(need.Program(s, need.Strace), append(trace, line...)...), ended: make(chan struct{})}
	if apart {
		p.cmd.SysProcAttr = need.Apart()
	}
	var said bytes.Buffer
	p.cmd.Stderr = &said
	out, err := p.cmd.StdoutPipe()
	must(s.T, cmp.Or(err, p.cmd.Start()))
	go func() {
		defer close(p.ended)
		for lines := bufio.NewScanner(out); lines.Scan(); p.lines.Add(1) {
			s.acknowledge(lines.Text())
		}
		p.err = p.cmd.Wait()
		if p.cmd.ProcessState.ExitCode() > 0 || p.err != nil && !p.stopped.Load() {
			s.Errorf("%s: %v\n%s", line, p.err, &said)
		}
	}()
	s.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

func (p *process) stop(how os.Signal) {
	p.stopped.Store(true)
	_ = p.cmd.Process.Signal(how) // it may have ended
	<-p.ended
}

// acknowledge notes a worker's line. A kill can hide the line of a count, but no count comes twice.
func (s *service) acknowledge(line string) {
	var path string
	var count int
	_, err := fmt.Sscan(line, &path, &count)
	if err != nil || path[0] != '/' {
		return // a command's
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if count <= s.counts[path] {
		s.Errorf("%s counts %d after %d", path, count, s.counts[path])
	}
	s.counts[path] = count
	s.writes.Add(1)
}

// awaitWork waits until each of the workers has written some more.
func (s *service) awaitWork(workers ...*process) {
	s.Helper()
	for _, worker := range workers {
		enough := worker.lines.Load() + 12
		s.await(fmt.Sprint("the writes of ", worker.cmd.Args), func() bool { return worker.lines.Load() >= enough })
	}
}

// flushesOfAWrite watches a thousand writes.
func (s *service) flushesOfAWrite() float64 {
	flushes := func() int {
		trace, err := os.ReadFile(filepath.Join(s.dir, "flushes"))
		must(s.T, err)
		return bytes.Count(trace, []byte("sync("))
	}
	flushed, written := flushes(), s.writes.Load()
	s.await("a thousand writes", func() bool { return s.writes.Load() >= written+1000 })
	return float64(flushes()-flushed) / float64(s.writes.Load()-written)
}

// awaitExpiry waits until the revision that is the latest now is forgotten.
func (s *service) awaitExpiry() {
	s.Helper()
	db, tree, err := stardust.OpenTree(s.file, &stardust.Options{ReadOnly: true})
	must(s.T, err)
	defer db.Close()
	written, err := nodes.Resolve(tree, "/0/0")
	must(s.T, err)
	s.await("expiry", func() bool {
		_, err := db.AsOf(written.Revision)
		return err != nil
	})
}

// wantEveryCount checks the file once all have ended.
func (s *service) wantEveryCount() {
	db, tree, err := stardust.OpenTree(s.file, nil)
	must(s.T, err)
	defer db.Close()
	for path, acknowledged := range s.counts {
		text, err := tree.ReadFile(path)
		var stored int
		_, _ = fmt.Sscan(string(text), &stored)
		if err != nil || stored < acknowledged {
			s.Errorf("%s has %d, but %d was acknowledged: %v", path, stored, acknowledged, err)
		}
	}
	report, err := db.Check(s.Context(), nil)
	if err != nil || len(report.Problems) > 0 {
		s.Errorf("check: %+v, %v", report, err)
	}
}

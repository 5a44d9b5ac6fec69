package workers

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

func TestWorkers(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.Strace, need.Namespaces)
	worker := buildWorker(t)
	t.Run("are restarted in turn", func(t *testing.T) { restartInTurn(newService(t), worker) })
	t.Run("take over from each other", func(t *testing.T) {
		t.Setenv("WORKER_TAKES_TURNS", "1")
		takeOverInTurn(newService(t), worker)
	})
}

// Each worker begins as a guest, sees its holder killed or stopped, and becomes the holder.
func takeOverInTurn(s *service, worker string) {
	holder := s.start(false, worker, s.file, "0")
	s.awaitWork(holder)
	for i := range 4 {
		guest := s.start(false, worker, s.file, strconv.Itoa(i+1))
		s.awaitWork(guest, holder)
		holder.stop([]os.Signal{syscall.SIGKILL, syscall.SIGTERM}[i/2])
		s.awaitWork(guest)
		holder = guest
	}
	holder.stop(syscall.SIGTERM)
	s.wantEveryCount()
}

func restartInTurn(s *service, program string) {
	const restarts = 50
	cli := peertest.Program(s)
	startWorker := func(i int) *process {
		worker := s.start(i == 1 || i == 2, program, s.file, strconv.Itoa(i))
		s.awaitWork(worker)
		return worker
	}
	workers := []*process{startWorker(0), startWorker(1), startWorker(2), startWorker(3)}
	atFirst := s.flushesOfAWrite()
	server := s.serve(cli)
	nightly := s.importNight(cli, 0)

	for turn := range restarts {
		how := []os.Signal{syscall.SIGTERM, syscall.SIGKILL}[turn/6%2]
		switch i := turn % 6; i {
		case 4:
			server.stop(how)
			server = s.serve(cli)
		case 5:
			nightly.stop(syscall.SIGKILL)
			nightly = s.importNight(cli, turn)
		default:
			workers[i].stop(how)
			workers[i] = startWorker(i)
		}
		s.awaitWork(workers...)
	}
	<-nightly.ended
	s.awaitExpiry()
	atLast := s.flushesOfAWrite()
	s.Logf("%d writes; each took %.2f flushes at first, and %.2f at last", s.writes.Load(), atFirst, atLast)
	if atLast > 2*atFirst || atLast > 1 { // the load of the machine changes the size of groups
		s.Error("the writes no longer share their flushes")
	}
	for _, p := range append(workers, server) {
		p.stop(syscall.SIGTERM)
	}
	s.wantEveryCount()
}

// serve starts a server, and writes through it.
func (s *service) serve(cli string) *process {
	socket := filepath.Join(need.FastDir(s), "s")
	server := s.start(false, cli, "serve", s.file, "--listen=", "--socket", socket)
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	defer client.CloseIdleConnections()
	s.await("the server", func() bool {
		request, err := http.NewRequestWithContext(s.Context(), http.MethodPut, "http://stardust/v1/files/served", strings.NewReader(socket))
		must(s.T, err)
		response, err := client.Do(request)
		if err == nil && (response.Body.Close() != nil || response.StatusCode >= 300) {
			s.Fatal("the server answers ", response.Status)
		}
		return err == nil
	})
	return server
}

// importNight starts the import of a directory with new content.
func (s *service) importNight(cli string, night int) *process {
	dir := filepath.Join(s.dir, "source")
	must(s.T, os.MkdirAll(dir, 0o700))
	for i := range 100 {
		must(s.T, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), noise.Bytes(uint64(night*100+i), 50_000), 0o600))
	}
	return s.start(false, cli, "import", "-q", s.file, dir, "/nightly")
}

package admission

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/testing/logtest"
)

// pipes is a listener in memory, with a backlog.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	conn, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (p pipes) Close() error { close(p); return nil }

func (pipes) Addr() net.Addr { return &net.UnixAddr{} }

// world is a server behind a gate of 48 descriptors: 4 for the lobby, and at most 39 for connections.
type world struct {
	t       *testing.T
	gate    *Gate
	backlog pipes
	log     logtest.Log
}

func inWorld(t *testing.T, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, backlog: make(pipes, 1000)}
		w.gate = newGate(48, w.log.Logger(nil))
		server := &http.Server{ReadHeaderTimeout: time.Hour, Handler: http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
			leave, reached := w.gate.Admit(r)
			if leave == nil {
				w.gate.Refuse(answer, r, reached, "client", func(answer http.ResponseWriter) { SlowDown(answer, reached) })
				return
			}
			defer leave()
			_, _ = io.Copy(io.Discard, r.Body)
		})}
		w.gate.Watch(server)
		go func() { _ = server.Serve(w.gate.Listener(w.backlog, nil)) }()
		test(w)
		_ = server.Close()
		time.Sleep(time.Minute) //nolint:forbidigo // in a bubble
		g := w.gate
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.connections+g.files+g.idle.Len()+g.waiting.Len()+g.queued.Len()+g.answered.Len() != 0 {
			t.Errorf("%d connections and %d files are still counted, or some list is not empty", g.connections, g.files)
		}
	})
}

func (w *world) dial(n int) (conns []net.Conn) {
	for range n {
		client, server := net.Pipe()
		w.backlog <- server
		conns = append(conns, client)
	}
	synctest.Wait()
	return conns
}

// ask returns the status of a request without a body, or 0 if the connection is closed.
func (w *world) ask(conn net.Conn, method string) int {
	_, _ = io.WriteString(conn, method+" / HTTP/1.1\r\nHost: x\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body)
	return answer.StatusCode
}

func (w *world) want(status int, conn net.Conn, method, what string) {
	w.t.Helper()
	got := w.ask(conn, method)
	if got != status {
		w.t.Errorf("%s: status %d, want %d", what, got, status)
	}
	synctest.Wait()
}

func TestConnectionsAloneCannotStopUploads(t *testing.T) {
	inWorld(t, func(w *world) {
		conns := w.dial(w.gate.maxConnections + 1)
		w.want(503, conns[len(conns)-1], "GET", "a connection too many")
		w.want(200, conns[0], "PUT", "an upload on an admitted connection")
	})
}

func TestSmallUploadsTakeNoDescriptor(t *testing.T) {
	for size, want := range map[int]int{9: 39, 10: 5} {
		inWorld(t, func(w *world) {
			w.gate.SmallBody = 10
			w.dial(w.gate.maxConnections)
			admitted := 0
			for range w.gate.maxConnections {
				leave, _ := w.gate.Admit(&http.Request{Method: http.MethodPut, ContentLength: int64(size)})
				if leave != nil {
					defer leave()
					admitted++
				}
			}
			if admitted != want {
				t.Errorf("%d uploads of %d bytes were admitted, want %d", admitted, size, want)
			}
		})
	}
}

func TestUploadsQueueForDescriptorsWhileOthersGetAnswers(t *testing.T) {
	for _, connectFirst := range []bool{false, true} {
		inWorld(t, func(w *world) {
			count := w.gate.pool/2 + 3 // the last ones wait in the lobby
			var conns []net.Conn
			if connectFirst { // they wait for files
				count = w.gate.maxConnections
				conns = w.dial(count)
			}
			var uploads sync.WaitGroup
			for i := range count {
				if !connectFirst {
					conns = append(conns, w.dial(1)...)
				}
				conn := conns[i]
				uploads.Go(func() { w.uploadSlowly(conn) })
				synctest.Wait()
			}
			w.want(503, w.dial(1)[0], "GET", "a request that does not queue")
			uploads.Wait()
		})
	}
}

// uploadSlowly makes an upload, which must succeed.
func (w *world) uploadSlowly(conn net.Conn) {
	defer conn.Close()
	_, _ = io.WriteString(conn, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n")
	time.AfterFunc(queueTimeout/2, func() { _, _ = io.WriteString(conn, "x") })
	status, _ := bufio.NewReader(conn).ReadString('\n')
	if !strings.Contains(status, "200") {
		w.t.Errorf("an upload got %q", status)
	}
}

func TestAnIdleConnectionMakesRoomAfterAWhile(t *testing.T) {
	inWorld(t, func(w *world) {
		conns := w.dial(w.gate.maxConnections)
		w.want(200, conns[0], "GET", "the first")
		w.want(200, conns[1], "GET", "the second")
		w.want(503, w.dial(1)[0], "GET", "a new connection at once")
		time.Sleep(minIdleTime) //nolint:forbidigo // in a bubble
		w.want(200, w.dial(1)[0], "GET", "a new connection later")
		w.want(0, conns[0], "GET", "the one that was idle for longest")
		w.want(200, conns[1], "GET", "another")
	})
}

func TestAConnectionInTheLobbyIsServedOnceThereIsRoom(t *testing.T) {
	inWorld(t, func(w *world) {
		conns := w.dial(w.gate.maxConnections + 1)
		_ = conns[0].Close()
		synctest.Wait()
		w.want(200, conns[len(conns)-1], "GET", "the last")
	})
}

func TestASlowClientInAFullLobbyGetsItsAnswer(t *testing.T) {
	inWorld(t, func(w *world) {
		w.dial(w.gate.maxConnections)
		conns := w.dial(3 * w.gate.lobbySize)
		time.Sleep(patience / 2) //nolint:forbidigo // in a bubble
		for _, conn := range conns {
			w.want(503, conn, "GET", "a connection too many")
		}
		if strings.Count(w.log.String(), "ulimit -n") != 1 {
			w.t.Errorf("the log should have one warning: %s", &w.log)
		}
	})
}

func TestSilentConnectionsDoNotHoldUpOthersForLong(t *testing.T) {
	inWorld(t, func(w *world) {
		w.dial(w.gate.maxConnections + 20*w.gate.lobbySize)
		start := time.Now()
		w.want(503, w.dial(1)[0], "GET", "the one behind them")
		if time.Since(start) > 2*patience {
			w.t.Errorf("it waited for %v", time.Since(start))
		}
	})
}

package sidecar

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/logtest"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// Errors of a bucket.
var (
	errSlowDown = objectstore.Throttled(errors.New("SlowDown"), 0)
	errDown     = objectstore.Transient(errors.New("connection refused"), 0)
	errExpired  = errors.Join(objectstore.ErrUnauthenticated, errors.New("ExpiredToken"))
)

// scene is a sidecar over a bucket with the database "db", on a simulated disk and in simulated time.
type scene struct {
	*testing.T
	*Sidecar
	*caller
	bucket *upstream // without faults
	disk   *simfs.FS
	log    logtest.Log
	ssts   []string
	given  Options
	fault  atomic.Pointer[func(op, path string) error]
}

// inScene runs a test, which calls start once it has changed the options and the bucket.
func inScene(t *testing.T, test func(s *scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scene{T: t, bucket: newUpstream(t), disk: simfs.New()}
		s.bucket.load(t, "a-small/db", "db")
		s.ssts = ssts(t, s.bucket)
		s.given = Options{
			Dir: "/mirror", Bucket: "mirror", Anonymous: true, Logger: s.log.Logger(slog.LevelInfo),
			Mirror:   mirror.Options{VFS: s.disk},
			Database: &slatedb.PolicyOptions{Root: new(objectstore.Path("db"))},
			Upstream: storetest.Faulty(s.bucket.Store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) (f storetest.Fault) {
				if fault := s.fault.Load(); fault != nil {
					f.Before = (*fault)(op, string(path))
				}
				return f
			}}),
		}
		test(s)
	})
}

func (s *scene) start() {
	s.Helper()
	var err error
	if s.Sidecar, err = New(s.Context(), s.given); err != nil {
		s.Fatal(err)
	}
	started := s.Sidecar
	s.Cleanup(func() {
		if err := started.Close(context.Background()); err != nil {
			s.Error(err)
		}
	})
	s.caller = callerOf(s.T, s.Sidecar)
}

// keep makes the policy another than the database's.
func (s *scene) keep(policy mirror.Policy, retention *mirror.Retention) {
	s.given.Database, s.given.Policy, s.given.Mirror.Retention = nil, policy, retention
}

// fail makes the calls for paths that contain part fail; a nil error ends that.
func (s *scene) fail(part string, err error) {
	s.fault.Store(new(func(_, path string) error {
		if strings.Contains(path, part) {
			return err
		}
		return nil
	}))
}

// write puts an object of noise into the bucket.
func (s *scene) write(key string, size int) {
	s.Helper()
	if _, err := s.bucket.Put(s.Context(), objectstore.Path(key), objectstore.Bytes(noise.Bytes(uint64(len(key)), size)), nil); err != nil {
		s.Fatal(err)
	}
}

// wantState waits, and then checks the code and the first line of /readyz, and that it has a text.
func (s *scene) wantState(after time.Duration, code int, state, text string) {
	s.Helper()
	pass(after)
	got := s.call(http.MethodGet, "/readyz", nil, nil)
	if got.status != code || !strings.HasPrefix(got.body, state+"\n") || !strings.Contains(got.body, text) {
		s.Fatalf("/readyz: %d %q, want %d %s with %q", got.status, got.body, code, state, text)
	}
	ready := state == "warm" || state == "no database yet"
	if metrics := s.call(http.MethodGet, "/metrics", nil, nil).body; strings.Contains(metrics, "\nstardust_sidecar_ready 1\n") != ready {
		s.Errorf("stardust_sidecar_ready does not agree with %q", state)
	}
}

// read reads an object through the sidecar, which must succeed.
func (s *scene) read(key string) {
	s.Helper()
	want, _, err := objectstore.ReadAll(s.Context(), s.bucket, objectstore.Path(key))
	if got := s.call(http.MethodGet, "/mirror/"+key, nil, nil); err != nil || got.status != http.StatusOK || got.body != string(want) {
		s.Fatalf("%s: %d, %.200q, %v", key, got.status, got.body, err)
	}
}

// The time-outs of real clients: that of a request in Rust's object_store, which SlateDB uses, and
// that of silence in a body in the AWS SDK for C++, which Arrow uses.
const (
	requestTimeout = 30 * time.Second
	silenceTimeout = 3 * time.Second
)

// caller makes requests of a real HTTP server over pipes, which obey simulated time.
type caller struct {
	client http.Client
	// impatient says that silenceTimeout holds before the answer's header too.
	impatient bool
}

// reply is an answer; its status is 0 after a time-out or a broken connection.
type reply struct {
	status int
	body   string
}

func callerOf(t *testing.T, handler http.Handler) *caller {
	listener := &pipes{accepted: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: handler}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	t.Cleanup(func() {
		_ = server.Shutdown(context.Background())
		serving.Wait()
	})
	return &caller{client: http.Client{Timeout: requestTimeout, Transport: &http.Transport{DialContext: listener.dial, DisableKeepAlives: true}}}
}

func (c *caller) call(method, path string, header http.Header, body []byte) reply {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	silence := time.AfterFunc(silenceTimeout, cancel)
	defer silence.Stop()
	if !c.impatient || len(body) > 0 {
		silence.Stop()
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, bytes.NewReader(body))
	if err != nil {
		return reply{body: err.Error()}
	}
	if header != nil {
		r.Header = header
	}
	response, err := c.client.Do(r)
	if err != nil {
		return reply{body: err.Error()}
	}
	defer response.Body.Close()
	var got strings.Builder
	for err == nil {
		silence.Reset(silenceTimeout)
		_, err = io.CopyN(&got, response.Body, 16<<10)
	}
	if err != io.EOF {
		return reply{body: err.Error()}
	}
	return reply{response.StatusCode, got.String()}
}

// pipes is a net.Listener in memory.
type pipes struct {
	accepted chan net.Conn
	closed   chan struct{}
}

func (p *pipes) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case p.accepted <- server:
		return client, nil
	case <-p.closed: // a dial outlives a request that was canceled
		return nil, net.ErrClosed
	}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { close(p.closed); return nil }
func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }

// pass lets simulated time pass.
func pass(d time.Duration) { _ = clock.Sleep(context.Background(), d) }

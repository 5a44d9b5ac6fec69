package objectstore_test

import (
	"context"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
)

func TestBytesThatLeaveTheKernelAreProgress(t *testing.T) {
	t.Parallel()
	const limit, size, steps = 2 * time.Second, 200_000, 50
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for err := error(nil); err == nil; _, err = io.CopyN(io.Discard, r.Body, size/steps) {
			time.Sleep(limit * 2 / steps) //nolint:forbidigo // a slow link
		}
		acceptObject(w, r, size)
	}))
	socket, err := server.Listener.(*net.TCPListener).SyscallConn()
	kit.Must(t, err)
	kit.Must(t, socket.Control(func(fd uintptr) { // so that the bytes wait on the sender's side
		kit.Must(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8192))
	}))
	server.Start()
	defer server.Close()
	var uploads errgroup.Group
	for _, store := range drivers(t, server, limit, objectstore.Bandwidth{}) {
		uploads.Go(func() error {
			whole := silence.WithLimit(t.Context(), limit)
			defer whole.Stop()
			_, err := store.Put(whole, "k", objectstore.Bytes(make([]byte, size)), nil)
			return err
		})
	}
	kit.Must(t, uploads.Wait())
}

// forgetfulServer offers HTTP/2. It answers only on the connections that were first used in the present era,
// and never a request for "lost".
type forgetfulServer struct {
	*httptest.Server
	era     atomic.Int64
	eras    sync.Map       // by the client's address
	meeting sync.WaitGroup // requests for "meet" wait for each other, and so fill the client's pool
	lost    chan struct{}  // gets a value for each request that is not answered
}

func (s *forgetfulServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	era, _ := s.eras.LoadOrStore(r.RemoteAddr, s.era.Load())
	if era != s.era.Load() || filepath.Base(r.URL.Path) == "lost" {
		s.lost <- struct{}{}
		<-r.Context().Done()
		return
	}
	if filepath.Base(r.URL.Path) == "meet" {
		s.meeting.Done()
		s.meeting.Wait()
	}
	beginObject(w, r, 0)
}

func TestARequestAfterASilenceGetsANewConnection(t *testing.T) {
	if !kit.IsChild(t) { // a process reads the trusted certificates only once
		t.Parallel()
		kit.Run(t, kit.Child(t, t.Name()))
		return
	}
	server := &forgetfulServer{lost: make(chan struct{}, 100)}
	server.Server = httptest.NewUnstartedServer(server)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	trusted := filepath.Join(t.TempDir(), "cert.pem")
	kit.Must(t, os.WriteFile(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", trusted)
	t.Setenv("AWS_CA_BUNDLE", trusted)

	stores := drivers(t, server.Server, 5*time.Second, objectstore.Bandwidth{})
	headEach := func(ctx context.Context, path objectstore.Path, times int) (wait func() error) {
		var calls errgroup.Group
		for _, store := range stores {
			for range times {
				calls.Go(func() error {
					_, err := objectstore.Head(ctx, store, path)
					return err
				})
			}
		}
		return calls.Wait
	}
	for _, isCopy := range []bool{true, false} {
		server.meeting.Add(4 * len(stores))
		kit.Must(t, headEach(t.Context(), "meet", 4)())
		server.era.Add(1)
		ctx, cancel := context.WithCancel(t.Context())
		waitForSilent := headEach(ctx, "lost", 1)
		for range stores {
			<-server.lost
		}
		if isCopy {
			kit.Must(t, headEach(silence.Resent(ctx), "k", 1)())
			cancel()
		}
		if waitForSilent() == nil {
			t.Fatal("a dead connection has answered")
		}
		cancel()
		kit.Must(t, headEach(t.Context(), "k", 4)())
	}
}

package server_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
)

// pipes is a network without buffers, on which a test's clock can run.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	c, open := <-p
	if !open {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	p <- theirs
	return ours, nil
}

// slow passes on 16 KiB a second.
type slow struct{ io.Reader }

func (s slow) Read(p []byte) (int, error) {
	<-time.After(time.Second)
	return s.Reader.Read(p[:min(len(p), 16<<10)])
}

func TestOnlyAnIdleClientIsCut(t *testing.T) {
	lender := httptest.NewTLSServer(nil) // of a certificate
	lender.Close()
	roots := x509.NewCertPool()
	roots.AddCert(lender.Certificate())
	for _, version := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
			kit.Must(t, err)
			defer db.Close()
			log, network := new(logtest.Log), make(pipes)
			s := server.NewServer([]*server.Site{server.NewSite(db, nil)}, &server.ServerOptions{
				Stall: 12 * time.Second, Logger: log.Logger(slog.LevelInfo), TLS: &tls.Config{Certificates: lender.TLS.Certificates},
			})
			ctx, stop := context.WithCancel(t.Context())
			var serving sync.WaitGroup
			serving.Go(func() { _ = s.Serve(ctx, network) })
			defer serving.Wait()
			defer stop()
			client := &http.Transport{
				DialContext: network.dial, TLSClientConfig: &tls.Config{RootCAs: roots},
				ForceAttemptHTTP2: version == 2, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
			}
			defer client.CloseIdleConnections()
			transfer := func(method string, body io.Reader, pause time.Duration) (int64, error) {
				r, err := http.NewRequestWithContext(ctx, method, "https://127.0.0.1/v1/files/f", body)
				kit.Must(t, err)
				answer, err := client.RoundTrip(r)
				kit.Must(t, err)
				defer answer.Body.Close()
				if answer.ProtoMajor != version {
					t.Errorf("%s, want version %d", answer.Proto, version)
				}
				<-time.After(pause)
				return io.Copy(io.Discard, slow{answer.Body})
			}
			const size = 1 << 20
			_, err = transfer("PUT", slow{bytes.NewReader(make([]byte, size))}, 0)
			kit.Must(t, err)
			n, err := transfer("GET", nil, 0)
			if n != size || err != nil || strings.Contains(log.String(), "cut") {
				t.Errorf("HTTP/%d: a steady client got %d bytes: %v\n%s", version, n, err, log)
			}
			_, err = transfer("GET", nil, time.Minute)
			if err == nil || !strings.Contains(log.String(), "the client was idle") {
				t.Errorf("HTTP/%d: an idle client: %v\n%s", version, err, log)
			}
		})
	}
}

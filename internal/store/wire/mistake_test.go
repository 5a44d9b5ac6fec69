package wire

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

func TestOnlyABusyProxyIsWaitedFor(t *testing.T) {
	for status, waits := range map[int]bool{http.StatusProxyAuthRequired: false, http.StatusForbidden: false, http.StatusBadGateway: true} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		defer proxy.Close()
		transport := Transport()
		transport.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }
		_, err := Watch(&http.Client{Transport: transport}, 0, objectstore.Bandwidth{}).Get("https://" + proxy.Listener.Addr().String())
		if err == nil || IsBroken(err) != waits {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

func TestNonsenseFromAServerThatSpokeHTTPMayPass(t *testing.T) {
	var sane atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if sane.Load() {
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(conn, "nonsense\r\n")
			_ = conn.Close()
		}
	}))
	defer server.Close()
	client := Watch(server.Client(), 0, objectstore.Bandwidth{})
	for _, step := range []struct{ sane, waits bool }{{false, false}, {true, false}, {false, true}} {
		sane.Store(step.sane)
		_, err := client.Get(server.URL)
		if (err == nil) != step.sane || IsBroken(err) != step.waits {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

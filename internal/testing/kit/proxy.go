package kit

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
)

// Forward returns a handler that passes requests on to an endpoint such as "http://127.0.0.1:9000".
// They keep their header Host, which S3 signs.
func Forward(endpoint string) *httputil.ReverseProxy {
	scheme, host, _ := strings.Cut(endpoint, "://")
	return &httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = scheme, host },
		ErrorLog: log.New(io.Discard, "", 0), // tests break requests off on purpose
	}
}

// Serve serves a handler on loopback until the test ends, and returns its endpoint.
func Serve(t testing.TB, handler http.Handler) (endpoint string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// Proxy returns an endpoint that shows each request to a function, and then passes it on.
func Proxy(t testing.TB, endpoint string, see func(*http.Request)) string {
	next := Forward(endpoint)
	return Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		see(r)
		next.ServeHTTP(w, r)
	}))
}

// Listens reports whether a server takes connections at an address such as "127.0.0.1:9000".
func Listens(ctx context.Context, address string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}

package server_test

import (
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/server"
)

const forwardedFor = "X-Forwarded-For"

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

func TestGuessesAreCountedByTheAddressThatATrustedProxyTells(t *testing.T) {
	for name, c := range map[string]struct {
		trusted              []netip.Prefix
		guesser, same, other string
	}{
		"no proxy is trusted": {nil, "192.0.2.1", "192.0.2.2", ""},
		"the last hop counts": {loopback, "192.0.2.7, 192.0.2.1", "192.0.2.8, 192.0.2.1:4711, 127.0.0.9", "192.0.2.1, 192.0.2.7"},
		"IPv6 by subnet":      {loopback, "2001:db8::1", "2001:db8::2", "2001:db8:1::1"},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			w := run(t, false, server.Options{Now: func() time.Time { return now }}, server.ServerOptions{TrustedProxies: c.trusted})
			for range 20 {
				w.want(401, "GET", "/v1/info", "", "user", "nobody", forwardedFor, c.guesser)
			}
			w.want(429, "GET", "/v1/info", "", "user", "ann", forwardedFor, c.same)
			if c.other != "" {
				w.want(200, "GET", "/v1/info", "", "user", "ann", forwardedFor, c.other)
			}
		})
	}
}

func TestOneClientCannotUseUpAProxysConnections(t *testing.T) {
	w := run(t, true, server.Options{}, server.ServerOptions{TrustedProxies: loopback, MaxConnections: 2})
	for range 2 {
		w.follow("/v1/changes/", http.Header{forwardedFor: {"192.0.2.1"}})
	}
	w.want(503, "GET", "/v1/info", "", forwardedFor, "192.0.2.1")
	w.want(200, "GET", "/v1/info", "", forwardedFor, "192.0.2.2")
}

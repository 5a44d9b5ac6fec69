package server_test

import (
	"strings"
	"testing"

	"github.com/stardustdb/stardust/gateway/server"
)

func TestOversizedHeadersAreRefused(t *testing.T) {
	w := run(t, true, server.Options{}, server.ServerOptions{})
	for size, want := range map[int]int{31 << 10: 200, 42 << 10: 431} { // net/http allows a few KiB extra
		if resp, _ := w.do("GET", "/healthz", "", "X-Padding", strings.Repeat("x", size)); resp.StatusCode != want {
			t.Errorf("a header of %d bytes: %s, want %d", size, resp.Status, want)
		}
	}
}

package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/server"
)

func TestOversizedHeadersAreRefused(t *testing.T) {
	w := run(t, true, server.Options{}, server.ServerOptions{})
	for size, want := range map[int]int{31 << 10: 200, 42 << 10: 431} { // net/http allows a few KiB extra
		if resp, _ := w.do("GET", "/healthz", "", "X-Padding", strings.Repeat("x", size)); resp.StatusCode != want {
			t.Errorf("a header of %d bytes: %s, want %d", size, resp.Status, want)
		}
	}
}

func TestABusyServerIsStillHealthy(t *testing.T) {
	w := run(t, true, server.Options{S3: http.NotFoundHandler()}, server.ServerOptions{MaxRequests: 1})
	stream, err := http.Get(w.base + "/v1/changes/")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Body.Close() }()
	w.want(503, "GET", "/v1/info", "")
	w.want(503, "GET", "/readyz", "")
	w.want(503, "GET", "/healthz?X-Amz-Signature=0", "") // a bucket of that name
	w.want(200, "GET", "/healthz", "")
}

func TestAnIdleServerRemovesExpiredUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = db.Close() }()
		uploads := filepath.Join(t.TempDir(), "uploads")
		site := server.NewSite(db, &server.Options{Uploads: uploads, KeepUploads: 2 * time.Minute})
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/uploads", nil)
		r.Header = http.Header{"Tus-Resumable": {"1.0.0"}, "Upload-Length": {"1"}, "Upload-Metadata": {"path Zg=="}}
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		request, end := context.WithCancel(ctx)
		site.ServeHTTP(httptest.NewRecorder(), r.WithContext(request))
		end()
		if _, err := os.Stat(uploads); err != nil {
			t.Fatal(err)
		}
		if err := server.NewServer([]*server.Site{site}, nil).Serve(ctx); err != nil {
			t.Fatal(err)
		}
		if left, _ := os.ReadDir(uploads); len(left) > 0 {
			t.Errorf("still there: %v", left)
		}
	})
}

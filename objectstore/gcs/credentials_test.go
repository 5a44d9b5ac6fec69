package gcs_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/gcs"
)

func TestARefusedTokenIsReplaced(t *testing.T) {
	var issued, valid atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token":"token-%d","expires_in":3600}`, issued.Add(1))
		} else if r.Header.Get("Authorization") != fmt.Sprintf("Bearer token-%d", valid.Load()) {
			http.Error(w, "Invalid Credentials", http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "credentials.json")
	text := fmt.Appendf(nil, `{"type":"authorized_user","client_id":"c","client_secret":"a secret","refresh_token":"refreshing","token_uri":"%s/token"}`, server.URL)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file) // the search ends there
	store, err := gcs.New(t.Context(), gcs.Options{Bucket: "bucket", Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	valid.Store(2)
	if err := store.Delete(t.Context(), "k"); !objectstore.IsTransient(err) {
		t.Fatalf("with the first token: %v", err)
	}
	if err := store.Delete(t.Context(), "k"); err != nil {
		t.Fatalf("with the second: %v", err)
	}
	valid.Store(0)
	_ = store.Delete(t.Context(), "k")
	err = store.Delete(t.Context(), "k")
	if !errors.Is(err, objectstore.ErrUnauthenticated) || objectstore.IsTransient(err) || !strings.Contains(err.Error(), "Invalid Credentials") {
		t.Errorf("when no token will do: %v", err)
	}
}

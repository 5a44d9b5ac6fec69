package objectstore_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/silence"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// eachDriver runs a test with each cloud's driver in front of one handler.
func eachDriver(t *testing.T, limit time.Duration, handle http.HandlerFunc, test func(*testing.T, objectstore.Store)) {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	amazon, err1 := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true, Silence: limit})
	google, err2 := gcs.New(t.Context(), gcs.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true, Silence: limit})
	microsoft, err3 := azure.New(azure.Options{Container: "b", Account: "a", Endpoint: server.URL, Anonymous: true, Silence: limit})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	for name, store := range map[string]objectstore.Store{"s3": amazon, "gcs": google, "azure": microsoft} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, store)
		})
	}
}

// beginObject begins the answer to a read in all three dialects. It returns false if that is all.
func beginObject(w http.ResponseWriter, r *http.Request, size int) bool {
	if strings.HasPrefix(r.URL.Path, "/storage/") && r.URL.Query().Get("alt") != "media" {
		_, _ = io.WriteString(w, `{"name":"k","generation":"1","size":"`+strconv.Itoa(size)+`","updated":"2030-01-01T00:00:00Z"}`)
		return false
	}
	for name, value := range map[string]string{
		"Content-Length": strconv.Itoa(size), "ETag": `"1"`, "X-Goog-Generation": "1", "Last-Modified": "Tue, 01 Jan 2030 00:00:00 GMT",
	} {
		w.Header().Set(name, value)
	}
	return true
}

func send(w http.ResponseWriter, text string) {
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
}

func TestSilenceEndsAnAttemptBeforeOrInsideABody(t *testing.T) {
	eachDriver(t, 200*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/half") {
			if !beginObject(w, r, 10) {
				return
			}
			send(w, "half")
		}
		select {
		case <-r.Context().Done():
		case <-t.Context().Done(): // a body that is not read hides the client's end
		}
	}, func(t *testing.T, store objectstore.Store) {
		_, _, noAnswer := objectstore.ReadAll(t.Context(), store, "none")
		_, _, half := objectstore.ReadAll(t.Context(), store, "half")
		_, notTaken := store.Put(t.Context(), "k", objectstore.Bytes(make([]byte, 16<<20)), nil)
		for name, err := range map[string]error{"no answer": noAnswer, "half a body": half, "a body that is not taken": notTaken} {
			if !objectstore.IsTransient(err) || !strings.Contains(err.Error(), "silent") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestProgressNeverTimesOut(t *testing.T) {
	const limit, size = 3 * time.Second, 40
	eachDriver(t, limit, func(w http.ResponseWriter, r *http.Request) {
		if !beginObject(w, r, size) {
			return
		}
		for range size {
			send(w, "x")
			time.Sleep(limit * 3 / 2 / size) //nolint:forbidigo // a slow link
		}
	}, func(t *testing.T, store objectstore.Store) {
		whole := silence.WithLimit(t.Context(), limit) // as a live database has
		defer whole.Stop()
		if data, _, err := objectstore.ReadAll(whole, store, "k"); err != nil || len(data) != size {
			t.Errorf("%d bytes, %v", len(data), err)
		}
	})
}

func TestAWrongRegionIsNamed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
		w.WriteHeader(http.StatusMovedPermanently)
	}))
	defer server.Close()
	store, err := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true})
	if err == nil {
		_, err = objectstore.Head(t.Context(), store, "k")
	}
	if !errors.Is(err, objectstore.ErrInvalidOption) || !strings.Contains(err.Error(), "region=eu-west-3") {
		t.Error(err)
	}
}

func TestAzureTellsAnExistingObjectFromADenial(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPut:
			w.Header().Set("X-Ms-Error-Code", "AuthorizationPermissionMismatch")
			w.WriteHeader(http.StatusForbidden)
		case !strings.HasSuffix(r.URL.Path, "/there"):
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	store, err := azure.New(azure.Options{Container: "b", Account: "a", Endpoint: server.URL, Anonymous: true})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[objectstore.Path]error{"there": objectstore.ErrAlreadyExists, "absent": objectstore.ErrPermissionDenied} {
		if _, err := store.Put(t.Context(), path, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create}); !errors.Is(err, want) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

package objectstore_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// eachDriver runs a test with each cloud's driver in front of one handler.
func eachDriver(t *testing.T, limit time.Duration, handle http.HandlerFunc, test func(*testing.T, objectstore.Store)) {
	t.Helper()
	eachLimitedDriver(t, limit, objectstore.Bandwidth{}, handle, test)
}

func eachLimitedDriver(t *testing.T, limit time.Duration, bandwidth objectstore.Bandwidth, handle http.HandlerFunc, test func(*testing.T, objectstore.Store)) {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	for name, store := range drivers(t, server, limit, bandwidth) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, store)
		})
	}
}

func drivers(t *testing.T, server *httptest.Server, limit time.Duration, bandwidth objectstore.Bandwidth) map[string]objectstore.Store {
	t.Helper()
	amazon, err1 := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true, Silence: limit, Bandwidth: bandwidth})
	google, err2 := gcs.New(t.Context(), gcs.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true, Silence: limit, Bandwidth: bandwidth})
	microsoft, err3 := azure.New(azure.Options{Container: "b", Account: "a", Endpoint: server.URL, Anonymous: true, Silence: limit, Bandwidth: bandwidth})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	return map[string]objectstore.Store{"s3": amazon, "gcs": google, "azure": microsoft}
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
	t.Parallel()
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

// acceptObject answers a write in all three dialects.
func acceptObject(w http.ResponseWriter, r *http.Request, size int) {
	w.Header().Set("ETag", `"1"`)
	if r.Header.Get("X-Ms-Version") != "" {
		w.WriteHeader(http.StatusCreated)
	} else if strings.HasPrefix(r.URL.Path, "/upload/") {
		_, _ = io.WriteString(w, `{"name":"k","generation":"1","size":"`+strconv.Itoa(size)+`","updated":"2030-01-01T00:00:00Z"}`)
	}
}

func TestASlowUploadNeverTimesOut(t *testing.T) {
	t.Parallel()
	const limit, size, steps = 3 * time.Second, 32 << 20, 40
	eachDriver(t, limit, func(w http.ResponseWriter, r *http.Request) {
		for err := error(nil); err == nil; _, err = io.CopyN(io.Discard, r.Body, size/steps) {
			time.Sleep(limit * 3 / 2 / steps) //nolint:forbidigo // a slow link
		}
		acceptObject(w, r, size)
	}, func(t *testing.T, store objectstore.Store) {
		if _, err := store.Put(t.Context(), "k", objectstore.Bytes(make([]byte, size)), nil); err != nil {
			t.Error(err)
		}
	})
}

func TestAnUploadThatMetSilenceGetsMoreTimeAtItsNextTry(t *testing.T) {
	t.Parallel()
	const limit, size, tries = 200 * time.Millisecond, 1 << 20, 8
	eachDriver(t, limit, func(w http.ResponseWriter, r *http.Request) { // a buffering proxy
		_, _ = io.Copy(io.Discard, r.Body)
		if clock.Sleep(r.Context(), 3*limit) == nil {
			acceptObject(w, r, size)
		}
	}, func(t *testing.T, store objectstore.Store) {
		put := func() error {
			_, err := store.Put(t.Context(), "k", objectstore.Bytes(make([]byte, size)), nil)
			return err
		}
		err := put()
		for try := 1; try < tries && silence.Before(err) > 0; try++ {
			err = put()
		}
		if err != nil {
			t.Error(err)
		}
		_, err = objectstore.Head(t.Context(), store, "k")
		if silence.Before(err) != limit {
			t.Errorf("a request without a body: %v", err)
		}
	})
}

func TestAnUploadGetsNoMoreTimeThanItsCallerHasLeft(t *testing.T) {
	t.Parallel()
	const limit = 200 * time.Millisecond
	eachDriver(t, limit, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}, func(t *testing.T, store objectstore.Store) {
		var waited time.Duration
		patient := retry.New(store, &retry.Options{SilenceTimeout: 4 * limit, Failing: func(since time.Duration, err error) error {
			waited += silence.Before(err)
			if since >= 4*limit {
				return err
			}
			return nil
		}})
		_, err := patient.Put(t.Context(), "k", objectstore.Bytes(make([]byte, 1<<20)), nil)
		if err == nil || waited == 0 || waited > 4*limit {
			t.Errorf("the limits of the attempts add up to %v: %v", waited, err)
		}
	})
}

func TestWaitingForBandwidthIsNoSilence(t *testing.T) {
	t.Parallel()
	const limit, size, rate = 2 * time.Second, 15_000, 10_000
	eachLimitedDriver(t, limit, objectstore.Bandwidth{Up: rate, Down: rate}, func(w http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); r.Method != http.MethodGet {
			acceptObject(w, r, size)
		} else if beginObject(w, r, size) {
			_, _ = w.Write(make([]byte, size))
		}
	}, func(t *testing.T, store objectstore.Store) {
		put := func(ctx context.Context) error {
			_, err := store.Put(ctx, "k", objectstore.Bytes(make([]byte, size)), nil)
			return err
		}
		get := func(ctx context.Context) error {
			_, _, err := objectstore.ReadAll(ctx, store, "k")
			return err
		}
		var directions sync.WaitGroup
		for name, transfer := range map[string]func(context.Context) error{"up": put, "down": get} {
			directions.Go(func() {
				began, whole := time.Now(), silence.WithLimit(t.Context(), limit)
				defer whole.Stop()
				var both errgroup.Group // which share the bandwidth
				both.Go(func() error { return transfer(whole) })
				if err := errors.Join(transfer(whole), both.Wait()); err != nil || time.Since(began) < limit {
					t.Errorf("%s: %v after %v", name, err, time.Since(began))
				}
			})
		}
		directions.Wait()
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

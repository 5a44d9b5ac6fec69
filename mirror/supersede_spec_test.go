package mirror_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	gateway "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// lossy is a remote that stores writes but lets answer decide their result.
type lossy struct {
	*hookStore
	answer func(ctx context.Context) error // nil: respond normally
}

func (l *lossy) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	return l.lose(ctx)(l.hookStore.Put(ctx, path, body, options))
}

func (l *lossy) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	return l.lose(ctx)(l.hookStore.CompleteMultipart(ctx, path, id, parts, options))
}

func (l *lossy) PutMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (objectstore.Upload, error) {
	return objectstore.NewUpload(ctx, l, path, options)
}

func (l *lossy) lose(ctx context.Context) func(*objectstore.PutResult, error) (*objectstore.PutResult, error) {
	return func(result *objectstore.PutResult, err error) (*objectstore.PutResult, error) {
		if err == nil && l.answer != nil {
			if err := l.answer(ctx); err != nil {
				return nil, err
			}
		}
		return result, err
	}
}

// overwrites are the ways in which an object is overwritten through a mirror.
func overwrites(e *env, m *mirror.Mirror) map[string]func(ctx context.Context, path objectstore.Path, data string) error {
	put := func(route mirror.WriteRoute, mode objectstore.PutMode) func(ctx context.Context, path objectstore.Path, data string) error {
		return func(ctx context.Context, path objectstore.Path, data string) error {
			e.policy.routePuts(route)
			options := &objectstore.PutOptions{Mode: mode}
			if mode == objectstore.Update {
				meta, err := objectstore.Head(e.Context(), e.remote.Store, path)
				if err != nil {
					return err
				}
				options.UpdateVersion = objectstore.UpdateVersion{ETag: meta.ETag, Version: meta.Version}
			}
			_, err := m.Put(ctx, path, objectstore.Bytes([]byte(data)), options)
			return err
		}
	}
	multipart := func(route mirror.MultipartRoute, byID bool) func(ctx context.Context, path objectstore.Path, data string) error {
		return func(ctx context.Context, path objectstore.Path, data string) error {
			e.policy.multipart = func(objectstore.Path, *objectstore.MultipartOptions) (mirror.MultipartRoute, error) {
				return route, nil
			}
			body := objectstore.Bytes([]byte(data))
			if byID {
				id, err := m.CreateMultipart(ctx, path, nil)
				if err != nil {
					return err
				}
				part, err := m.UploadPart(ctx, path, id, 1, body)
				if err != nil {
					return err
				}
				_, err = m.CompleteMultipart(ctx, path, id, []objectstore.Part{part}, nil)
				return err
			}
			upload, err := m.PutMultipart(ctx, path, nil)
			if err != nil {
				return err
			}
			if err := upload.PutPart(ctx, 1, body); err != nil {
				return err
			}
			_, err = upload.Complete(ctx)
			return err
		}
	}
	return map[string]func(ctx context.Context, path objectstore.Path, data string) error{
		"put":                put(mirror.WriteMirror, objectstore.Overwrite),
		"update":             put(mirror.WriteMirror, objectstore.Update),
		"remote put":         put(mirror.WriteRemote, objectstore.Overwrite),
		"observed put":       put(mirror.WriteObserve, objectstore.Overwrite),
		"multipart":          multipart(mirror.MultipartMirror, false),
		"multipart by id":    multipart(mirror.MultipartMirror, true),
		"remote multipart":   multipart(mirror.MultipartRemote, false),
		"remote parts by id": multipart(mirror.MultipartRemote, true),
	}
}

// lossyBubble runs a test for every kind of overwrite, of a mirror that has a
// local copy of a/x with the bytes "old".
func lossyBubble(t *testing.T, test func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(ctx context.Context, path objectstore.Path, data string) error)) {
	t.Helper()
	for name := range overwrites(&env{policy: &hookPolicy{}}, nil) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnv(t, nil)
				remote := &lossy{hookStore: e.remote}
				m, err := mirror.Open(t.Context(), dir, remote, e.policy, &mirror.Options{VFS: e.disk.Program(), WriteOnce: true, WithoutRemoteScan: true})
				if err != nil {
					t.Fatal(err)
				}
				e.m, e.h = m, m.Handle()
				e.store("a/x", "old")
				e.fetch("a/x")
				test(t, e, remote, m, overwrites(e, m)[name])
				e.close()
			})
		})
	}
}

// wantNow fails the test unless a read through the mirror, local or not, has the
// bytes that the remote has now, and does so after a restart, too.
func (e *env) wantNow(data string) {
	e.Helper()
	e.policy.routeReads(mirror.ReadThrough)
	for range 2 {
		if got, err := e.read("a/x", nil); err != nil || got != data {
			e.Fatalf("read is %q, %v; the remote has %q", got, err, data)
		}
	}
	e.reopen()
	if got, err := e.read("a/x", nil); err != nil || got != data {
		e.Fatalf("read after a restart is %q, %v; the remote has %q", got, err, data)
	}
	e.wantNoTemps()
}

func TestOverwriteWhoseAnswerIsLostLeavesNoOlderCopy(t *testing.T) {
	lossyBubble(t, func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(context.Context, objectstore.Path, string) error) {
		lost := errors.New("connection reset by peer")
		remote.answer = func(context.Context) error { return lost }
		if err := overwrite(t.Context(), "a/x", "new"); !errors.Is(err, lost) {
			t.Fatalf("overwrite: %v", err)
		}
		if e.remoteData("a/x") != "new" {
			t.Fatal("the remote has not stored it")
		}
		e.wantAbsent("a/x")
		e.wantNow("new")
	})
}

func TestOverwriteWhoseCallerGivesUpLeavesNoOlderCopy(t *testing.T) {
	lossyBubble(t, func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(context.Context, objectstore.Path, string) error) {
		ctx, cancel := context.WithCancel(t.Context())
		remote.answer = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		done := background(func() error { return overwrite(ctx, "a/x", "new") })
		synctest.Wait()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Fatalf("overwrite: %v", err)
		}
		e.wantAbsent("a/x")
		e.wantNow("new")
	})
}

func TestOverwriteThatSucceedsLeavesNoOlderCopy(t *testing.T) {
	lossyBubble(t, func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(context.Context, objectstore.Path, string) error) {
		if err := overwrite(t.Context(), "a/x", "new"); err != nil {
			t.Fatal(err)
		}
		e.wantNow("new")
	})
}

// When a driver retries a call whose response was lost, the retry's condition is checked
// against its own first attempt.
// The ETag of S3 is of the bytes alone.
func TestTheSameBytesWrittenPastTheMirrorKeepTheCopyOnlyWithTheSameAttributes(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.routePuts(mirror.WriteRemote)
		e.store("a/x", "same")
		e.fetch("a/x")
		for _, attributes := range []objectstore.Attributes{{ContentType: "text/plain"}, {ContentType: "text/plain", Metadata: map[string]string{"k": "v"}}} {
			for _, stays := range []bool{false, true} {
				if _, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("same")), &objectstore.PutOptions{Attributes: attributes}); err != nil {
					t.Fatal(err)
				}
				if e.h.Contains("a/x") != stays {
					t.Errorf("with %+v, the copy should stay: %v", attributes, stays)
				}
				e.fetch("a/x")
			}
		}
	})
}

func TestRefusedWriteKeepsTheLocalCopyOnlyIfTheRemoteHasItStill(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, refusal := range []error{objectstore.ErrAlreadyExists, objectstore.ErrPrecondition} {
			lossyBubble(t, func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(context.Context, objectstore.Path, string) error) {
				if stored {
					remote.answer = func(context.Context) error { return refusal }
				} else {
					e.remote.setHook(func(_ context.Context, c call) error {
						if c.op == "put" || c.op == "complete" {
							return refusal
						}
						return nil
					})
				}
				if err := overwrite(t.Context(), "a/x", "new"); !errors.Is(err, refusal) {
					t.Fatalf("overwrite: %v", err)
				}
				e.remote.setHook(nil)
				if stored {
					e.wantAbsent("a/x")
					e.wantNow("new")
				} else {
					e.wantLocal("a/x", "old")
				}
			})
		}
	}
}

func TestRefusedWriteDropsTheLocalCopyWhenTheRemoteCannotBeAsked(t *testing.T) {
	lossyBubble(t, func(t *testing.T, e *env, remote *lossy, m *mirror.Mirror, overwrite func(context.Context, objectstore.Path, string) error) {
		remote.answer = func(context.Context) error { return objectstore.ErrPrecondition }
		head := errors.New("unreachable")
		e.policy.routeReads(mirror.ReadLocal)
		done := background(func() error { return overwrite(t.Context(), "a/x", "new") })
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.op == "head" {
				return head
			}
			return nil
		})
		if err := <-done; !errors.Is(err, objectstore.ErrPrecondition) {
			t.Fatalf("overwrite: %v", err)
		}
		e.remote.setHook(nil)
		e.wantAbsent("a/x")
	})
}

// A download that began before a write that bypassed the mirror returns stale bytes.
func TestWritePastTheMirrorRestartsADownloadInProgress(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		bubble(t, func(e *env) {
			e.store("a/x", "old")
			gate := make(chan struct{})
			e.remote.body = func(_ call, result *objectstore.GetResult) { result.Body = &gated{result.Body, gate} }
			fetched := background(func() error { return e.h.Fetch("a/x").Wait(e.Context()) })
			synctest.Wait()
			e.policy.routePuts(mirror.WriteRemote)
			ctx, cancel := context.WithCancel(e.Context())
			defer cancel()
			written := background(func() error {
				_, err := e.m.Put(ctx, "a/x", objectstore.Bytes([]byte("new")), nil)
				return err
			})
			if !pending(written) {
				e.Fatal("the write did not wait for the download in progress")
			}
			if givesUp {
				cancel()
				if err := <-written; err != nil {
					e.Fatal(err) // the remote has it
				}
			}
			close(gate)
			if err := <-fetched; err != nil {
				e.Fatal(err)
			}
			if !givesUp {
				if err := <-written; err != nil {
					e.Fatal(err)
				}
			}
			synctest.Wait()
			e.wantLocal("a/x", "new") // the download began again
		})
	}
}

func TestWritePastTheMirrorOfAPathThatIsNotLocalAsksForNothingMore(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.routePuts(mirror.WriteRemote)
		e.put("a/x", "bytes")
		e.put("a/x", "other")
		if n := e.remote.count("head", ""); n != 0 || len(e.files()) != 0 {
			e.Errorf("%d HEADs, files %v", n, e.files())
		}
	})
}

// Close must not forget that a copy is older than the remote's object.
func TestCloseRemovesWhatAWritePastTheMirrorHasReplaced(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "old")
		e.fetch("a/x")
		e.store("b/x", "bytes")
		e.fetch("b/x")
		release := e.holdRemoval()
		e.h.Evict("b/x") // the evictor is busy
		synctest.Wait()
		e.policy.routePuts(mirror.WriteRemote)
		ctx, cancel := context.WithCancel(e.Context())
		written := background(func() error {
			_, err := e.m.Put(ctx, "a/x", objectstore.Bytes([]byte("new")), nil)
			return err
		})
		synctest.Wait()
		e.wantAbsent("a/x")
		cancel()
		if err := <-written; err != nil {
			e.Fatal(err)
		}
		closed := background(e.m.Close)
		synctest.Wait()
		release()
		if err := <-closed; err != nil {
			e.Fatal(err)
		}
		e.open()
		e.wantAbsent("a/x")
	})
}

// gated is a body that blocks until a gate opens.
type gated struct {
	io.ReadCloser
	gate <-chan struct{}
}

func (g *gated) Read(p []byte) (int, error) {
	<-g.gate
	return g.ReadCloser.Read(p)
}

func TestACopyThatAnOverwriteOvertookIsHiddenHoweverLongTheLineIs(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "old")
		install := make(chan struct{})
		e.onDisk(func(op faultfs.Op, name string) error {
			if op == faultfs.OpCreate && strings.Contains(name, ".meta") {
				<-install
			}
			return nil
		})
		write := func(ctx context.Context, route mirror.WriteRoute) <-chan error {
			e.policy.routePuts(route)
			defer synctest.Wait()
			return background(func() error {
				_, err := e.m.Put(ctx, "a/x", objectstore.Bytes([]byte("new")), nil)
				return err
			})
		}
		e.h.Prefetch("a/x")
		synctest.Wait()
		between := write(e.Context(), mirror.WriteMirror)
		ctx, giveUp := context.WithCancel(e.Context())
		overwrite := write(ctx, mirror.WriteRemote)
		giveUp()
		if err := <-overwrite; err != nil {
			t.Error(err)
		}
		open := e.gateOn("put", "a/x")
		close(install)
		synctest.Wait()
		if got, err := e.read("a/x", nil); err == nil && got != "new" {
			t.Errorf("after the overwrite, a read gives %q", got)
		}
		open(nil)
		<-between //nolint:errcheck // it may fail or succeed
	})
}

func TestOnlyAWriteThatWasPlainlyRefusedKeepsTheCopy(t *testing.T) {
	for _, route := range []mirror.WriteRoute{mirror.WriteMirror, mirror.WriteRemote} {
		for refusal, kept := range map[error]bool{
			objectstore.ErrPermissionDenied: true, objectstore.ErrUnauthenticated: true, syscall.ECONNREFUSED: true,
			errors.Join(retry.ErrAmbiguous, objectstore.ErrPermissionDenied): false,
		} {
			bubble(t, func(e *env) {
				e.put("x", "good")
				e.policy.routePuts(route)
				e.remote.setHook(func(context.Context, call) error { return refusal })
				if _, err := e.m.Put(e.Context(), "x", objectstore.Bytes(nil), nil); err == nil || e.h.Contains("x") != kept {
					t.Errorf("%v, %v: the copy is kept: %v", route, err, e.h.Contains("x"))
				}
			})
		}
	}
}

// losing is an S3 server that stores what it is sent and then, while armed,
// loses its answer.
type losing struct {
	http.Handler
	// lose gets the connection of a write that was stored; nil: answer.
	lose atomic.Pointer[func(conn *net.TCPConn, r *http.Request)]
}

func (l *losing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	lose := l.lose.Load()
	complete := r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
	put := r.Method == http.MethodPut && !r.URL.Query().Has("uploadId")
	if lose == nil || !complete && !put {
		l.Handler.ServeHTTP(w, r)
		return
	}
	l.Handler.ServeHTTP(httptest.NewRecorder(), r)
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	(*lose)(conn.(*net.TCPConn), r)
	_ = conn.Close()
}

// The response to an overwrite is lost after the server has stored the object: the
// connection is reset, closed, or silent until the client times out or the caller gives up.
func TestOverwriteWhoseAnswerTheNetworkLosesIsReadAsTheRemoteHasIt(t *testing.T) {
	need.NotUnderWine(t, "a request can be so slow that its client times out before the server has it")
	quiet := make(chan struct{})
	t.Cleanup(func() { close(quiet) })
	silence := func(*net.TCPConn, *http.Request) { <-quiet }
	for name, c := range map[string]struct {
		lose    func(conn *net.TCPConn, r *http.Request)
		client  *http.Client
		givesUp bool
	}{
		"reset":            {lose: func(conn *net.TCPConn, _ *http.Request) { _ = conn.SetLinger(0) }},
		"closed":           {lose: func(*net.TCPConn, *http.Request) {}},
		"time-out":         {lose: silence, client: &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: 100 * time.Millisecond}}},
		"caller's time is": {lose: silence, givesUp: true},
	} {
		t.Run(name, func(t *testing.T) { testLostAnswer(t, c.lose, c.client, c.givesUp) })
	}
}

func testLostAnswer(t *testing.T, lose func(conn *net.TCPConn, r *http.Request), client *http.Client, givesUp bool) {
	t.Setenv("AWS_CA_BUNDLE", "") // the SDK cannot add it to a client that it did not make
	store := memory.New(nil)
	handler, err := gateway.NewHandler(store, gateway.Options{Bucket: "bucket", Anonymous: true, Credentials: map[string]string{"access": "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	server := &losing{Handler: handler}
	if client == nil {
		client = &http.Client{Transport: &http.Transport{}}
	}
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	remote, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: listener.URL, PathStyle: true, Region: "us-east-1",
		AccessKeyID: "access", SecretAccessKey: "secret", HTTPClient: client,
	})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), t.TempDir(), remote, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{
		WriteOnce: true,
		Backoff:   objectstore.Backoff{Init: 1, Max: 1}, WithoutRemoteScan: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	for kind, overwrite := range map[string]func(ctx context.Context) error{
		"put": func(ctx context.Context) error {
			_, err := m.Put(ctx, "a/x", objectstore.Bytes([]byte("new")), nil)
			return err
		},
		"update": func(ctx context.Context) error {
			meta, err := objectstore.Head(t.Context(), remote, "a/x")
			if err != nil {
				return err
			}
			_, err = m.Put(ctx, "a/x", objectstore.Bytes([]byte("new")), &objectstore.PutOptions{
				Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: meta.ETag},
			})
			return err
		},
		"multipart": func(ctx context.Context) error {
			upload, err := m.PutMultipart(t.Context(), "a/x", nil)
			if err != nil {
				return err
			}
			if err := upload.PutPart(t.Context(), 1, objectstore.Bytes([]byte("new"))); err != nil {
				return err
			}
			_, err = upload.Complete(ctx)
			return err
		},
	} {
		server.lose.Store(nil)
		if _, err := m.Put(t.Context(), "a/x", objectstore.Bytes([]byte("old")), nil); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		server.lose.Store(new(func(conn *net.TCPConn, r *http.Request) {
			if givesUp {
				cancel()
			}
			lose(conn, r)
		}))
		err := overwrite(ctx)
		if err == nil || givesUp && !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: %v", kind, err)
		}
		server.lose.Store(nil)
		if data, _, err := objectstore.ReadAll(t.Context(), store, "a/x"); err != nil || string(data) != "new" {
			t.Fatalf("%s: the server has %q, %v", kind, data, err)
		}
		if data, _, err := objectstore.ReadAll(t.Context(), m, "a/x"); err != nil || string(data) != "new" {
			t.Errorf("%s: the mirror has %q, %v", kind, data, err)
		}
	}
}

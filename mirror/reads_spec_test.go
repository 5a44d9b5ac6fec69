package mirror_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

func TestRemoteRouteReadsTheWrappedStoreOnly(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "remote")
		e.policy.routeReads(mirror.ReadRemote)
		got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.Bounded(1, 4)})
		if err != nil || got != "emo" {
			t.Fatalf("read %q, %v", got, err)
		}
		e.wantAbsent("a/x")
		e.policy.routeReads(mirror.ReadRemote)
		if _, err := e.read("a/missing", nil); !errors.Is(err, objectstore.ErrNotFound) || objectstore.IsNonRetryable(err) {
			t.Errorf("the remote's error came changed: %v", err)
		}
	})
}

func TestPoliciesGetOptionsThatAreNotNil(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.read = func(_ objectstore.Path, options *objectstore.GetOptions) (mirror.ReadRoute, error) {
			if options == nil {
				t.Error("nil GetOptions")
			}
			return mirror.ReadRemote, nil
		}
		e.policy.put = func(_ objectstore.Path, options *objectstore.PutOptions) (mirror.WriteRoute, error) {
			if options == nil {
				t.Error("nil PutOptions")
			}
			return mirror.WriteRemote, nil
		}
		e.policy.multipart = func(_ objectstore.Path, options *objectstore.MultipartOptions) (mirror.MultipartRoute, error) {
			if options == nil {
				t.Error("nil MultipartOptions")
			}
			return mirror.MultipartRemote, nil
		}
		e.put("a/x", "1")
		if _, err := e.read("a/x", nil); err != nil {
			t.Error(err)
		}
		upload, err := e.m.PutMultipart(e.Context(), "a/y", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.Abort(e.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestHeadAsksTheRouteWithHeadSet(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.fetch("a/x")
		var heads []bool
		e.policy.read = func(_ objectstore.Path, options *objectstore.GetOptions) (mirror.ReadRoute, error) {
			heads = append(heads, options.Head)
			return mirror.ReadLocal, nil
		}
		for _, head := range []bool{true, false} {
			result, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: head})
			if err != nil {
				t.Fatal(err)
			}
			if (result.Body == nil) != head {
				t.Errorf("head %v: body %v", head, result.Body)
			}
			if result.Body != nil {
				_ = result.Body.Close()
			}
		}
		if len(heads) != 2 || !heads[0] || heads[1] {
			t.Errorf("the policy saw head %v", heads)
		}
	})
}

func TestLocalRouteReadsTheLocalCopyOnly(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(3*64<<10 + 17)
		e.store("a/x", data)
		e.fetch("a/x")
		e.unstore("a/x")
		e.remote.setHook(func(context.Context, call) error { return errors.New("the remote was asked") })
		for _, r := range []*objectstore.Range{
			nil, objectstore.Bounded(0, 1), objectstore.Bounded(5, 1<<40), objectstore.From(70000), objectstore.Suffix(9),
			objectstore.Bounded(65535, 65537), objectstore.Suffix(1 << 40),
		} {
			start, end, err := r.Resolve(int64(len(data)))
			if err != nil {
				t.Fatal(err)
			}
			got, err := e.read("a/x", &objectstore.GetOptions{Range: r})
			if err != nil || got != data[start:end] {
				t.Errorf("%v: %d bytes, %v", r, len(got), err)
			}
		}
		if s := e.h.Stats(); s.Hits != 7 || s.NotLocal != 0 {
			t.Errorf("stats: %+v", s.Counters)
		}
	})
}

func TestLocalMissIsNotLocalWithoutRemoteFallback(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		for _, head := range []bool{false, true} {
			_, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: head})
			var miss *mirror.NotLocal
			if !errors.As(err, &miss) || miss.Path != "a/x" {
				t.Fatalf("head %v: %v", head, err)
			}
			if errors.Is(err, objectstore.ErrNotFound) {
				t.Error("NotLocal passes for ErrNotFound")
			}
		}
		if n := len(e.remote.calls); n != 0 {
			t.Errorf("%d calls reached the remote", n)
		}
		if s := e.h.Stats(); s.NotLocal != 2 {
			t.Errorf("counted %d misses", s.NotLocal)
		}
	})
}

func TestConditionsAndBadRangesOfLocalReads(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "0123456789")
		e.fetch("a/x")
		head, err := objectstore.Head(e.Context(), e.remote, "a/x")
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			name    string
			options objectstore.GetOptions
			want    error
		}{
			{"if-match holds", objectstore.GetOptions{IfMatch: head.ETag}, nil},
			{"if-match fails", objectstore.GetOptions{IfMatch: "other"}, objectstore.ErrPrecondition},
			{"if-none-match of this", objectstore.GetOptions{IfNoneMatch: head.ETag}, objectstore.ErrNotModified},
			{"if-none-match of another", objectstore.GetOptions{IfNoneMatch: "other"}, nil},
			{"modified since before", objectstore.GetOptions{IfModifiedSince: head.LastModified.Add(-time.Hour)}, nil},
			{"modified since now", objectstore.GetOptions{IfModifiedSince: head.LastModified}, objectstore.ErrNotModified},
			{"unmodified since before", objectstore.GetOptions{IfUnmodifiedSince: head.LastModified.Add(-time.Hour)}, objectstore.ErrPrecondition},
			{"range beyond the end", objectstore.GetOptions{Range: objectstore.From(10)}, objectstore.ErrInvalidRange},
			{"empty range", objectstore.GetOptions{Range: objectstore.Bounded(3, 3)}, objectstore.ErrInvalidRange},
			{"negative range", objectstore.GetOptions{Range: objectstore.Bounded(-1, 3)}, objectstore.ErrInvalidRange},
			{"head with condition", objectstore.GetOptions{Head: true, IfMatch: "other"}, objectstore.ErrPrecondition},
		} {
			if _, err := e.read("a/x", &c.options); !errors.Is(err, c.want) || c.want == nil && err != nil {
				t.Errorf("%s: %v, want %v", c.name, err, c.want)
			}
		}
		if _, err := e.read("a/x", &objectstore.GetOptions{Version: "v2"}); !isNotLocal(err) {
			t.Errorf("another version: %v", err)
		}
		if s := e.h.Stats(); s.OpenFiles > 1 {
			t.Errorf("%d files are open", s.OpenFiles)
		}
	})
}

func isNotLocal(err error) bool {
	var miss *mirror.NotLocal
	return errors.As(err, &miss)
}

func TestMetadataIsAccurateAndSurvivesARestart(t *testing.T) {
	bubble(t, func(e *env) {
		attributes := objectstore.Attributes{
			ContentType: "text/plain", CacheControl: "max-age=1", ContentEncoding: "gzip", ContentLanguage: "de",
			ContentDisposition: "inline", Metadata: map[string]string{"owner": "é", "latin1": "\xe9"},
		}
		put, err := e.remote.Store.Put(e.Context(), "a/x", objectstore.Bytes([]byte("bytes")), &objectstore.PutOptions{Attributes: attributes})
		if err != nil {
			t.Fatal(err)
		}
		want, err := e.remote.Store.Get(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		e.fetch("a/x")
		check := func(when string) {
			t.Helper()
			result, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true})
			if err != nil {
				t.Fatal(err)
			}
			if result.Meta.ETag != put.ETag || result.Meta.Size != 5 || result.Meta.Path != "a/x" || !result.Meta.LastModified.Equal(want.Meta.LastModified) {
				t.Errorf("%s: %+v, want %+v", when, result.Meta, want.Meta)
			}
			a := result.Attributes
			if a.ContentType != "text/plain" || a.CacheControl != "max-age=1" || a.ContentEncoding != "gzip" || a.ContentLanguage != "de" ||
				a.ContentDisposition != "inline" || a.Metadata["owner"] != "é" || a.Metadata["latin1"] != "\xe9" || len(a.Metadata) != 2 {
				t.Errorf("%s: attributes %+v", when, a)
			}
			a.Metadata["owner"] = "changed by the caller"
		}
		check("after the fetch")
		check("after a caller changed what it got")
		e.reopen()
		check("after a restart with the index")
		if s := e.h.Stats().Startup; s.FromIndex != 1 {
			t.Errorf("startup: %+v", s)
		}
		e.close()
		if err := e.disk.Remove(dir + "/INDEX"); err != nil {
			t.Fatal(err)
		}
		e.open()
		check("after a restart without it")
		if s := e.h.Stats().Startup; s.FromIndex != 0 || s.Recovered != 1 {
			t.Errorf("startup: %+v", s)
		}
	})
}

func TestMetadataOfLocalObjectsComesFromMemory(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.fetch("a/x")
		e.onDisk(func(op vfs.Op, name string) error {
			t.Errorf("HEAD did %s of %s", op, name)
			return nil
		})
		if _, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true}); err != nil {
			t.Error(err)
		}
		e.onDisk(nil)
	})
}

func TestReadThroughDownloadsOnceAndThenReadsLocally(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "0123456789")
		e.policy.routeReads(mirror.ReadThrough)
		for range 3 {
			got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.Suffix(3)})
			if err != nil || got != "789" {
				t.Fatalf("read %q, %v", got, err)
			}
		}
		if n := e.remote.count("get", "a/x"); n != 1 {
			t.Errorf("%d GETs", n)
		}
		if s := e.h.Stats(); s.ReadThroughs != 1 || s.Hits != 2 {
			t.Errorf("stats: %+v", s.Counters)
		}
		if _, err := e.read("a/missing", nil); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("missing: %v", err)
		}
		e.store("a/y", "bytes")
		if result, err := e.m.Get(e.Context(), "a/y", &objectstore.GetOptions{Head: true}); err != nil || result.Meta.Size != 5 || e.h.Contains("a/y") {
			t.Errorf("HEAD of what isn't local: %+v, %v", result, err)
		}
	})
}

func TestGetRemoteSkipsPolicyAndCopyAndRetries(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.policy.read = func(objectstore.Path, *objectstore.GetOptions) (mirror.ReadRoute, error) {
			t.Error("the policy was asked")
			return mirror.ReadRemote, nil
		}
		failures := 3
		e.remote.setHook(func(context.Context, call) error {
			if failures--; failures >= 0 {
				return objectstore.Transient(errors.New("slow down"), time.Second)
			}
			return nil
		})
		data, err := e.h.GetRemote(e.Context(), "a/x")
		if err != nil || string(data) != "bytes" {
			t.Fatalf("GetRemote: %q, %v", data, err)
		}
		if e.h.Contains("a/x") || len(e.files()) != 0 {
			t.Error("GetRemote made a local copy")
		}
		if _, err := e.h.GetRemote(e.Context(), "a/missing"); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("missing: %v", err)
		}
		if e.h.Remote() != objectstore.Store(e.remote) {
			t.Error("Remote is not the wrapped store")
		}
	})
}

func TestReadThroughAsksTheRemoteForAVersionOfADeletedObject(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.routeReads(mirror.ReadThrough)
		_, _ = e.read("a/x", &objectstore.GetOptions{Version: "old"}) // this remote keeps none
		if calls := e.remote.calls; calls[len(calls)-1].options.Version != "old" {
			t.Errorf("the remote was asked %+v", calls)
		}
	})
}

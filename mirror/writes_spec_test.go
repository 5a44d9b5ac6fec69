package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// bodies are the three kinds of Body.
func bodies(data string) map[string]objectstore.Body {
	return map[string]objectstore.Body{
		"bytes":     objectstore.Bytes([]byte(data)),
		"reader at": objectstore.ReaderAt(strings.NewReader(data), int64(len(data))),
		"stream":    objectstore.Stream(strings.NewReader(data), int64(len(data))),
	}
}

func TestRemoteRouteWritesTheWrappedStoreOnly(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.routePuts(mirror.WriteRemote)
		e.put("a/x", "bytes")
		if got := e.remoteData("a/x"); got != "bytes" || len(e.files()) != 0 {
			t.Errorf("remote %q, files %v", got, e.files())
		}
	})
}

func TestMirrorWriteIsInBothPlacesWhenItReturns(t *testing.T) {
	data := big(500_000)
	for name, body := range bodies(data) {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				attributes := objectstore.Attributes{ContentType: "x/y", Metadata: map[string]string{"k": "v"}}
				result, err := e.m.Put(e.Context(), "a/x", body, &objectstore.PutOptions{Attributes: attributes})
				if err != nil {
					t.Fatal(err)
				}
				if e.remoteData("a/x") != data {
					t.Error("the remote has other bytes")
				}
				e.unstore("a/x")
				e.wantLocal("a/x", data)
				head, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true})
				if err != nil || head.Meta.ETag != result.ETag || head.Attributes.ContentType != "x/y" || head.Attributes.Metadata["k"] != "v" {
					t.Errorf("metadata: %+v, %v", head, err)
				}
				if len(e.files()) != 2 {
					t.Errorf("files: %v", e.files())
				}
			})
		})
	}
}

func TestMirrorWriteIsNotLocalBeforeTheUploadSucceeds(t *testing.T) {
	bubble(t, func(e *env) {
		open := e.gateOn("put", "a/x")
		done := background(func() error {
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("bytes")), nil)
			return err
		})
		synctest.Wait()
		if files := e.files(); len(files) != 1 || !strings.Contains(files[0], ".x.obj.") {
			t.Errorf("while uploading: %v", files)
		}
		e.wantAbsent("a/x")
		open(nil)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "bytes")
	})
}

func TestRemoteFailureOfAWriteRemovesTheTemporaryFile(t *testing.T) {
	for name, body := range bodies(big(400_000)) {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				boom := errors.New("boom")
				e.remote.setHook(func(_ context.Context, c call) error { return boom })
				_, err := e.m.Put(e.Context(), "a/x", body, nil)
				if !errors.Is(err, boom) || objectstore.IsNonRetryable(err) {
					t.Errorf("the remote's error came as %v", err)
				}
				e.remote.setHook(nil)
				if len(e.files()) != 0 {
					t.Errorf("files: %v", e.files())
				}
				e.wantAbsent("a/x")
			})
		})
	}
}

func TestConditionsOfWritesPassThroughUnchanged(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "old")
		e.fetch("a/x")
		for _, route := range []mirror.WriteRoute{mirror.WriteRemote, mirror.WriteObserve, mirror.WriteMirror} {
			e.policy.routePuts(route)
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("new")), &objectstore.PutOptions{Mode: objectstore.Create})
			if !errors.Is(err, objectstore.ErrAlreadyExists) {
				t.Errorf("%v: create over an object: %v", route, err)
			}
			_, err = e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("new")), &objectstore.PutOptions{
				Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: "other"},
			})
			if !errors.Is(err, objectstore.ErrPrecondition) {
				t.Errorf("%v: update of another version: %v", route, err)
			}
		}
		e.wantLocal("a/x", "old")
		e.wantNoTemps()
	})
}

func TestLocalFailureOfAPutIsWriteCommitted(t *testing.T) {
	boom := errors.New("boom")
	for name, fault := range map[string]struct {
		op   faultfs.Op
		part string
	}{
		"create of the object": {faultfs.OpCreate, ".x.obj."},
		"write of the object":  {faultfs.OpWrite, ".x.obj."},
		"finish":               {faultfs.OpFinish, ".x.obj."},
		"create of the meta":   {faultfs.OpCreate, ".obj.meta."},
		"write of the meta":    {faultfs.OpWrite, ".obj.meta."},
		"finish of the meta":   {faultfs.OpFinish, ".obj.meta."},
		"rename of the meta":   {faultfs.OpRename, ".obj.meta"},
		"rename of the object": {faultfs.OpRename, ".x.obj"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				e.failOn(fault.op, fault.part, boom)
				_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("bytes")), nil)
				var committed *mirror.WriteCommitted
				if !errors.As(err, &committed) || committed.Path != "a/x" || !errors.Is(err, boom) || !objectstore.IsNonRetryable(err) {
					t.Fatalf("put: %v", err)
				}
				if meta, err := objectstore.Head(e.Context(), e.remote.Store, "a/x"); err != nil || committed.Result.ETag != meta.ETag {
					t.Errorf("the result is %+v, the object %+v, %v", committed.Result, meta, err)
				}
				e.onDisk(nil)
				if got := e.remoteData("a/x"); got != "bytes" {
					t.Errorf("the remote has %q", got)
				}
				e.wantAbsent("a/x")
				if len(e.files()) != 0 {
					t.Errorf("files: %v", e.files())
				}
				e.fetch("a/x")
				e.wantLocal("a/x", "bytes")
				if s := e.h.Stats(); s.WriteCommitted != 1 || s.BusyPaths != 0 {
					t.Errorf("stats: %+v", s)
				}
			})
		})
	}
}

func TestWriteCommittedDropsAnOlderLocalCopy(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "old")
		e.failOn(faultfs.OpWrite, ".x.obj.", errors.New("boom"))
		if _, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("new")), nil); err == nil {
			t.Fatal("put succeeded")
		}
		e.onDisk(nil)
		e.wantAbsent("a/x")
		e.wantNoTemps()
	})
}

func TestAPathThatIsNotValidReachesNoRemote(t *testing.T) {
	bubble(t, func(e *env) {
		defer func() {
			if n := e.remote.count("put", ""); n != 0 {
				t.Errorf("%d PUTs reached the remote", n)
			}
		}()
		for _, path := range []objectstore.Path{"", "a\x00b", objectstore.Path(strings.Repeat("x", 2000)), "\xff"} {
			if _, err := e.m.Put(e.Context(), path, objectstore.Bytes(nil), nil); !errors.Is(err, objectstore.ErrInvalidPath) {
				t.Errorf("put of %.10q: %v", path, err)
			}
			if err := e.h.Fetch(path).Wait(e.Context()); !errors.Is(err, objectstore.ErrInvalidPath) {
				t.Errorf("fetch of %.10q: %v", path, err)
			}
		}
		if len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestObserveOfAWriteSeesThePayloadAfterTheRemoteHasIt(t *testing.T) {
	for name, body := range bodies("payload") {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				e.policy.routePuts(mirror.WriteObserve)
				e.policy.observe = func(_ context.Context, path objectstore.Path, data []byte, _ mirror.Handle) error {
					if path != "m/1" || string(data) != "payload" || e.remoteData("m/1") != "payload" {
						t.Errorf("observed %q of %q", data, path)
					}
					return nil
				}
				if _, err := e.m.Put(e.Context(), "m/1", body, nil); err != nil {
					t.Fatal(err)
				}
				if s := e.h.Stats(); s.Observed != 1 || len(e.files()) != 0 {
					t.Errorf("stats %+v, files %v", s.Counters, e.files())
				}
			})
		})
	}
}

func TestObserveIsNotCalledForAWriteThatFailed(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("m/1", "old")
		e.policy.routePuts(mirror.WriteObserve)
		e.policy.observe = func(context.Context, objectstore.Path, []byte, mirror.Handle) error {
			t.Error("Observe was called")
			return nil
		}
		if _, err := e.m.Put(e.Context(), "m/1", objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create}); !errors.Is(err, objectstore.ErrAlreadyExists) {
			t.Errorf("put: %v", err)
		}
	})
}

func TestObserveErrorOfAWriteIsWriteCommitted(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.routePuts(mirror.WriteObserve)
		boom := errors.New("boom")
		e.policy.observe = func(context.Context, objectstore.Path, []byte, mirror.Handle) error { return boom }
		_, err := e.m.Put(e.Context(), "m/1", objectstore.Bytes([]byte("bytes")), nil)
		var committed *mirror.WriteCommitted
		if !errors.As(err, &committed) || !errors.Is(err, boom) || !objectstore.IsNonRetryable(err) {
			t.Errorf("put: %v", err)
		}
		if got := e.remoteData("m/1"); got != "bytes" {
			t.Errorf("the remote has %q", got)
		}
	})
}

func TestLastModifiedOfAMirrorWriteComesFromTheMirrorsClock(t *testing.T) {
	at := time.Date(2001, 2, 3, 4, 5, 6, 789, time.UTC)
	bubbleWith(t, func(o *mirror.Options) { o.Clock = fixedClock{at} }, func(e *env) {
		e.put("a/x", "bytes")
		for range 2 {
			head, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true})
			if err != nil || !head.Meta.LastModified.Equal(at) {
				t.Errorf("last modified %v, %v", head.Meta.LastModified, err)
			}
			e.reopen()
		}
	})
}

// fixedClock never advances; sleeps end only when their context is done.
type fixedClock struct{ now time.Time }

func (c fixedClock) Now() time.Time { return c.now }

func (c fixedClock) Sleep(ctx context.Context, _ time.Duration) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestBodyThatIsShorterOrLongerThanItSays(t *testing.T) {
	bubble(t, func(e *env) {
		for name, body := range map[string]objectstore.Body{
			"short stream":    objectstore.Stream(strings.NewReader("123"), 5),
			"long stream":     objectstore.Stream(strings.NewReader("1234567"), 5),
			"short reader at": objectstore.ReaderAt(strings.NewReader("123"), 5),
			"negative":        objectstore.Stream(strings.NewReader("123"), -1),
		} {
			if _, err := e.m.Put(e.Context(), "a/x", body, nil); err == nil {
				t.Errorf("%s: no error", name)
			}
			e.wantAbsent("a/x")
		}
		if len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestPutWhoseCallerGivesUpWhileWaiting(t *testing.T) {
	bubble(t, func(e *env) {
		open := e.gateOn("put", "a/x")
		first := background(func() error {
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("1")), nil)
			return err
		})
		synctest.Wait()
		ctx, cancel := context.WithCancel(e.Context())
		second := background(func() error {
			_, err := e.m.Put(ctx, "a/x", objectstore.Bytes([]byte("2")), nil)
			return err
		})
		synctest.Wait()
		cancel()
		if err := <-second; !errors.Is(err, context.Canceled) {
			t.Errorf("second put: %v", err)
		}
		open(nil)
		if err := <-first; err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "1")
	})
}

func isWriteCommitted(err error) bool {
	var committed *mirror.WriteCommitted
	return errors.As(err, &committed)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestDeleteRemovesTheRemoteObjectTheLocalCopyAndTheMapEntry(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		if err := e.m.Delete(e.Context(), "a/x"); err != nil {
			t.Fatal(err)
		}
		e.wantAbsent("a/x")
		if len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
		if _, err := objectstore.Head(e.Context(), e.remote, "a/x"); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("remote: %v", err)
		}
		if s := e.h.Stats(); s.Objects != 0 || s.Bytes != 0 {
			t.Errorf("stats: %+v", s)
		}
	})
}

func TestDeleteOfWhatIsNotLocalPassesThrough(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		if err := e.m.Delete(e.Context(), "a/x"); err != nil {
			t.Fatal(err)
		}
		if err := e.m.Delete(e.Context(), "a/x"); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("second delete: %v", err)
		}
	})
}

func TestDeletionsRunInParallelAndDoNotAffectEachOther(t *testing.T) {
	boom := errors.New("boom")
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		open := e.gateOn("delete", "a/x")
		done := background(func() error { return e.m.Delete(e.Context(), "a/x") })
		synctest.Wait()
		e.wantAbsent("a/x") // while the remote still works
		open(boom)
		if err := <-done; !errors.Is(err, boom) || objectstore.IsNonRetryable(err) {
			t.Errorf("delete: %v", err)
		}
		e.fetch("a/x")
		e.failOn(faultfs.OpRemove, ".x.obj", boom)
		err := e.m.Delete(e.Context(), "a/x")
		var failure *mirror.Local
		if !errors.As(err, &failure) || !errors.Is(err, boom) {
			t.Errorf("delete whose local part fails: %v", err)
		}
		e.onDisk(nil)
		e.wantAbsent("a/x")
		if _, err := objectstore.Head(e.Context(), e.remote, "a/x"); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("remote: %v", err)
		}
		// The scan finds the file that the map has lost track of.
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 1 || len(e.files()) != 0 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
	})
}

func TestDeleteRemovesAFileThatTheMapHasLostTrackOf(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.failOn(faultfs.OpRemove, ".x.obj", errors.New("boom"))
		e.h.Evict("a/x")
		synctest.Wait()
		e.onDisk(nil)
		e.wantAbsent("a/x")
		if len(e.files()) != 2 {
			t.Fatalf("files: %v", e.files())
		}
		if err := e.m.Delete(e.Context(), "a/x"); err != nil || len(e.files()) != 0 {
			t.Errorf("delete: %v; files %v", err, e.files())
		}
	})
}

func TestDeleteWaitsForAnEarlierWriteOfThePath(t *testing.T) {
	bubble(t, func(e *env) {
		open := e.gateOn("put", "a/x")
		write := background(func() error {
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("bytes")), nil)
			return err
		})
		synctest.Wait()
		deleted := background(func() error { return e.m.Delete(e.Context(), "a/x") })
		if !pending(deleted) || e.remote.count("delete", "a/x") != 0 {
			t.Error("the delete overtook the write")
		}
		open(nil)
		if err := errors.Join(<-write, <-deleted); err != nil {
			t.Fatal(err)
		}
		e.wantAbsent("a/x")
		if _, err := objectstore.Head(e.Context(), e.remote, "a/x"); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("remote: %v", err)
		}
	})
}

func TestDeleteWhoseCallerGivesUpWhileWaiting(t *testing.T) {
	bubble(t, func(e *env) {
		open := e.gateOn("put", "a/x")
		write := background(func() error {
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("bytes")), nil)
			return err
		})
		synctest.Wait()
		ctx, cancel := context.WithCancel(e.Context())
		cancel()
		if err := e.m.Delete(ctx, "a/x"); !errors.Is(err, context.Canceled) {
			t.Errorf("delete: %v", err)
		}
		for _, err := range e.m.DeleteAll(ctx, slices.Values([]objectstore.Path{"a/x", "a/y"})) {
			if !errors.Is(err, context.Canceled) {
				t.Errorf("bulk delete: %v", err)
			}
		}
		open(nil)
		if err := <-write; err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "bytes")
	})
}

func TestBulkDeleteRemovesBothSidesOfAll(t *testing.T) {
	bubble(t, func(e *env) {
		var paths []objectstore.Path
		for i := range 50 {
			path := objectstore.Path(fmt.Sprintf("a/%02d", i))
			e.put(path, "bytes")
			paths = append(paths, path)
		}
		asked := append(slices.Clone(paths), "a/missing", paths[0]) // one twice
		n := 0
		for path, err := range e.m.DeleteAll(e.Context(), slices.Values(asked)) {
			if err != nil || path != asked[n] {
				t.Errorf("%d: %q, %v", n, path, err)
			}
			n++
		}
		if n != len(asked) || len(e.files()) != 0 || e.h.Stats().BusyPaths != 0 {
			t.Errorf("yielded %d, files %v", n, e.files())
		}
		for _, err := range e.m.DeleteAll(e.Context(), slices.Values(paths)) {
			if err != nil {
				t.Error(err)
			}
			break // stopping early must not leak a turn
		}
		if e.h.Stats().BusyPaths != 0 {
			t.Error("a turn is stuck")
		}
	})
}

func TestBulkDeletesInOppositeOrdersDoNotWaitForEachOther(t *testing.T) {
	bubble(t, func(e *env) {
		paths := []objectstore.Path{"a/1", "a/2", "a/3", "a/4", "a/5"}
		back := slices.Clone(paths)
		slices.Reverse(back)
		all := func(paths []objectstore.Path) <-chan error {
			return background(func() error {
				for range 200 {
					for _, err := range e.m.DeleteAll(e.Context(), slices.Values(paths)) {
						if err != nil {
							return err
						}
					}
				}
				return nil
			})
		}
		a, b := all(paths), all(back)
		if err := errors.Join(<-a, <-b); err != nil {
			t.Fatal(err)
		}
	})
}

func TestCopyAndRenameAreRefusedAndNeverReachTheRemote(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		for op, err := range map[string]error{
			"copy":   e.m.Copy(e.Context(), "a/x", "a/y", nil),
			"rename": e.m.Rename(e.Context(), "a/x", "a/y", nil),
		} {
			var refused *mirror.Unsupported
			if !errors.As(err, &refused) || refused.Operation != op || !objectstore.IsNonRetryable(err) || !errors.Is(err, objectstore.ErrUnsupported) {
				t.Errorf("%s: %v", op, err)
			}
			if n := e.remote.count(op, ""); n != 0 {
				t.Errorf("%s reached the remote", op)
			}
		}
		e.wantLocal("a/x", "bytes")
	})
}

func TestListsGoToTheRemote(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.store("a/b/y", "bytes")
		var paths []objectstore.Path
		for meta, err := range e.m.List(e.Context(), &objectstore.ListOptions{Prefix: "a/"}) {
			if err != nil {
				t.Fatal(err)
			}
			paths = append(paths, meta.Path)
		}
		if !slices.Equal(paths, []objectstore.Path{"a/b/y", "a/x"}) {
			t.Errorf("listed %v", paths)
		}
		level, err := e.m.ListWithDelimiter(e.Context(), &objectstore.ListOptions{Prefix: "a/"})
		if err != nil || len(level.Objects) != 1 || !slices.Equal(level.CommonPrefixes, []string{"a/b/"}) {
			t.Errorf("listed %+v, %v", level, err)
		}
	})
}

func TestEvictRemovesTheLocalCopyOnly(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.h.Evict("a/x", "a/missing")
		synctest.Wait()
		e.wantAbsent("a/x")
		if len(e.files()) != 0 || e.remoteData("a/x") != "bytes" {
			t.Errorf("files: %v", e.files())
		}
		if s := e.h.Stats(); s.Evictions != 1 || s.PendingEvictions != 0 {
			t.Errorf("stats: %+v", s)
		}
	})
}

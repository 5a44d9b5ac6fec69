package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestMultipartGoesToBothPlaces(t *testing.T) {
	part := func(n, size int) string { return strings.Repeat(fmt.Sprint(n%10), size) }
	for name, c := range map[string]struct {
		order []int
		size  func(n int) int
	}{
		"in order":                 {[]int{1, 2, 3}, func(int) int { return 100_000 }},
		"any order":                {[]int{3, 1, 2}, func(int) int { return 100_000 }},
		"short last part":          {[]int{1, 2, 3}, func(n int) int { return 100_000 - 99_999*(n/3) }},
		"short last part first":    {[]int{3, 2, 1}, func(n int) int { return 100_000 - 99_999*(n/3) }},
		"growing":                  {[]int{1, 2, 3, 4}, func(n int) int { return 1000 * n * n }},
		"shrinking":                {[]int{1, 2, 3}, func(n int) int { return 1000 / n }},
		"gaps in the numbers":      {[]int{2, 5, 9}, func(int) int { return 1000 }},
		"sent again":               {[]int{1, 2, 1, 3, 2}, func(int) int { return 70_000 }},
		"no part":                  {nil, nil},
		"an empty part in between": {[]int{1, 2, 3}, func(n int) int { return (n % 2) * 5000 }},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				attributes := objectstore.Attributes{ContentType: "x/y"}
				upload, err := e.m.PutMultipart(e.Context(), "a/x", &objectstore.MultipartOptions{Attributes: attributes})
				if err != nil {
					t.Fatal(err)
				}
				for i, n := range c.order {
					body := bodies(part(n, c.size(n)))[[]string{"bytes", "stream", "reader at"}[i%3]]
					if err := upload.PutPart(e.Context(), n, body); err != nil {
						t.Fatal(err)
					}
				}
				e.wantAbsent("a/x")
				if _, err := upload.Complete(e.Context()); err != nil {
					t.Fatal(err)
				}
				want := e.remoteData("a/x")
				e.wantLocal("a/x", want)
				e.wantNoTemps()
				if n := e.remote.count("get", ""); n != 0 {
					t.Errorf("%d GETs: the local parts were not used", n)
				}
				e.reopen()
				e.wantLocal("a/x", want)
				head, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true})
				if err != nil || head.Attributes.ContentType != "x/y" || !strings.Contains(head.Meta.ETag, "-") {
					t.Errorf("metadata %+v, %v", head, err)
				}
			})
		})
	}
}

func TestMultipartRemoteRouteWritesTheWrappedStoreOnly(t *testing.T) {
	bubble(t, func(e *env) {
		e.policy.multipart = func(objectstore.Path, *objectstore.MultipartOptions) (mirror.MultipartRoute, error) {
			return mirror.MultipartRemote, nil
		}
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("bytes"))); err != nil {
			t.Fatal(err)
		}
		if _, err := upload.Complete(e.Context()); err != nil {
			t.Fatal(err)
		}
		if e.remoteData("a/x") != "bytes" || len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestLocalFailureInAPartAbortsTheUpload(t *testing.T) {
	bubble(t, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("1"))); err != nil {
			t.Fatal(err)
		}
		e.failOn(faultfs.OpWrite, ".x.obj.", errors.New("boom"))
		err = upload.PutPart(e.Context(), 2, objectstore.Bytes([]byte("2")))
		var failure *mirror.Local
		if !errors.As(err, &failure) || !objectstore.IsNonRetryable(err) {
			t.Fatalf("part: %v", err)
		}
		e.onDisk(nil)
		if n := e.remote.count("abort", "a/x"); n != 1 {
			t.Errorf("%d aborts reached the remote", n)
		}
		if _, err := upload.Complete(e.Context()); !errors.As(err, &failure) {
			t.Errorf("complete: %v", err)
		}
		if n := e.remote.count("complete", "a/x"); n != 0 {
			t.Error("an aborted upload was completed")
		}
		if len(e.files()) != 0 || e.h.Stats().BusyPaths != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestLocalFailureInCompleteAbortsTheUpload(t *testing.T) {
	for name, op := range map[string]faultfs.Op{"read": faultfs.OpRead, "cut": faultfs.OpTruncate, "finish": faultfs.OpFinish} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
				if err != nil {
					t.Fatal(err)
				}
				if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("1"))); err != nil {
					t.Fatal(err)
				}
				// Parts that end within a piece are read again.
				if err := upload.PutPart(e.Context(), 2, objectstore.Bytes([]byte("2"))); err != nil {
					t.Fatal(err)
				}
				e.failOn(op, ".x.obj.", errors.New("boom"))
				var failure *mirror.Local
				if _, err := upload.Complete(e.Context()); !errors.As(err, &failure) || isWriteCommitted(err) {
					t.Fatalf("complete: %v", err)
				}
				e.onDisk(nil)
				if e.remote.count("abort", "a/x") != 1 || e.remote.count("complete", "a/x") != 0 || len(e.files()) != 0 {
					t.Errorf("calls %v, files %v", e.remote.calls, e.files())
				}
			})
		})
	}
}

func TestLocalFailureAfterCompleteIsWriteCommitted(t *testing.T) {
	for name, fault := range map[string]struct {
		op   faultfs.Op
		part string
	}{
		"create of the meta": {faultfs.OpCreate, ".x.obj.meta"},
		"finish of the meta": {faultfs.OpFinish, ".x.obj.meta"},
		"rename":             {faultfs.OpRename, ".x.obj"},
	} {
		t.Run(name, func(t *testing.T) { testLocalFailureAfterComplete(t, fault.op, fault.part) })
	}
}

func testLocalFailureAfterComplete(t *testing.T, op faultfs.Op, part string) {
	t.Helper()
	bubble(t, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("1"))); err != nil {
			t.Fatal(err)
		}
		e.failOn(op, part, errors.New("boom"))
		if _, err := upload.Complete(e.Context()); !isWriteCommitted(err) {
			t.Fatalf("complete: %v", err)
		}
		e.onDisk(nil)
		if e.remoteData("a/x") != "1" || len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestRemoteFailureOfCompleteLeavesNothingLocal(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "there already")
		upload, err := e.m.PutMultipart(e.Context(), "a/x", &objectstore.MultipartOptions{Mode: objectstore.Create})
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("1"))); err != nil {
			t.Fatal(err)
		}
		if _, err := upload.Complete(e.Context()); !errors.Is(err, objectstore.ErrAlreadyExists) {
			t.Fatalf("complete: %v", err)
		}
		e.wantAbsent("a/x")
		if err := upload.Abort(e.Context()); err != nil {
			t.Fatal(err)
		}
		if len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
	})
}

func TestFailedPartCanBeSentAgain(t *testing.T) {
	bubble(t, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		boom := errors.New("boom")
		e.remote.setHook(func(context.Context, call) error { return boom })
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("half"))); !errors.Is(err, boom) {
			t.Fatalf("part: %v", err)
		}
		e.remote.setHook(nil)
		if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("whole"))); err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 0, objectstore.Bytes(nil)); !errors.Is(err, objectstore.ErrInvalidOption) {
			t.Errorf("part 0: %v", err)
		}
		if _, err := upload.Complete(e.Context()); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "whole")
		e.wantNoTemps()
	})
}

func TestPartSentTwiceAtOnceIsDownloadedInstead(t *testing.T) {
	bubble(t, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		open := e.gateOn("upload part", "a/x")
		first := background(func() error { return upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("first"))) })
		second := background(func() error { return upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("other"))) })
		synctest.Wait()
		open(nil)
		if err := errors.Join(<-first, <-second); err != nil {
			t.Fatal(err)
		}
		if _, err := upload.Complete(e.Context()); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", e.remoteData("a/x"))
		e.wantNoTemps()
	})
}

func TestUploadWithAnIDInOneProcess(t *testing.T) {
	bubble(t, func(e *env) {
		id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		var parts []objectstore.Part
		for _, n := range []int{2, 1, 3} {
			part, err := e.m.UploadPart(e.Context(), "a/x", id, n, objectstore.Bytes(fmt.Append(nil, "part", n)))
			if err != nil {
				t.Fatal(err)
			}
			if n != 3 { // part 3 is left out
				parts = append([]objectstore.Part{part}, parts...)
			}
		}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, parts, nil); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "part1part2")
		e.wantNoTemps()
		if n := e.remote.count("get", ""); n != 0 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestRefusedCompleteLeavesThePartsForTheNext(t *testing.T) {
	bubble(t, func(e *env) {
		id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		var parts []objectstore.Part
		for n := 1; n <= 3; n++ {
			part, err := e.m.UploadPart(e.Context(), "a/x", id, n, objectstore.Bytes([]byte(big(100_000)[n:])))
			if err != nil {
				t.Fatal(err)
			}
			parts = append(parts, part)
		}
		refused := &objectstore.CompleteOptions{Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: "other"}}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, parts[:1], refused); !errors.Is(err, objectstore.ErrPrecondition) {
			t.Errorf("complete: %v", err)
		}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, parts, nil); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", e.remoteData("a/x"))
		if n := e.remote.count("get", ""); n != 0 {
			t.Errorf("%d GETs", n)
		}
	})
}

// The local copy is finished before the remote is told to complete, so that the
// local disk's failure can abort. Whatever comes after a refusal must work.
func TestCompleteAfterAnotherThatFailed(t *testing.T) {
	for name, second := range map[string]func(e *env, send func(n int, data string) objectstore.Part, parts []objectstore.Part) []objectstore.Part{
		"again": func(_ *env, _ func(int, string) objectstore.Part, parts []objectstore.Part) []objectstore.Part {
			return parts
		},
		"fewer": func(_ *env, _ func(int, string) objectstore.Part, parts []objectstore.Part) []objectstore.Part {
			return parts[1:]
		},
		"others": func(_ *env, _ func(int, string) objectstore.Part, parts []objectstore.Part) []objectstore.Part {
			return parts[:1]
		},
		"a part sent again": func(_ *env, send func(int, string) objectstore.Part, parts []objectstore.Part) []objectstore.Part {
			return []objectstore.Part{parts[0], send(2, "anew")}
		},
		"one more": func(_ *env, send func(int, string) objectstore.Part, parts []objectstore.Part) []objectstore.Part {
			return append(parts, send(3, big(70_000)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
				if err != nil {
					t.Fatal(err)
				}
				send := func(n int, data string) objectstore.Part {
					part, err := e.m.UploadPart(e.Context(), "a/x", id, n, objectstore.Bytes([]byte(data)))
					if err != nil {
						t.Fatal(err)
					}
					return part
				}
				parts := []objectstore.Part{send(1, big(100_000)), send(2, big(100_000)[1:])}
				boom := errors.New("boom")
				e.remote.setHook(func(context.Context, call) error { return boom })
				if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, parts, nil); !errors.Is(err, boom) {
					t.Fatalf("complete: %v", err)
				}
				e.remote.setHook(nil)
				if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, second(e, send, parts), nil); err != nil {
					t.Fatal(err)
				}
				e.wantLocal("a/x", e.remoteData("a/x"))
				if n := e.remote.count("get", ""); n != 0 {
					t.Errorf("%d GETs: the local parts were not used", n)
				}
				e.wantNoTemps()
			})
		})
	}
}

func TestUploadThatAnEarlierProcessBeganIsDownloadedAtComplete(t *testing.T) {
	bubble(t, func(e *env) {
		id, err := e.m.CreateMultipart(e.Context(), "a/x", &objectstore.MultipartOptions{Attributes: objectstore.Attributes{ContentType: "x/y"}})
		if err != nil {
			t.Fatal(err)
		}
		part, err := e.m.UploadPart(e.Context(), "a/x", id, 1, objectstore.Bytes([]byte("bytes")))
		if err != nil {
			t.Fatal(err)
		}
		e.reopen()
		if len(e.files()) != 0 {
			t.Errorf("parts outlived the process: %v", e.files())
		}
		second, err := e.m.UploadPart(e.Context(), "a/x", id, 2, objectstore.Bytes([]byte(" and more")))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, []objectstore.Part{part, second}, nil); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "bytes and more")
		e.wantNoTemps()
		if head, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Head: true}); err != nil || head.Attributes.ContentType != "x/y" {
			t.Errorf("attributes: %+v, %v", head, err)
		}
	})
}

func TestUploadWithAnIDThatIsAborted(t *testing.T) {
	bubble(t, func(e *env) {
		id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.m.UploadPart(e.Context(), "a/x", id, 1, objectstore.Bytes([]byte("bytes"))); err != nil {
			t.Fatal(err)
		}
		if err := e.m.AbortMultipart(e.Context(), "a/x", id); err != nil {
			t.Fatal(err)
		}
		if len(e.files()) != 0 {
			t.Errorf("files: %v", e.files())
		}
		if _, err := e.m.UploadPart(e.Context(), "a/x", id, 2, objectstore.Bytes(nil)); !errors.Is(err, objectstore.ErrUploadNotFound) {
			t.Errorf("part after the abort: %v", err)
		}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/x", id, nil, nil); err == nil {
			t.Error("complete after the abort succeeded")
		}
	})
}

func TestUploadsAreListedFromTheRemote(t *testing.T) {
	bubble(t, func(e *env) {
		id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.m.UploadPart(e.Context(), "a/x", id, 1, objectstore.Bytes([]byte("bytes"))); err != nil {
			t.Fatal(err)
		}
		for upload, err := range e.m.ListMultiparts(e.Context(), "a/") {
			if err != nil || upload.ID != id {
				t.Errorf("%+v, %v", upload, err)
			}
		}
		for part, err := range e.m.ListParts(e.Context(), "a/x", id) {
			if err != nil || part.Number != 1 || part.Size != 5 {
				t.Errorf("%+v, %v", part, err)
			}
		}
	})
}

func TestPendingEvictionIsCanceledByComplete(t *testing.T) {
	bubble(t, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(e.Context(), 1, objectstore.Stream(io.LimitReader(zeros{}, 10), 10)); err != nil {
			t.Fatal(err)
		}
		open := e.gateOn("get", "a/x")
		fetch := e.h.Fetch("a/x")
		e.h.Evict("a/x")
		done := background(func() error { _, err := upload.Complete(e.Context()); return err })
		synctest.Wait()
		open(objectstore.ErrNotFound)
		if err := fetch.Wait(e.Context()); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("fetch before the upload: %v", err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		e.wantLocal("a/x", strings.Repeat("\x00", 10))
	})
}

func TestTheCopyOfAnUploadHasTheMetadataOfItsCompletion(t *testing.T) {
	with(t, &mirror.KeepAll{}, newHookStore(), func(t *testing.T, m *mirror.Mirror) {
		id, err := m.CreateMultipart(t.Context(), "a/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		part, err := m.UploadPart(t.Context(), "a/x", id, 1, objectstore.Bytes([]byte("bytes")))
		if err != nil {
			t.Fatal(err)
		}
		late := &objectstore.CompleteOptions{Metadata: map[string]string{"known": "late"}}
		if _, err := m.CompleteMultipart(t.Context(), "a/x", id, []objectstore.Part{part}, late); err != nil {
			t.Fatal(err)
		}
		result, err := m.Get(t.Context(), "a/x", &objectstore.GetOptions{Head: true})
		if err != nil || result.Attributes.Metadata["known"] != "late" || m.Handle().Stats().Hits != 1 {
			t.Errorf("%+v, %v", result, err)
		}
	})
}

func TestUploadsThatRestAreNotKeptLocallyForEver(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.UploadTimeout = time.Hour }, func(e *env) {
		value, err := e.m.PutMultipart(e.Context(), "a/value", nil)
		if err != nil {
			e.Fatal(err)
		}
		if err := value.PutPart(e.Context(), 1, objectstore.Bytes([]byte("by "))); err != nil {
			e.Fatal(err)
		}
		id, err := e.m.CreateMultipart(e.Context(), "a/id", nil)
		if err != nil {
			e.Fatal(err)
		}
		first, err := e.m.UploadPart(e.Context(), "a/id", id, 1, objectstore.Bytes([]byte("by ")))
		if err != nil {
			e.Fatal(err)
		}
		if s := e.h.Stats(); s.Uploads != 2 || s.UploadBytes != 6 {
			e.Errorf("%d uploads with %d bytes", s.Uploads, s.UploadBytes)
		}
		time.Sleep(50 * time.Minute)
		if s := e.h.Stats(); s.Uploads != 2 {
			e.Errorf("%d uploads are left within the timeout", s.Uploads)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if s := e.h.Stats(); s.Uploads != 0 || s.UploadBytes != 0 || len(e.files()) != 0 {
			e.Errorf("%d uploads, files %v", s.Uploads, e.files())
		}
		// Their clients are not gone after all.
		if err := value.PutPart(e.Context(), 2, objectstore.Bytes([]byte("value"))); err != nil {
			e.Fatal(err)
		}
		if _, err := value.Complete(e.Context()); err != nil {
			e.Fatal(err)
		}
		e.wantLocal("a/value", "by value")
		second, err := e.m.UploadPart(e.Context(), "a/id", id, 2, objectstore.Bytes([]byte("id")))
		if err != nil {
			e.Fatal(err)
		}
		if _, err := e.m.CompleteMultipart(e.Context(), "a/id", id, []objectstore.Part{first, second}, nil); err != nil {
			e.Fatal(err)
		}
		e.wantLocal("a/id", "by id")
		e.wantNoTemps()
	})
}

func TestUploadInUseDoesNotExpire(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.UploadTimeout = time.Hour }, func(e *env) {
		upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
		if err != nil {
			e.Fatal(err)
		}
		open := e.gateOn("upload part", "a/x")
		part := background(func() error { return upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("bytes"))) })
		time.Sleep(3 * time.Hour)
		open(nil)
		if err := <-part; err != nil {
			e.Fatal(err)
		}
		open = e.gateOn("complete", "a/x")
		complete := background(func() error { _, err := upload.Complete(e.Context()); return err })
		time.Sleep(3 * time.Hour)
		open(nil)
		if err := <-complete; err != nil {
			e.Fatal(err)
		}
		e.wantLocal("a/x", "bytes")
		if n := e.remote.count("get", ""); n != 0 || e.h.Stats().Uploads != 0 {
			e.Errorf("%d GETs, %d uploads", n, e.h.Stats().Uploads)
		}
	})
}

// Someone aborted it in the bucket, as lifecycle rules do.
func TestUploadThatTheRemoteDoesNotKnowLeavesNothingLocal(t *testing.T) {
	for name, byID := range map[string]bool{"by value": false, "by id": true} {
		for _, call := range []string{"part", "complete"} {
			t.Run(name+" "+call, func(t *testing.T) {
				bubble(t, func(e *env) {
					var gone func(ctx context.Context, call string) error
					if byID {
						id, err := e.m.CreateMultipart(e.Context(), "a/x", nil)
						if err != nil {
							t.Fatal(err)
						}
						part, err := e.m.UploadPart(e.Context(), "a/x", id, 1, objectstore.Bytes([]byte("1")))
						if err != nil {
							t.Fatal(err)
						}
						gone = func(ctx context.Context, call string) error {
							if call == "part" {
								_, err := e.m.UploadPart(ctx, "a/x", id, 2, objectstore.Bytes([]byte("2")))
								return err
							}
							_, err := e.m.CompleteMultipart(ctx, "a/x", id, []objectstore.Part{part}, nil)
							return err
						}
					} else {
						upload, err := e.m.PutMultipart(e.Context(), "a/x", nil)
						if err != nil {
							t.Fatal(err)
						}
						if err := upload.PutPart(e.Context(), 1, objectstore.Bytes([]byte("1"))); err != nil {
							t.Fatal(err)
						}
						gone = func(ctx context.Context, call string) error {
							if call == "part" {
								return upload.PutPart(ctx, 2, objectstore.Bytes([]byte("2")))
							}
							_, err := upload.Complete(ctx)
							return err
						}
					}
					for upload, err := range e.remote.ListMultiparts(e.Context(), "") {
						if err != nil {
							t.Fatal(err)
						}
						if err := e.remote.Store.AbortMultipart(e.Context(), upload.Path, upload.ID); err != nil {
							t.Fatal(err)
						}
					}
					if err := gone(e.Context(), call); !errors.Is(err, objectstore.ErrUploadNotFound) {
						t.Fatalf("%s: %v", call, err)
					}
					if s := e.h.Stats(); s.Uploads != 0 || len(e.files()) != 0 {
						t.Errorf("%d uploads, files %v", s.Uploads, e.files())
					}
				})
			})
		}
	}
}

package sidecar

import (
	"context"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestEveryKindOfReadAsksTheBucket(t *testing.T) {
	for _, overS3 := range []bool{true, false} {
		for _, c := range []struct {
			method, condition, now string
			status                 int
		}{
			{"GET", "", "newer", 200},
			{"GET", "", "", 404},
			{"HEAD", "", "newer", 200},
			{"HEAD", "", "", 404},
			{"GET", "If-None-Match", "newer", 200},
			{"GET", "If-None-Match", "", 404},
			{"GET", "If-Match", "newer", 412},
			{"GET", "If-Range", "newer", 200},
		} {
			client, etag := withOutdatedCopy(t, overS3, false, c.now)
			var headers []string
			if c.condition != "" {
				headers = []string{c.condition, etag}
			}
			got := client.do(c.method, "from", "", "", headers...)
			if got.status != c.status || got.status == 200 && got.header.Get("Content-Length") != "5" {
				t.Errorf("over S3 %v, %+v: got %d, %v", overS3, c, got.status, got.header)
			}
			if client.do("GET", "from", "", "").body == "old" {
				t.Errorf("over S3 %v, %+v: the next read gets the stale copy", overS3, c)
			}
		}
	}
}

const boundary = "db/gc/manifest.boundary"

// startKeepingAll starts a sidecar with the default policy, and waits until it is warm.
func (s *scene) startKeepingAll() {
	all := &mirror.KeepAll{WithoutWarming: true}
	s.keep(all, all.Retention())
	s.start()
	s.wantState(10*time.Second, http.StatusOK, "warm", "")
}

func TestWhatIsWrittenOnceIsNotAskedFor(t *testing.T) {
	for _, writeOnce := range []bool{false, true} {
		inScene(t, func(s *scene) {
			s.write("plain", 10)
			s.write(boundary, 1)
			s.given.WriteOnce = writeOnce
			s.startKeepingAll()
			s.fail("", objectstore.ErrNotFound)
			for key, local := range map[string]bool{s.ssts[0]: true, "plain": writeOnce, boundary: false} {
				got := s.call(http.MethodHead, "/mirror/"+key, nil, nil)
				if (got.status == http.StatusOK) != local {
					s.Errorf("write-once %v: a HEAD of %s got %d; from the copy: want %v", writeOnce, key, got.status, local)
				}
			}
		})
	}
}

func TestARestoredDatabaseGetsNoneOfItsOldNumberedFiles(t *testing.T) {
	for _, key := range []string{
		"other/manifest/00000000000000000009.manifest",
		"other/compactions/00000000000000000009.compactions",
		"other/wal/00000000000000000009.sst",
	} {
		inScene(t, func(s *scene) {
			s.write(key, 10)
			s.startKeepingAll()
			s.fail("", objectstore.ErrNotFound)
			got := s.call(http.MethodGet, "/mirror/"+key, nil, nil)
			if got.status != http.StatusNotFound {
				s.Errorf("a GET of %s, which the bucket lacks, got %d", key, got.status)
			}
		})
	}
}

func TestAConfirmationIsRetriedLikeAnyCall(t *testing.T) {
	inScene(t, func(s *scene) {
		s.write("plain", 10)
		s.given.UpstreamRetries = 1
		s.startKeepingAll()
		var calls atomic.Int64
		s.fault.Store(new(func(_, _ string) error {
			if calls.Add(1) == 1 {
				return errSlowDown
			}
			return objectstore.ErrNotFound
		}))
		got := s.call(http.MethodHead, "/mirror/plain", nil, nil)
		if got.status != http.StatusNotFound {
			s.Errorf("got %d, want the bucket's 404", got.status)
		}
	})
}

func TestObjectsThatCannotBeMirroredAreCountedAndLeftUntilTheNextScan(t *testing.T) {
	for _, refusal := range []error{objectstore.ErrInvalidOption, objectstore.ErrArchived, objectstore.ErrPermissionDenied} {
		inScene(t, func(s *scene) {
			s.write("sealed/a", 10)
			s.write("sealed/b", 10)
			s.fail("sealed/", refusal)
			s.startKeepingAll()
			s.fail("", nil)
			s.wantState(5*time.Minute, http.StatusOK, "warm", "cannot be mirrored: 2")
			pass(6 * time.Minute)
			if s.Status().Unmirrorable != 0 || !s.mirror.Handle().Contains("sealed/a") {
				s.Errorf("%v: the objects are not local after the next scan: %+v", refusal, s.Status().Gauges)
			}
		})
	}
}

func TestABucketThatDeniesEveryObjectDoesNotKeepTheSidecarUnready(t *testing.T) {
	inScene(t, func(s *scene) {
		s.fault.Store(new(func(op, _ string) error {
			if op == storeop.List {
				return nil
			}
			return objectstore.ErrPermissionDenied
		}))
		all := &mirror.KeepAll{WithoutWarming: true}
		s.keep(all, all.Retention())
		s.start()
		s.wantState(10*time.Second, http.StatusOK, "degraded", objectstore.ErrPermissionDenied.Error())
		s.fail("", nil)
		s.wantState(time.Minute, http.StatusOK, "warm", "")
	})
}

func TestADatabaseUnderACustomersKeyDoesNotKeepTheSidecarUnready(t *testing.T) {
	for _, refused := range []string{".manifest", ".sst"} {
		inScene(t, func(s *scene) {
			s.fail(refused, objectstore.ErrInvalidOption)
			s.start()
			s.wantState(time.Second, http.StatusOK, "degraded", objectstore.ErrInvalidOption.Error())
		})
	}
}

// unordered lists as a directory bucket may: backwards, and without offsets.
type unordered struct{ objectstore.Store }

func (u unordered) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if options.Offset != "" {
			yield(objectstore.ObjectMeta{}, objectstore.ErrUnsupported)
			return
		}
		var all []objectstore.ObjectMeta
		for object, err := range u.Store.List(ctx, options) {
			if err != nil {
				yield(object, err)
				return
			}
			all = append(all, object)
		}
		for _, object := range slices.Backward(all) {
			if !yield(object, nil) {
				return
			}
		}
	}
}

func TestADatabaseIsFollowedInABucketThatListsInNoOrder(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.Upstream = unordered{s.given.Upstream}
		s.start()
		s.wantState(time.Second, http.StatusOK, "warm", "")
		if s.Status().Database.ManifestID != 18 {
			s.Errorf("warm with %+v, want manifest 18", s.Status().Database)
		}
		// The collector has removed those in between.
		if err := s.bucket.Copy(s.Context(), slateformat.ManifestPath("db", 18), slateformat.ManifestPath("db", 25), nil); err != nil {
			s.Fatal(err)
		}
		s.wantState(11*time.Minute, http.StatusOK, "warm", "")
		if s.Status().Database.ManifestID != 25 || s.Status().Counters.ScanFailures > 0 {
			s.Errorf("%+v, %+v; want manifest 25 and no failed scan", s.Status().Database, s.Status().Counters)
		}
		s.fail("db/manifest", objectstore.ErrPermissionDenied)
		s.wantState(time.Minute, http.StatusOK, "degraded", "cannot follow")
		s.fail("", nil)
		s.wantState(time.Minute, http.StatusOK, "warm", "")
	})
}

func TestAWrongBucketIsLoggedWithTheRightOne(t *testing.T) {
	inScene(t, func(s *scene) {
		s.start()
		s.call(http.MethodGet, "/wal-bucket?list-type=2", nil, nil)
		if !strings.Contains(s.log.String(), "bucket=wal-bucket served=mirror") {
			s.Errorf("the log names neither bucket:\n%s", s.log.String())
		}
	})
}

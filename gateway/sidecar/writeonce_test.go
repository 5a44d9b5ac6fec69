package sidecar

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// startWriteOnce starts a write-once sidecar that has a copy of "k".
func (s *scene) startWriteOnce() *late {
	s.write("k", 10)
	link := &late{Store: s.given.Upstream}
	s.given.Upstream, s.given.WriteOnce, s.given.Mirror.WithoutRemoteScan = link, true, true
	s.startKeepingAll()
	return link
}

func TestAFailedWriteThatTheBucketAppliesLaterIsRead(t *testing.T) {
	writes := map[string]func(*scene){
		"put":    func(s *scene) { s.call(http.MethodPut, "/mirror/k", nil, []byte("new")) },
		"delete": func(s *scene) { s.call(http.MethodDelete, "/mirror/k", nil, nil) },
		"copy":   func(s *scene) { s.mirror.Invalidate(s.Context(), "k", context.Canceled) },
	}
	for name, write := range writes {
		for _, firstRead := range []time.Duration{0, time.Hour} {
			inScene(t, func(s *scene) {
				link := s.startWriteOnce()
				s.fail("k", errDown)
				write(s)
				s.fail("", nil)
				s.read("k")
				pass(time.Minute)
				s.read("k")
				if !s.mirror.Handle().Contains("k") {
					s.Fatalf("%s: the old version has no new copy", name)
				}
				s.write("k", 20)
				pass(firstRead)
				s.read("k")

				pass(time.Hour)
				s.read("k")
				calls := link.heads.Load() + link.gets.Load()
				s.read("k")
				if link.heads.Load()+link.gets.Load() != calls {
					s.Errorf("%s: a read still asks the bucket an hour later", name)
				}
			})
		}
	}
}

func TestACopyOutlastsAFailedWriteThatCannotHaveReplacedIt(t *testing.T) {
	noDial := objectstore.Transient(&net.OpError{Op: "dial", Err: &net.DNSError{}}, 0)
	for name, c := range map[string]struct {
		header http.Header
		err    error
		read   bool
	}{
		"a creation":    {http.Header{"If-None-Match": {"*"}}, errDown, true},
		"a failed dial": {nil, noDial, false},
		"an overwrite":  {nil, errDown, false},
	} {
		inScene(t, func(s *scene) {
			s.startWriteOnce()
			s.fail("", c.err)
			s.call(http.MethodPut, "/mirror/k", c.header, []byte("new"))
			got := s.call(http.MethodGet, "/mirror/k", nil, nil)
			if (got.status == http.StatusOK) != c.read {
				s.Errorf("after %s, a read gets %d", name, got.status)
			}
		})
	}
}

func TestACopyThatTheScanContradictsWaitsForASlowHead(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startWriteOnce()
		s.restart(func() {
			s.write("k", 20)
			s.given.Mirror.WithoutRemoteScan = false
			s.given.Upstream = storetest.Faulty(s.bucket.Store, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) storetest.Fault {
				if op == storeop.List {
					return storetest.Fault{Delay: time.Second}
				}
				return storetest.Fault{Delay: 3 * time.Second}
			}})
		})
		s.read("k")
	})
}

func TestAWriteOnceSidecarWithCopiesTakesTrafficAfterARestartInAnOutage(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startWriteOnce()
		s.restart(func() { s.fail("", errDown) })
		s.wantState(time.Second, http.StatusServiceUnavailable, "warming", "refused")
		s.wantState(time.Minute, http.StatusOK, "degraded", "refused")
		s.read("k")
		s.fail("", nil)
		s.wantState(time.Minute, http.StatusOK, "warm", "")

		s.restart(func() { s.fail("", errExpired) })
		s.wantState(time.Minute, http.StatusServiceUnavailable, "warming", "ExpiredToken")
		s.restart(func() {
			s.fail("", errDown)
			s.given.Dir = "/empty"
		})
		s.wantState(time.Minute, http.StatusServiceUnavailable, "warming", "refused")
	})
}

// lateWrites is a store whose answers to writes take a while to come back.
type lateWrites struct{ objectstore.Store }

func (l lateWrites) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	defer pass(2 * time.Second)
	return l.Store.Put(ctx, path, body, options)
}

func TestAWrittenCopyHasTheBucketsTime(t *testing.T) {
	for _, headFails := range []bool{false, true} {
		inScene(t, func(s *scene) {
			s.given.Upstream = lateWrites{s.given.Upstream}
			s.startWriteOnce()
			s.fault.Store(new(func(op, _ string) error {
				if headFails && op != storeop.Put {
					return errDown
				}
				return nil
			}))
			s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: "k", body: []byte("new")})
			s.fail("", nil)
			want, err := objectstore.Head(s.Context(), s.bucket, "k")
			if err != nil {
				s.Fatal(err)
			}
			copied, err := objectstore.Head(s.Context(), s.mirror, "k")
			if err != nil || copied.LastModified.Equal(want.LastModified) == headFails {
				s.Errorf("the copy has the time %v, and the bucket %v: %v", copied.LastModified, want.LastModified, err)
			}
			since := http.Header{"If-Unmodified-Since": {want.LastModified.UTC().Format(http.TimeFormat)}}
			if got := s.call(http.MethodGet, "/mirror/k", since, nil); got.status != http.StatusOK {
				s.Errorf("If-Unmodified-Since the bucket's time: %d", got.status)
			}
		})
	}
}

func TestAPausedMissHoldsUpNoCopy(t *testing.T) {
	for _, consistent := range []bool{false, true} {
		inScene(t, func(s *scene) {
			s.given.UpstreamCalls, s.given.WriteOnce = 1, !consistent
			s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
			s.start()
			paused, err := s.options.Upstream.Get(s.Context(), latestManifest, nil)
			if err != nil {
				s.Fatal(err)
			}
			defer paused.Body.Close()
			began := time.Now()
			s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: "k", body: []byte("new")})
			s.read("k")
			if time.Since(began) > 0 {
				s.Errorf("consistent %v: they have waited for %v", consistent, time.Since(began))
			}
		})
	}
}

package sidecar

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// slow is a store whose reads and listings can be made to wait.
type slow struct {
	objectstore.Store
	delay atomic.Int64 // a time.Duration
}

func (s *slow) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if err := clock.Sleep(ctx, time.Duration(s.delay.Load())); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, path, options)
}

// startWithStaleCopy starts a sidecar that has a copy of "gone", which the bucket no longer has.
func (s *scene) startWithStaleCopy() *slow {
	s.write("gone", 10)
	s.write(boundary, 1)
	link := &slow{Store: s.given.Upstream}
	s.given.Upstream, s.given.UpstreamRetries = link, 8
	s.startKeepingAll()
	if err := s.bucket.Delete(s.Context(), "gone"); err != nil {
		s.Fatal(err)
	}
	return link
}

// wantHead makes a HEAD of "gone", and checks its status and how long it takes.
func (s *scene) wantHead(what string, status int, least, most time.Duration) {
	s.Helper()
	began := time.Now()
	got := s.call(http.MethodHead, "/mirror/gone", nil, nil)
	took := time.Since(began)
	if got.status != status || took < least || took > most {
		s.Errorf("%s: %d after %v, want %d after %v to %v", what, got.status, took, status, least, most)
	}
}

func TestACopyAnswersOnlyAfterTenSecondsOfOutageAndNotForABoundary(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		inScene(t, func(s *scene) {
			link := s.startWithStaleCopy()
			s.fail("", errDown)
			if hangs {
				link.delay.Store(int64(time.Hour))
			}
			s.wantHead("the first", http.StatusOK, 10*time.Second, 13*time.Second)
			pass(time.Minute)
			s.impatient = true
			for key, answered := range map[string]bool{"gone": true, boundary: false} {
				for _, r := range []request{{method: "HEAD"}, {method: "GET"}, {method: "GET", header: http.Header{"If-None-Match": {`"other"`}}}} {
					got := s.call(r.method, "/mirror/"+key, r.header, nil)
					if (got.status == http.StatusOK) != answered {
						s.Errorf("hangs %v: %s of %s with %v got %d; answered: want %v", hangs, r.method, key, r.header, got.status, answered)
					}
				}
			}
			if !strings.Contains(s.call("GET", "/metrics", nil, nil).body, "\nstardust_sidecar_unconfirmed_reads_total 3\n") {
				s.Error("the three answers without the bucket are not counted")
			}
			s.fail("", nil)
			link.delay.Store(0)
			s.wantHead("the bucket is back", http.StatusNotFound, 0, 0)
		})
	}
}

func TestTheFirstReadInALongOutageDoesNotWait(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		inScene(t, func(s *scene) {
			link := s.startWithStaleCopy()
			pass(time.Minute)
			if s.Status().Error != "" || strings.Contains(s.call("GET", "/metrics", nil, nil).body, `op="head",result="not_found"`) {
				s.Error("idle probes are counted")
			}
			s.fail("", errDown)
			if hangs {
				link.delay.Store(int64(time.Hour))
			}
			pass(15 * time.Second)
			s.wantHead("the first", http.StatusOK, 0, outagePoll)
			if !strings.Contains(s.log.String(), "can now lose a file; --consistent prevents that\" path=gone") {
				s.Errorf("no warning:\n%s", &s.log)
			}
		})
	}
}

func TestASlowBucketIsNoOutage(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(since time.Duration, path string) error
		delay  time.Duration
		status int
	}{
		"throttling ends":  {status: 404, fault: during(5*time.Second, errSlowDown)},
		"throttling lasts": {status: 503, fault: during(time.Hour, errSlowDown)},
		"failures end":     {status: 404, fault: during(9*time.Second, errDown)},
		"no descriptors":   {status: 500, fault: during(time.Hour, errors.Join(errDown, syscall.EMFILE))},
		"slow answers":     {status: 404, fault: during(0, nil), delay: 9 * time.Second},
		"one key fails": {status: 500, fault: func(_ time.Duration, path string) error {
			return map[string]error{"gone": errDown}[path]
		}},
	} {
		inScene(t, func(s *scene) {
			s.startWithStaleCopy().delay.Store(int64(c.delay))
			began := time.Now()
			s.fault.Store(new(func(_, path string) error { return c.fault(time.Since(began), path) }))
			for range 3 {
				s.wantHead(name, c.status, 0, confirmTimeout)
			}
		})
	}
}

func during(d time.Duration, err error) func(time.Duration, string) error {
	return func(since time.Duration, _ string) error {
		if since < d {
			return err
		}
		return nil
	}
}

func TestTheSidecarsOwnQueueIsNoOutage(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.UpstreamCalls = 1
		s.startWithStaleCopy()
		held, err := s.options.Upstream.Get(s.Context(), boundary, nil)
		if err != nil {
			s.Fatal(err)
		}
		time.AfterFunc(25*time.Second, func() { _ = held.Body.Close() })
		s.wantHead("behind a slow reader", http.StatusNotFound, 25*time.Second, 25*time.Second)
	})
}

func TestWithoutTheFallbackNoCopyAnswersAHead(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.WithoutOutageFallback = true
		s.startWithStaleCopy()
		s.fail("", errDown)
		for range 3 {
			s.wantHead("in an outage", http.StatusInternalServerError, 10*time.Second, confirmTimeout)
		}
		s.read(s.ssts[0])
	})
}

func TestTheDriverTellsThrottlingFromAFailure(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	for status, failed := range map[int]bool{429: false, 503: false, 403: false, 404: false, 500: true, 502: true, 504: true} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		bucket := upstreamOf(t, server.URL, "bucket")
		if isOutageError(probe(t.Context(), bucket)) != failed {
			t.Errorf("status %d counts as a failure: want %v", status, failed)
		}
		server.Close()
		if !isOutageError(probe(t.Context(), bucket)) {
			t.Error("a refused connection counts as an answer")
		}
	}
}

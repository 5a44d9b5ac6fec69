package sidecar

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// late is a store whose answers to HEADs take a while to come back.
type late struct {
	objectstore.Store
	head        time.Duration
	heads, gets atomic.Int64
}

func (l *late) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := l.Store.Get(ctx, path, options)
	if !options.Head {
		l.gets.Add(1)
		return result, err
	}
	l.heads.Add(1)
	if err := clock.Sleep(ctx, l.head); err != nil {
		return nil, err
	}
	return result, err
}

// startConsistent starts a sidecar that has a copy of "k".
func (s *scene) startConsistent(link *late) {
	s.write("k", 1000)
	link.Store, s.given.Upstream = s.given.Upstream, link
	s.startKeepingAll()
	link.heads.Store(0)
	link.gets.Store(0)
}

func TestConcurrentReadsTakeOneRoundTripAndMoveNoContent(t *testing.T) {
	inScene(t, func(s *scene) {
		link := &late{head: 100 * time.Millisecond}
		s.startConsistent(link)
		var readers sync.WaitGroup
		for range 50 {
			pass(time.Millisecond)
			readers.Go(func() {
				began := time.Now()
				s.read("k")
				if time.Since(began) != link.head {
					s.Errorf("a read took %v", time.Since(began))
				}
			})
		}
		readers.Wait()
		s.read(s.ssts[0])
		if link.heads.Load() != 50 || link.gets.Load() != 0 {
			s.Errorf("%d HEADs and %d GETs, want a HEAD for each reader", link.heads.Load(), link.gets.Load())
		}
	})
}

func TestAReadDoesNotShareAHeadThatBeganBeforeIt(t *testing.T) {
	for name, change := range map[string]func(s *scene){
		"another client": func(s *scene) { s.write("k", 2000) },
		"the same sidecar": func(s *scene) {
			s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: "k", body: []byte("new")})
		},
	} {
		for _, delay := range []time.Duration{100 * time.Millisecond, time.Second} {
			t.Run(fmt.Sprint(name, delay), func(t *testing.T) {
				inScene(t, func(s *scene) {
					s.startConsistent(&late{head: delay})
					var first sync.WaitGroup
					defer first.Wait()
					first.Go(func() { s.wantStatus(http.StatusOK, request{method: http.MethodGet, key: "k"}) })
					synctest.Wait()
					change(s)
					s.read("k")
				})
			})
		}
	}
}

func TestAConsistentReadHasTheNewAttributesOfTheSameBytes(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startConsistent(&late{})
		data, _, _ := objectstore.ReadAll(s.Context(), s.bucket, "k")
		s.disk.SetCapacity(0) // so that the copy keeps its label
		_, err := s.bucket.Put(s.Context(), "k", objectstore.Bytes(data), &objectstore.PutOptions{Attributes: objectstore.Attributes{ContentType: "a/b"}})
		if err != nil {
			s.Fatal(err)
		}
		got, err := s.client.Get("http://localhost/mirror/k")
		if err != nil {
			s.Fatal(err)
		}
		defer got.Body.Close()
		if got.Header.Get("Content-Type") != "a/b" {
			s.Error(got.Header)
		}
	})
}

func TestTheSidecarGivesTheBucketsErrorInAnOutage(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startConsistent(&late{})
		s.fail("", errDown)
		pass(time.Minute)
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			s.wantStatus(http.StatusInternalServerError, request{method: method, key: "k"})
		}
		s.read(s.ssts[0])
	})
}

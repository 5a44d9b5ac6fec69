package sidecar

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func (s *scene) readRange(key string, from, to int) {
	s.Helper()
	want, _, err := objectstore.ReadAll(s.Context(), s.bucket, objectstore.Path(key))
	got := s.call(http.MethodGet, "/mirror/"+key, http.Header{"Range": {fmt.Sprint("bytes=", from, "-", to-1)}}, nil)
	if err != nil || got.body != string(want[from:to]) {
		s.Fatalf("%s from %d: %d, %v", key, from, got.status, err)
	}
}

func TestAReadCostsOneRequestAndNoneIfItsNameIsImmutable(t *testing.T) {
	const piece = 300 << 10
	for key, confirmation := range map[string]string{"log/k": "HEAD", "data/k": ""} {
		inScene(t, func(s *scene) {
			requests := s.overS3()
			s.given.Immutable, s.given.Mirror.WithoutRemoteScan = []string{"data/*"}, true
			s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
			s.write(key, 8<<20)
			s.start()
			costs := func(what, want string, read func()) {
				requests()
				read()
				if got := strings.Join(requests(), ", "); strings.TrimSuffix(got, " /bucket/"+key) != want {
					s.Errorf("%s of %s: the bucket got [%s], want [%s]", what, key, got, want)
				}
			}
			costs("a first range", "GET", func() { s.readRange(key, 0, piece) })
			costs("another range", "GET", func() { s.readRange(key, 2*piece, 3*piece) })
			costs("a range again", confirmation, func() { s.readRange(key, 0, piece) })
			costs("a range with gaps", "GET", func() { s.readRange(key, 0, 4*piece) })
			kit.Must(s, s.mirror.Handle().Fetch(objectstore.Path(key)).Wait(s.Context()))
			costs("a warm read", confirmation, func() { s.read(key) })
			s.restart(func() {})
			costs("a HEAD after a restart", confirmation, func() { s.wantStatus(http.StatusOK, request{method: http.MethodHead, key: key}) })
			s.mirror.Invalidate(s.Context(), objectstore.Path(key), context.Canceled)
			kit.Must(s, s.mirror.Handle().Fetch(objectstore.Path(key)).Wait(s.Context()))
			costs("a read after a failed write", confirmation, func() { s.readRange(key, 0, 1) })
			kit.Must(s, s.bucket.Delete(s.Context(), objectstore.Path(key)))
			costs("a read after a delete", confirmation, func() { s.call(http.MethodGet, "/mirror/"+key, nil, nil) })
			_, err := s.mirror.Scan(s.Context())
			kit.Must(s, err)
			s.wantCurrent(key)
		})
	}
}

func TestImmutableNeedsAWellFormedPattern(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.Immutable = []string{"[a"}
		if _, err := New(s.Context(), s.given); err == nil || !strings.Contains(err.Error(), "malformed") {
			s.Error(err)
		}
	})
}

// paged is a store that counts the pages of its listings.
type paged struct {
	objectstore.Store
	pages  atomic.Int64
	refuse func(*objectstore.ListOptions) error
}

func (p *paged) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if p.refuse != nil && p.refuse(options) != nil {
			yield(objectstore.ObjectMeta{}, p.refuse(options))
			return
		}
		listed := 0
		for object, err := range p.Store.List(ctx, options) {
			if listed%1000 == 0 {
				p.pages.Add(1)
			}
			listed++
			if !yield(object, err) {
				return
			}
		}
	}
}

func TestAScanTakesAListingForAThousandObjectsOrForACopy(t *testing.T) {
	need.NoRace(t)
	for name, c := range map[string]struct {
		objects, every, pages int
		refuse                func(*objectstore.ListOptions) error
	}{
		"all are kept": {objects: 1500, every: 1, pages: 2},
		"many copies":  {objects: 2500, every: 10, pages: 3},
		"few copies":   {objects: 9000, every: 4000, pages: 3},
		"only folders may be listed": {9000, 4000, 3, func(o *objectstore.ListOptions) error {
			return map[string]error{"t/": objectstore.ErrPermissionDenied}[o.Prefix]
		}},
		"no offsets": {9000, 4000, 3, func(o *objectstore.ListOptions) error {
			return map[bool]error{true: objectstore.ErrUnsupported}[o.Offset != ""]
		}},
	} {
		inScene(t, func(s *scene) {
			key := func(i int) string { return fmt.Sprintf("t/hour=%04d/part", i) }
			for i := range c.objects {
				s.write(key(i), 1)
			}
			link := &late{Store: s.given.Upstream}
			bucket := &paged{Store: link, refuse: c.refuse}
			s.given.Upstream, s.given.WriteOnce, s.given.Warm, s.given.WarmPrefix = bucket, true, c.every == 1, "t/"
			s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
			s.start()
			for i := 0; i < c.objects; i += c.every {
				s.mirror.Handle().Prefetch(objectstore.Path(key(i)))
			}
			pass(time.Minute)
			bucket.pages.Store(0)
			pass(mirror.DefaultRemoteScanInterval)
			if bucket.pages.Load() != int64(c.pages) || link.heads.Load() > 0 {
				s.Errorf("%s: %d pages and %d HEADs, want %d pages", name, bucket.pages.Load(), link.heads.Load(), c.pages)
			}
			s.write(key(c.every), 2)
			kit.Must(s, s.bucket.Delete(s.Context(), objectstore.Path(key(2*c.every))))
			pass(mirror.DefaultRemoteScanInterval)
			s.wantCurrent(key(c.every))
			s.wantCurrent(key(2 * c.every))
		})
	}
}

package sidecar

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// restart stops the sidecar, and starts another on its directory.
func (s *scene) restart(meanwhile func()) {
	s.Helper()
	if err := s.Close(context.Background()); err != nil {
		s.Fatal(err)
	}
	meanwhile()
	s.start()
}

func TestWhatWasReplacedDuringAStopIsNeitherServedNorWarm(t *testing.T) {
	for _, withoutScan := range []bool{false, true} {
		inScene(t, func(s *scene) {
			s.given.Mirror.WithoutRemoteScan = withoutScan
			writeModel := func(size int) {
				for i := range 6 {
					s.write(fmt.Sprint("model/", i), size)
				}
			}
			writeModel(100)
			s.startKeepingAll()
			s.restart(func() {
				writeModel(1 << 20)
				s.given.Upstream = throttle.New(s.given.Upstream, &throttle.Options{BytesPerSecond: 256 << 10})
			})
			s.wantState(5*time.Second, http.StatusServiceUnavailable, "warming", "not local: 6")
			s.wantState(time.Minute, http.StatusOK, "warm", "")
			s.read("model/5")
		})
	}
}

// A sidecar that is killed during a stall, or during an overwrite, leaves such copies too.
func TestACopyOfAnEarlierSidecarIsConfirmedOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		for _, key := range []string{"same", "overwritten", "deleted"} {
			s.write(key, 10)
		}
		s.given.WriteOnce, s.given.Mirror.WithoutRemoteScan = true, true
		s.startKeepingAll()
		link := &late{Store: s.given.Upstream}
		s.restart(func() {
			s.write("overwritten", 20)
			if err := s.bucket.Delete(s.Context(), "deleted"); err != nil {
				s.Fatal(err)
			}
			s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
			s.given.Upstream = link
		})
		for range 3 {
			s.read("same")
		}
		if link.heads.Load() != 1 || link.gets.Load() != 0 {
			s.Errorf("%d HEADs and %d GETs for an unchanged object", link.heads.Load(), link.gets.Load())
		}
		s.read("overwritten")
		s.wantStatus(http.StatusNotFound, request{method: http.MethodGet, key: "deleted"})
	})
}

func TestCopiesAreReadAfterARestartInAnOutage(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startKeepingAll()
		s.restart(func() {
			s.fail("", errDown)
			s.given.Upstream = &late{Store: s.given.Upstream, head: time.Hour}
		})
		began := time.Now()
		for _, key := range s.ssts {
			s.read(key)
		}
		if time.Since(began) >= silenceTimeout {
			s.Errorf("the reads took %v", time.Since(began))
		}
	})
}

func TestWithoutTheRightToListAScanJudgesEachObjectAlone(t *testing.T) {
	inScene(t, func(s *scene) {
		keys := []string{"site/broken", "site/deleted", "site/overwritten", "site/same"}
		s.given.WriteOnce = true // so that reads show what the scan has left
		s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
		s.start()
		for _, key := range keys {
			s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: key, body: []byte("old")})
		}
		s.write("site/overwritten", 20)
		s.fault.Store(new(func(op, path string) error {
			if op == storeop.List {
				return objectstore.ErrPermissionDenied
			}
			return map[string]error{"site/broken": errDown, "site/deleted": objectstore.ErrPermissionDenied}[path]
		}))
		pass(mirror.DefaultRemoteScanInterval + time.Minute)
		s.wantStatus(http.StatusForbidden, request{method: http.MethodGet, key: "site/deleted"})
		s.read("site/overwritten")
		s.read("site/broken")
		if !s.mirror.Handle().Contains("site/same") {
			s.Error("a current copy was dropped")
		}
	})
}

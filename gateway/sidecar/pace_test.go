package sidecar

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/mirror"
)

func (s *scene) upload(key string, parts int, part []byte) {
	s.Helper()
	target := "/mirror/" + key + "?uploadId=" + answered{body: s.call(http.MethodPost, "/mirror/"+key+"?uploads", nil, nil).body}.text("UploadId")
	for i := range parts {
		s.call(http.MethodPut, fmt.Sprint(target, "&partNumber=", i+1), nil, part)
	}
	document := "<CompleteMultipartUpload>"
	for i, etag := range (answered{body: s.call(http.MethodGet, target, nil, nil).body}).texts("ETag") {
		document += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	got := s.call(http.MethodPost, target, nil, []byte(document+"</CompleteMultipartUpload>"))
	if got.status != http.StatusOK {
		s.Fatal(got)
	}
}

// The bucket takes no time here, and the disk would need seconds for each case.
func TestASlowDiskSetsNoPaceAndIsCaughtUpWith(t *testing.T) {
	need.NoRace(t)
	const writeDelay = 200 * time.Millisecond
	large := noise.Bytes(1, 16<<20)
	put := func(s *scene, key string, data []byte) {
		s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: key, body: data})
	}
	for name, c := range map[string]struct {
		run     func(s *scene)
		copies  int64
		givesUp bool
	}{
		"a large PUT": {func(s *scene) { put(s, "k", large) }, 1, true},
		"many parts":  {func(s *scene) { s.upload("k", 3, large[:5<<20]) }, 1, true},
		"one part":    {func(s *scene) { s.upload("k", 1, large[:5<<20]) }, 1, false},
		"small PUTs": {func(s *scene) {
			for i := range 20 {
				put(s, fmt.Sprint(i), large[:100])
			}
		}, 20, false},
		"overwrites": {func(s *scene) {
			for i := range 3 { // each may wait for DefaultCopyDelay
				put(s, "k", large[i:2<<20])
				s.read("k")
			}
		}, 1, false},
		"a large miss": {func(s *scene) {
			s.write("k", len(large))
			s.read("k")
		}, 1, true},
		"small misses": {func(s *scene) {
			for i := range 20 {
				s.write(fmt.Sprint(i), 1<<20)
				s.read(fmt.Sprint(i))
			}
		}, 20, false},
		"a read behind a download": {func(s *scene) {
			s.write("k", len(large))
			s.mirror.Handle().Prefetch("k")
			pass(writeDelay)
			s.read("k")
		}, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, name string) error {
					if op == faultfs.OpWrite && strings.Contains(name, ".obj") {
						pass(writeDelay)
					}
					return nil
				})
				s.given.WriteOnce = true // so that a read shows what its copy holds
				s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
				s.start()
				began := time.Now()
				c.run(s)
				if took := time.Since(began); took > time.Second {
					s.Errorf("it took %v", took)
				}
				if strings.Contains(s.log.String(), "the disk is slower") != c.givesUp {
					s.Errorf("a warning: want %v\n%s", c.givesUp, &s.log)
				}
				pass(time.Minute)
				if s.Status().Objects != c.copies {
					s.Errorf("%d copies in the end, want %d", s.Status().Objects, c.copies)
				}
				for meta := range s.mirror.Handle().Entries() {
					s.read(string(meta.Path))
				}
				if s.Status().Counters.Heals > 0 {
					s.Error("a copy was damaged")
				}
			})
		})
	}
}

func TestAPauseDoesNotEndWarming(t *testing.T) {
	for _, what := range []string{"disk", "bucket"} {
		inScene(t, func(s *scene) {
			var disk freezer
			defer disk.thaw()
			s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
				disk.hold(op)
				return nil
			})
			for i := range 40 {
				s.write(fmt.Sprint("o/", i), 64<<10)
			}
			s.given.Upstream = throttle.New(s.given.Upstream, &throttle.Options{BytesPerSecond: 64 << 10})
			s.given.Mirror.DownloadConcurrency = 2
			all := &mirror.KeepAll{Prefix: "o/", WithoutWarming: true}
			s.keep(all, all.Retention())
			s.start()
			pass(5 * time.Second)
			if what == "disk" {
				disk.freeze(false)
			} else {
				s.fail("", errDown)
			}
			pass(2 * time.Minute)
			disk.thaw()
			s.fail("", nil)
			<-s.Ready()
			if s.Status().Objects != 40 {
				s.Errorf("after a pause of the %s it is ready with %d of 40 copies", what, s.Status().Objects)
			}
		})
	}
}

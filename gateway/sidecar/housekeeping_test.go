package sidecar

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	driver "github.com/stardustdb/stardust/objectstore/s3"
)

// overS3 puts an S3 endpoint between the sidecar and its bucket. It returns a function that returns the
// bucket's requests since its last call.
func (s *scene) overS3() (requests func() []string) {
	bucket, err := s3.NewHandler(s.given.Upstream, s3.Options{Bucket: "bucket", Anonymous: true})
	kit.Must(s, err)
	s.Cleanup(func() { kit.Must(s, bucket.Close(context.Background())) })
	var mu sync.Mutex
	var seen []string
	link := callerOf(s.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		seen = append(seen, r.Method+" "+r.URL.Path)
		mu.Unlock()
		bucket.ServeHTTP(w, r)
	}))
	link.client.Timeout = 0
	s.Setenv("AWS_CA_BUNDLE", "")
	s.given.Upstream, err = driver.New(s.Context(), driver.Options{Bucket: "bucket", Endpoint: "http://localhost", Anonymous: true, HTTPClient: &link.client})
	kit.Must(s, err)
	return func() (taken []string) {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		taken, seen = seen, nil
		return taken
	}
}

// slowDisk has each call of one kind take a time, between the calls of begin and end.
func (s *scene) slowDisk(kind faultfs.Op, delay time.Duration) (begin, end func()) {
	var begun atomic.Bool
	slow, end := context.WithCancel(s.Context())
	s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
		if op == kind && begun.Load() {
			_ = clock.Sleep(slow, delay)
		}
		return nil
	})
	return func() { begun.Store(true) }, end
}

func (s *scene) put(key string, data []byte) {
	s.Helper()
	s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: key, body: data})
}

func (s *scene) copy(from, to, contentType string) {
	s.Helper()
	header := http.Header{"X-Amz-Copy-Source": {"mirror/" + from}, "X-Amz-Metadata-Directive": {"REPLACE"}, "Content-Type": {contentType}}
	s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: to, header: header})
}

func (s *scene) deleteMany(keys ...string) {
	body := []byte("<Delete><Object><Key>" + strings.Join(keys, "</Key></Object><Object><Key>") + "</Key></Object></Delete>")
	sum := md5.Sum(body)
	s.wantStatus(http.StatusOK, request{http.MethodPost, "?delete", http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}}, body})
}

// wantCurrent checks that a read gets the bytes and the type that the bucket has, or that both have nothing.
func (s *scene) wantCurrent(key string) {
	s.Helper()
	want, err := s.bucket.Get(s.Context(), objectstore.Path(key), &objectstore.GetOptions{Head: true})
	if err != nil {
		s.wantStatus(http.StatusNotFound, request{method: http.MethodGet, key: key})
		return
	}
	s.read(key)
	got, err := s.client.Head("http://localhost/mirror/" + key)
	kit.Must(s, err)
	defer got.Body.Close()
	if want.Attributes.ContentType == "a/b" && got.Header.Get("Content-Type") != "a/b" {
		s.Errorf("%s has the old type", key)
	}
}

var diskCalls = []faultfs.Op{faultfs.OpCreate, faultfs.OpWrite, faultfs.OpTruncate, faultfs.OpFinish, faultfs.OpRename, faultfs.OpRemove, faultfs.OpList, faultfs.OpOpen, faultfs.OpRead}

// changes are the requests that make the copy of a key stale.
var changes = []struct {
	name string
	send func(s *scene, key string)
}{
	{"overwrite", func(s *scene, key string) { s.put(key, []byte(time.Now().String())) }},
	{"upload", func(s *scene, key string) { s.upload(key, 1, []byte(time.Now().String())) }},
	{"copy", func(s *scene, key string) { s.copy("other", key, "c/d") }},
	{"relabel", func(s *scene, key string) { s.copy(key, key, "a/b") }},
	{"delete", func(s *scene, key string) {
		s.wantStatus(http.StatusNoContent, request{method: http.MethodDelete, key: key})
	}},
	{"delete-many", func(s *scene, key string) { s.deleteMany(append(strings.Split("abcdefgh", ""), key)...) }},
}

// startForChanges starts a sidecar with a copy for each of the changes, under its name.
func (s *scene) startForChanges() {
	lru, err := mirror.NewLRU(1 << 20)
	kit.Must(s, err)
	s.keep(lru, nil)
	s.start()
	keys := append(strings.Split("abcdefgh", ""), "other")
	for _, change := range changes {
		keys = append(keys, change.name)
	}
	for _, key := range keys {
		s.put(key, []byte(key))
	}
	pass(5 * time.Second)
}

// The bucket takes no time here, and the timeouts are the defaults.
func TestNoRequestWaitsForHousekeeping(t *testing.T) {
	setups := map[string]func(*scene){
		"consistent":    func(s *scene) { s.overS3() },
		"write-once":    func(s *scene) { s.overS3(); s.given.WriteOnce = true },
		"another store": func(s *scene) { s.given.WriteOnce = true },
	}
	delays := []time.Duration{DefaultCopyDelay * 4 / 5, DefaultDiskTimeout * 3 / 4, time.Hour}
	for i, name := range slices.Sorted(maps.Keys(setups)) {
		for j, kind := range diskCalls {
			for k, delay := range delays {
				if need.Short(t) && (i+j)%len(delays) != k {
					continue // each kind still meets each setup and each delay
				}
				t.Run(fmt.Sprint(name, "/", kind, "/", delay), func(t *testing.T) {
					inScene(t, func(s *scene) {
						setups[name](s)
						s.sendEveryRequest(kind, delay)
					})
				})
			}
		}
	}
}

func (s *scene) sendEveryRequest(slow faultfs.Op, delay time.Duration) {
	begin, end := s.slowDisk(slow, delay)
	defer end()
	s.startForChanges()
	begin()
	limit := 3 * DefaultCopyDelay // for the marker or the turn, the file, and the copy
	if slow == faultfs.OpOpen || slow == faultfs.OpRead {
		limit = 2 * DefaultDiskTimeout // a read needs a copy and its checksums
	}
	timed := func(what string, send func()) {
		began := time.Now()
		send()
		if took := time.Since(began); took > limit {
			s.Errorf("%s took %v", what, took)
		}
	}
	for _, change := range changes {
		for range 2 { // the second meets the housekeeping of the first
			timed(change.name, func() { change.send(s, change.name) })
			timed("a read after "+change.name, func() { s.wantCurrent(change.name) })
		}
	}
	timed("a PUT after a delete", func() { s.put("delete-many", []byte("again")) })
	timed("a warm read", func() { s.read("other") })
	timed("a listing", func() { s.wantStatus(http.StatusOK, request{method: http.MethodGet, key: "?list-type=2"}) })
	timed("a refused PUT", func() {
		s.wantStatus(http.StatusPreconditionFailed, request{http.MethodPut, "other", http.Header{"If-None-Match": {"*"}}, []byte("no")})
	})
	s.write("cold", 600<<10)
	timed("a range", func() { s.readRange("cold", 0, 300<<10) })
	timed("a miss", func() { s.read("cold") })
	timed("a second miss", func() { s.read("cold") })
	timed("a PUT that evicts", func() { s.put("large", make([]byte, 1<<20)) })
	timed("a PUT without room", func() { s.put("large", make([]byte, 1<<20+1)) })
	end()
	pass(3 * time.Minute)
	var files []string
	for file, err := range s.disk.List(s.given.Dir) {
		if err != nil {
			s.Fatal(err)
		}
		if !slices.Contains([]string{"", ".sums"}, filepath.Ext(file.Name)) {
			files = append(files, file.Name)
		}
	}
	if now := s.Status(); int64(len(files)) != 2*now.Objects || now.BusyPaths > 0 || int64(now.ClaimedNames) != now.Objects {
		s.Errorf("the disk has not caught up: %+v, %v", now.Gauges, files)
	}
	for _, change := range changes {
		s.wantCurrent(change.name)
	}
}

// The read begins in the temporary file, which is installed before the disk has answered.
func TestAnInstallationDoesNotRenewTheWaitForASlowDisk(t *testing.T) {
	delays := map[faultfs.Op]time.Duration{faultfs.OpOpen: time.Millisecond, faultfs.OpRead: DefaultDiskTimeout * 3 / 4}
	inScene(t, func(s *scene) {
		s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, name string) error {
			if strings.Contains(name, "cold") && filepath.Ext(name) != ".meta" {
				_ = clock.Sleep(s.Context(), delays[op])
			}
			return nil
		})
		s.write("cold", 600<<10)
		s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
		s.start()
		s.mirror.Handle().Prefetch("cold")
		synctest.Wait()
		for range 2 {
			began := time.Now()
			s.read("cold")
			took := time.Since(began)
			if took > DefaultDiskTimeout {
				s.Errorf("the read took %v", took)
			}
		}
	})
}

// crash starts another sidecar on the files as they are now.
func (s *scene) crash() {
	left := simfs.New()
	kit.Must(s, left.MkdirAll(s.given.Dir))
	for file, err := range s.disk.List(s.given.Dir) {
		if err != nil {
			s.Fatal(err)
		}
		name := filepath.Join(s.given.Dir, file.Name)
		if data, err := s.disk.ReadFile(name); err == nil {
			left.WriteFile(name, data)
		}
	}
	s.disk, s.given.Mirror.VFS = left, left
	s.start()
}

func TestACrashBeforeTheDiskHasCaughtUpServesNothingStale(t *testing.T) {
	for _, kind := range []faultfs.Op{faultfs.OpCreate, faultfs.OpWrite, faultfs.OpRename, faultfs.OpRemove} {
		for _, change := range changes {
			t.Run(fmt.Sprint(kind, "/", change.name), func(t *testing.T) {
				inScene(t, func(s *scene) {
					s.overS3()
					s.given.WriteOnce = true
					begin, end := s.slowDisk(kind, time.Hour)
					defer end()
					s.startForChanges()
					begin()
					change.send(s, change.name)
					if kind == faultfs.OpCreate { // it takes no marker either, so only the bucket can tell
						synctest.Wait()
						s.crash()
						s.wantCurrent(change.name)
						return
					}
					s.fail("", errDown)
					for range 2 {
						s.crash()
						if got := s.call(http.MethodGet, "/mirror/"+change.name, nil, nil); got.status == http.StatusOK {
							s.Errorf("in an outage, a read gets %q", got.body)
						}
					}
					s.fail("", nil)
					pass(time.Minute)
					s.wantCurrent(change.name)
					s.put("other", []byte("new"))
					pass(5 * time.Second)
					s.fail("", errDown)
					s.crash() // the disk has caught up this time
					s.read("other")
				})
			})
		}
	}
}

func TestACrashOnADiskThatRefusesTheMarkerServesNothingStale(t *testing.T) {
	for _, removal := range []time.Duration{DefaultCopyDelay / 10, time.Hour} {
		for _, change := range changes {
			t.Run(fmt.Sprint(removal, "/", change.name), func(t *testing.T) {
				inScene(t, func(s *scene) {
					s.overS3()
					s.given.WriteOnce = true
					begin, end := s.slowDisk(faultfs.OpRemove, removal)
					defer end()
					var full atomic.Bool
					s.given.Mirror.VFS = faultfs.New(s.given.Mirror.VFS, func(op faultfs.Op, _ string) error {
						if op == faultfs.OpCreate && full.Load() {
							return syscall.ENOSPC
						}
						return nil
					})
					s.startForChanges()
					begin()
					full.Store(true)
					change.send(s, change.name)
					if removal == time.Hour { // only a second try of the marker can help
						full.Store(false)
						pass(5 * time.Second)
					}
					s.fail("", errDown)
					s.crash()
					got := s.call(http.MethodGet, "/mirror/"+change.name, nil, nil)
					if got.status == http.StatusOK {
						s.Errorf("in an outage, a read gets %q", got.body)
					}
					s.fail("", nil)
					pass(time.Minute)
					s.wantCurrent(change.name)
				})
			})
		}
	}
}

func TestAManifestDoesNotWaitForASlowDisk(t *testing.T) {
	for _, kind := range []faultfs.Op{faultfs.OpCreate, faultfs.OpWrite, faultfs.OpFinish, faultfs.OpRename} {
		for _, own := range []bool{false, true} {
			inScene(t, func(s *scene) {
				begin, end := s.slowDisk(kind, map[bool]time.Duration{true: 200 * time.Millisecond, false: time.Second}[kind == faultfs.OpWrite])
				defer end()
				s.given.Database.Root = nil // so the first manifest is the client's
				s.start()
				begin()
				s.write(s.ssts[0], 4<<20)
				if own {
					s.put(s.ssts[0], make([]byte, 4<<20))
				}
				began := time.Now()
				s.read(latestManifest)
				if took := time.Since(began); took > 2*DefaultCopyDelay {
					s.Errorf("with a slow %s, the manifest took %v", kind, took)
				}
				s.wantState(time.Minute, http.StatusOK, "warm", "")
			})
		}
	}
}

func TestADownloadThatHasBegunBringsItsWholeVersion(t *testing.T) {
	need.NoRace(t)
	const size = 11 << 20
	old := noise.Bytes(1, size)
	prefetch := func(s *scene) { s.mirror.Handle().Prefetch("k"); synctest.Wait() }
	for name, c := range map[string]struct {
		delay   time.Duration // of each write to the disk
		readers int
		before  func(*scene)
	}{
		"a slow disk":        {200 * time.Millisecond, 1, func(*scene) {}},
		"a stalled disk":     {time.Hour, 1, func(*scene) {}},
		"a full disk":        {0, 1, func(s *scene) { s.disk.SetCapacity(3 << 20) }},
		"full at the end":    {0, 1, func(s *scene) { s.disk.SetCapacity(size - 1) }},
		"a partial copy":     {0, 1, func(s *scene) { s.readRange("k", 0, 2<<20) }},
		"a shared GET":       {200 * time.Millisecond, 2, func(*scene) {}},
		"a running download": {200 * time.Millisecond, 1, prefetch},
	} {
		for how, replace := range map[string]func(*scene){
			"in the bucket": func(s *scene) { s.write("k", 1) },
			"by a PUT":      func(s *scene) { s.put("k", nil) },
			"by a DELETE":   func(s *scene) { s.deleteMany("k") },
		} {
			t.Run(name+"/"+how, func(t *testing.T) {
				inScene(t, func(s *scene) {
					begin, end := s.slowDisk(faultfs.OpWrite, c.delay)
					defer end()
					s.write("k", size)
					s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
					s.start()
					begin()
					c.before(s)
					var readers sync.WaitGroup
					defer readers.Wait()
					replaced := make(chan struct{})
					defer close(replaced)
					for range c.readers {
						answer, err := s.client.Get("http://localhost/mirror/k")
						kit.Must(s, err)
						readers.Go(func() {
							defer answer.Body.Close()
							<-replaced
							if got, err := io.ReadAll(answer.Body); err != nil || !bytes.Equal(got, old) {
								s.Errorf("%d bytes: %v", len(got), err)
							}
						})
					}
					replace(s)
				})
			})
		}
	}
}

func TestWritesOfOneKeyPileUpNoWorkForASlowDisk(t *testing.T) {
	inScene(t, func(s *scene) {
		begin, end := s.slowDisk(faultfs.OpRemove, time.Second)
		defer end()
		s.startForChanges()
		begin()
		for range 30 {
			s.deleteMany("other")
			s.put("other", nil)
		}
		pass(time.Minute)
		if now := s.Status(); now.BusyPaths > 0 {
			s.Errorf("%+v", now.Gauges)
		}
	})
}

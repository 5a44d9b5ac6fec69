package sidecar

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

const latestManifest = "db/manifest/00000000000000000018.manifest"

func TestRefusedSSTsAreFetchedWithoutAClientAndWarmMeansLocal(t *testing.T) {
	inScene(t, func(s *scene) {
		s.fail("/compacted/", errExpired)
		s.start()
		s.wantState(time.Minute, 503, "warming", "ExpiredToken")
		if status := s.Status(); status.Failing != len(s.ssts) || !strings.Contains(status.Error, "ExpiredToken") || !strings.Contains(s.log.String(), "ExpiredToken") {
			s.Errorf("%+v\n%s", status, &s.log)
		}
		s.fail("", nil)
		s.wantState(time.Minute, 200, "warm", "")
		s.read(s.ssts[0])
		if c := s.Status().Counters; c.Hits != 1 || c.ReadThroughs != 0 {
			s.Errorf("%+v", c)
		}
	})
}

func TestAnSSTThatKeepsFailingDoesNotHoldUpItsManifest(t *testing.T) {
	inScene(t, func(s *scene) {
		s.fail(s.ssts[0], errSlowDown)
		s.start()
		s.impatient = true
		s.read(latestManifest)
		s.wantState(time.Minute, 200, "degraded", "SlowDown")
		s.fail("", nil)
		s.wantState(time.Minute, 200, "warm", "")
	})
}

func TestAManifestWaitsOnceForASlowSSTWhichIsDownloadedOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		s.write(s.ssts[0], 16<<20)
		s.given.Upstream = throttle.New(s.given.Upstream, &throttle.Options{BytesPerSecond: 512 << 10})
		s.given.Database.Root = nil // so that only the client asks for the SSTs
		s.start()
		s.wantState(time.Second, 200, "no database yet", "")
		s.read(latestManifest)
		s.impatient = true
		s.read(latestManifest)
		s.wantState(0, 200, "catching up", "not local")
		s.wantState(5*time.Minute, 200, "warm", "")
		if status := s.Status(); status.Counters.DownloadedBytes != status.Bytes {
			s.Errorf("%d bytes were downloaded for %d", status.Counters.DownloadedBytes, status.Bytes)
		}
	})
}

func TestAManifestOfAnUnknownVersionPassesWithAnAlarm(t *testing.T) {
	inScene(t, func(s *scene) {
		s.start()
		<-s.Ready()
		known := s.call(http.MethodGet, "/mirror/"+latestManifest, nil, nil).body
		const next = "db/manifest/00000000000000000019.manifest"
		if got := s.call(http.MethodPut, "/mirror/"+next, nil, []byte("\x00\x03"+known[2:])); got.status != http.StatusOK {
			s.Fatal(got)
		}
		s.read(next)
		s.read(latestManifest)
		s.wantState(time.Minute, 200, "degraded", "version 3")
		s.call(http.MethodPut, "/mirror/db/manifest/00000000000000000020.manifest", nil, []byte(known))
		s.wantState(time.Second, 200, "warm", "")
	})
}

func TestASidecarNeedsNoRightOutsideWhatItKeeps(t *testing.T) {
	rules, _ := mirror.NewRules(mirror.Rule{Glob: "db/compacted/*.sst", Read: mirror.ReadThrough})
	lru, _ := mirror.NewLRU(1 << 20)
	for name, choose := range map[string]func(*scene){
		"slatedb": func(*scene) {},
		"rules":   func(s *scene) { s.keep(rules, rules.Retention()) },
		"lru":     func(s *scene) { s.keep(lru, nil) },
	} {
		inScene(t, func(s *scene) {
			s.fault.Store(new(func(_, path string) error {
				if !strings.HasPrefix(path, "db/") {
					return objectstore.ErrPermissionDenied
				}
				return nil
			}))
			choose(s)
			s.start()
			s.wantState(time.Second, 200, "warm", "")
			if n := int(s.Status().Objects); name != "lru" && n != len(s.ssts) {
				s.Errorf("%s: %d of %d SSTs are local", name, n, len(s.ssts))
			}
		})
	}
}

func TestWhatOthersAddIsFetched(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.WriteOnce = true // so that a read shows what its copy holds
		s.keep(&mirror.KeepAll{Prefix: "kept/", WithoutWarming: true}, nil)
		s.given.Warm, s.given.WarmPrefix = true, "kept/"
		s.start()
		s.wantState(time.Second, 200, "warm", "")
		s.write("kept/later", 100)
		s.wantState(mirror.DefaultRemoteScanInterval, 200, "warm", "")
		if !s.Mirror().Handle().Contains("kept/later") {
			s.Error("it is not local")
		}
		s.call(http.MethodDelete, "/mirror/kept/later", nil, nil)
		s.call(http.MethodGet, "/mirror/kept/never", nil, nil)
		s.wantState(0, 200, "warm", "")
	})
}

func TestOnAFullDiskASidecarIsReadyAndQuiet(t *testing.T) {
	inScene(t, func(s *scene) {
		s.disk.SetCapacity(1000)
		s.start()
		s.wantState(time.Second, 200, "degraded", "no space")
		for range 240 {
			pass(time.Second / 4)
			s.read(latestManifest)
		}
		s.read(s.ssts[0])
		if n := strings.Count(s.log.String(), "level=WARN"); n < 1 || n > 10 {
			s.Errorf("%d warnings in a minute:\n%s", n, &s.log)
		}
		s.disk.SetCapacity(-1)
		s.wantState(2*time.Minute, 200, "warm", "")
	})
}

func TestALostDirectoryIsMadeAndFilledAgain(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	inScene(t, func(s *scene) {
		s.given.Dir, s.given.Mirror.VFS = s.TempDir()+"/mirror", nil
		s.start()
		<-s.Ready()
		if err := os.RemoveAll(s.given.Dir); err != nil {
			s.Fatal(err)
		}
		s.wantState(5*time.Second, 200, "warm", "")
		if copies, _ := filepath.Glob(s.given.Dir + "/*.obj"); len(copies) != len(s.ssts) {
			s.Errorf("%d of %d SSTs are back", len(copies), len(s.ssts))
		}
		if _, err := New(s.Context(), s.given); !errors.Is(err, vfs.ErrLocked) {
			s.Errorf("a second sidecar: %v", err)
		}
	})
}

func TestThrottlingAndRefusedCredentialsShow(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.UpstreamRetries = 2
		s.start()
		<-s.Ready()
		s.fail("wal", errSlowDown)
		s.call(http.MethodGet, "/mirror/db/wal/1", nil, nil)
		const line = `stardust_objectstore_requests_total{op="get",result="transient",store="upstream"} 3`
		if !strings.Contains(s.call(http.MethodGet, "/metrics", nil, nil).body, line) || !strings.Contains(s.log.String(), "trying again") {
			s.Errorf("the retries do not show:\n%s", &s.log)
		}
		s.fail("", errExpired)
		s.call(http.MethodGet, "/mirror/db/wal/1", nil, nil)
		s.wantState(0, 200, "warm", "ExpiredToken")
		if !strings.Contains(s.Status().Error, "ExpiredToken") || !strings.Contains(s.log.String(), "ExpiredToken") {
			s.Errorf("%q\n%s", s.Status().Error, &s.log)
		}
	})
}

func TestRepeatedWarningsAreCountedAndNotLogged(t *testing.T) {
	inScene(t, func(s *scene) {
		logger := withRepeatLimit(s.log.Logger(slog.LevelInfo), mirror.SystemClock{}).With("of", "test")
		for range 61 {
			logger.Warn("again")
			logger.Info("always")
			pass(time.Second)
		}
		if log := s.log.String(); strings.Count(log, "again") != logBurst+1 || strings.Count(log, "always") != 61 || !strings.Contains(log, "omitted=57") {
			s.Error(log)
		}
	})
}

// A node whose SlateDB is closed sees no manifest, while others compact and collect.
func TestSSTsThatTheDatabaseHasDroppedAreNotMissedForever(t *testing.T) {
	inScene(t, func(s *scene) {
		s.start()
		<-s.Ready()
		empty := s.call(http.MethodGet, "/mirror/db/manifest/00000000000000000001.manifest", nil, nil).body
		_, err := s.bucket.Put(s.Context(), "db/manifest/00000000000000000019.manifest", objectstore.Bytes([]byte(empty)), nil)
		if err = errors.Join(err, s.bucket.Delete(s.Context(), objectstore.Path(s.ssts[0]))); err != nil {
			s.Fatal(err)
		}
		s.wantState(mirror.DefaultRemoteScanInterval+time.Minute, 200, "warm", "")
		if id := s.Status().Database.ManifestID; id != 19 {
			s.Errorf("the newest manifest is %d", id)
		}
	})
}

func TestAStandbyFollowsADatabaseThatIsMadeLater(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.Database.Root, s.given.Database.WithoutCompactionsPoll = new(objectstore.Path("later")), true
		s.start()
		s.wantState(time.Minute, 200, "no database yet", "")
		s.bucket.load(t, "d-v2/db", "later")
		s.wantState(6*time.Second, 200, "warm", "")
		status := s.Status()
		if status.Objects == 0 || status.Objects != int64(status.Database.Retained) {
			s.Fatalf("%+v, %+v", status, status.Database)
		}

		known, _, err := objectstore.ReadAll(s.Context(), s.bucket, slateformat.ManifestPath("later", status.Database.ManifestID))
		if err != nil {
			s.Fatal(err)
		}
		newer := objectstore.Bytes(append([]byte{0, 3}, known[2:]...))
		if _, err := s.bucket.Put(s.Context(), slateformat.ManifestPath("later", status.Database.ManifestID+1), newer, nil); err != nil {
			s.Fatal(err)
		}
		s.wantState(6*time.Second, 200, "warm", "notice: the manifest has the format version 3")
		if page := s.call(http.MethodGet, "/status", nil, nil).body; !strings.Contains(page, "format version 3") {
			s.Error("the status page has no notice")
		}
	})
}

func TestADatabaseThatIsMadeAnewAtTheSameRootIsWarmed(t *testing.T) {
	// The first has a lower number than the old database's newest manifest, and the second the same.
	for _, fixture := range []string{"b-checkpoints/db", "c-clone/parent"} {
		for _, noticed := range []string{"by a look", "by a read", "after an empty look"} {
			inScene(t, func(s *scene) {
				s.start()
				s.wantState(time.Minute+time.Second, 200, "warm", "")
				if s.bucket.getsOf(latestManifest) > 4 { // two are the test's own
					s.Errorf("the manifest was read %d times", s.bucket.getsOf(latestManifest))
				}
				for object, err := range s.bucket.List(s.Context(), &objectstore.ListOptions{}) {
					if err != nil {
						s.Fatal(err)
					}
					if err := s.bucket.Delete(s.Context(), object.Path); err != nil {
						s.Fatal(err)
					}
				}
				if noticed == "after an empty look" {
					s.wantState(6*time.Second, 200, "no database yet", "")
				}
				s.bucket.load(t, fixture, "db")
				if noticed == "by a read" {
					newest, _ := slateformat.LatestManifest(s.Context(), s.bucket, "db")
					s.read(string(slateformat.ManifestPath("db", newest.ID)))
				} else {
					s.wantState(6*time.Second, 200, "warm", "")
				}
				for _, path := range ssts(t, s.bucket) {
					if !s.mirror.Handle().Contains(objectstore.Path(path)) {
						s.Fatalf("%s, noticed %s: %s is not local", fixture, noticed, path)
					}
				}
			})
		}
	}
}

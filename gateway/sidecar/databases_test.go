package sidecar

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// inTenants runs a test whose sidecar mirrors 'tenants/*'.
func inTenants(t *testing.T, test func(s *scene)) {
	t.Helper()
	inScene(t, func(s *scene) {
		s.given.Database, s.given.Databases = &slatedb.PolicyOptions{}, &slatedb.Selection{Roots: []string{"tenants/*"}}
		test(s)
	})
}

// tenantSST is an SST of the database at root.
type tenantSST struct {
	root   objectstore.Path
	number byte
}

func (x tenantSST) id() ulid.ULID { return ulid.ULID{1, 15: x.number} }

func (x tenantSST) path() objectstore.Path {
	return slateformat.SSTPath(x.root, x.id())
}

// firstSSTs returns the SSTs 1 to count of a database.
func firstSSTs(root objectstore.Path, count byte) (ssts []tenantSST) {
	for number := range count {
		ssts = append(ssts, tenantSST{root, number + 1})
	}
	return ssts
}

// commit writes a manifest and the database's own SSTs in it into the bucket, and returns the manifest's key.
func (s *scene) commit(root objectstore.Path, id uint64, ssts ...tenantSST) string {
	s.Helper()
	return s.commitManifest(root, &slateformat.Manifest{ID: id}, 100, ssts)
}

// commitManifest is commit for a manifest that may have checkpoints, and for SSTs of size bytes.
func (s *scene) commitManifest(root objectstore.Path, m *slateformat.Manifest, size int, ssts []tenantSST) string {
	s.Helper()
	m.FormatVersion, m.Initialized = 1, true
	for _, x := range ssts {
		info := slateformat.SSTInfo{IndexOffset: uint64(size - 20), IndexLen: 10}
		m.Root.L0 = append(m.Root.L0, slateformat.SSTView{ID: x.id(), SST: &slateformat.SST{ID: x.id(), FormatVersion: 1, Info: info}})
		if x.root != root {
			m.ExternalDBs = append(m.ExternalDBs, slateformat.ExternalDB{Path: string(x.root), SSTIDs: []ulid.ULID{x.id()}})
			continue
		}
		s.write(string(x.path()), size)
	}
	path := slateformat.ManifestPath(root, m.ID)
	_, err := s.bucket.Put(s.Context(), path, objectstore.Bytes(slatetest.EncodeManifest(m)), nil)
	if err != nil {
		s.Fatal(err)
	}
	return string(path)
}

// deleteUnder deletes a database in the bucket.
func (s *scene) deleteUnder(root string) {
	s.Helper()
	for meta, err := range s.bucket.List(s.Context(), &objectstore.ListOptions{Prefix: root + "/"}) {
		if err == nil {
			err = s.bucket.Delete(s.Context(), meta.Path)
		}
		if err != nil {
			s.Fatal(err)
		}
	}
}

// keepUsing lets time pass, while a client polls for a manifest as SlateDB does.
func (s *scene) keepUsing(root objectstore.Path, d time.Duration) {
	for range d / time.Minute {
		s.call(http.MethodGet, "/mirror/"+string(slateformat.ManifestPath(root, 99)), nil, nil)
		pass(time.Minute)
	}
}

// countCalls counts the bucket's calls for paths that contain part, from now on.
func (s *scene) countCalls(part string) *atomic.Int64 {
	count := new(atomic.Int64)
	s.fault.Store(new(func(_, path string) error {
		if strings.Contains(path, part) {
			count.Add(1)
		}
		return nil
	}))
	return count
}

func (s *scene) wantCopies(ssts ...tenantSST) {
	s.Helper()
	pass(time.Second)
	var got, want []objectstore.Path
	for meta := range s.Mirror().Handle().Entries() {
		got = append(got, meta.Path)
	}
	for _, x := range ssts {
		want = append(want, x.path())
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.Fatalf("the copies are %q, want %q", got, want)
	}
}

// wantDatabases checks the status. A database is given as its root, its manifest, and "idle" if it is.
func (s *scene) wantDatabases(want ...string) {
	s.Helper()
	var got []string
	for _, d := range s.Status().Databases {
		got = append(got, fmt.Sprintf("%s %d%s", d.Root, d.ManifestID, map[bool]string{true: " idle"}[d.Idle]))
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the databases are %q, want %q", got, want)
	}
}

func TestADatabaseThatMatchesIsMirroredFromItsFirstManifest(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.given.Databases.Roots = []string{"tenants/*", "nämed", "bücher/*/db"}
		a, named, encoded := tenantSST{"tenants/a", 1}, tenantSST{slateformat.RootOf("nämed"), 1}, tenantSST{slateformat.RootOf("bücher/ä/db"), 1}
		other := tenantSST{"tenants/a/below", 1}
		s.commit(named.root, 1, named)
		s.commit("tenants/unused", 1, tenantSST{"tenants/unused", 1})
		s.start()
		s.wantState(time.Second, http.StatusOK, "warm", "")
		s.wantCopies(named)
		for _, x := range []tenantSST{a, encoded, other} {
			key := s.commit(x.root, 1, x)
			got := s.call(http.MethodGet, "/mirror/"+strings.ReplaceAll(key, "%", "%25"), nil, nil)
			if got.status != http.StatusOK || s.Mirror().Handle().Contains(x.path()) != (x != other) {
				s.Errorf("%s: %d, and the copy is not as it should be", key, got.status)
			}
		}
		s.read(string(other.path()))
		s.call(http.MethodGet, "/mirror/"+string(slateformat.ManifestPath("tenants/absent", 1)), nil, nil)
		next := tenantSST{a.root, 2}
		s.commit(a.root, 2, next)
		pass(10 * time.Second)
		s.wantCopies(named, next, encoded)
		s.wantDatabases("b%C3%BCcher/%C3%A4/db 1", "n%C3%A4med 1", "tenants/a 2")
		metrics := s.call(http.MethodGet, "/metrics", nil, nil).body
		if strings.Contains(metrics, "tenants") || strings.Contains(metrics, "\nstardust_sidecar_other_roots_total 0\n") {
			s.Errorf("the metrics name a database, or count no other root:\n%s", metrics)
		}
		for _, page := range []string{"/status", "/status.json"} {
			if !strings.Contains(s.call(http.MethodGet, page, nil, nil).body, "tenants/a") {
				s.Errorf("%s does not list the database", page)
			}
		}
		pass(time.Hour)
		s.wantDatabases("b%C3%BCcher/%C3%A4/db 1 idle", "n%C3%A4med 1", "tenants/a 2 idle")
	})
}

func TestASharedSSTStaysWhileAnyDatabaseNeedsIt(t *testing.T) {
	for _, order := range [][2]objectstore.Path{{"tenants/parent", "tenants/clone"}, {"tenants/clone", "tenants/parent"}} {
		inTenants(t, func(s *scene) {
			shared := tenantSST{"tenants/parent", 1}
			s.start()
			s.read(s.commit("tenants/parent", 1, shared))
			s.read(s.commit("tenants/clone", 1, shared))
			pass(time.Hour) // an idle database needs its SSTs too
			s.read(s.commit(order[0], 2))
			s.wantCopies(shared)
			s.read(string(shared.path()))
			downloads := s.bucket.getsOf(string(shared.path())) - 1 // read has fetched it for its comparison
			if downloads != 1 {
				s.Errorf("the shared SST was downloaded %d times", downloads)
			}
			s.read(s.commit(order[1], 2))
			s.wantCopies()
		})
	}
}

func TestAClonesReadsDoNotWarmItsParent(t *testing.T) {
	for _, parent := range []objectstore.Path{"tenants/parent", "template"} {
		inTenants(t, func(s *scene) {
			ssts := firstSSTs(parent, 2)
			s.commit(parent, 1, ssts...)
			s.start()
			s.read(s.commit("tenants/clone", 1, ssts[0]))
			s.restart(func() {}) // and no manifest is known
			calls := s.countCalls("/compacted/0")
			s.read(string(ssts[0].path()))
			s.keepUsing("tenants/clone", time.Minute)
			s.read(string(ssts[0].path()))
			s.wantCopies(ssts[0])
			s.wantDatabases("tenants/clone 1")
			if calls.Load() > 0 {
				s.Errorf("%s: %d calls for SSTs", parent, calls.Load())
			}
		})
	}
}

func TestAnIdleDatabaseIsNotPolledUntilItIsUsed(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.given.Mirror.WithoutRemoteScan = true
		ssts := firstSSTs("tenants/a", 3)
		s.start()
		s.read(s.commit("tenants/a", 7, ssts[0]))
		s.keepUsing("tenants/a", time.Hour)
		s.wantDatabases("tenants/a 7")
		pass(slatedb.DefaultIdleAfter)
		calls := s.countCalls("")
		s.commit("tenants/a", 8, ssts[0], ssts[1])
		pass(3 * time.Hour)
		s.wantCopies(ssts[0])
		s.wantDatabases("tenants/a 7 idle")
		if calls.Load() > 0 {
			s.Errorf("%d calls for an idle database", calls.Load())
		}
		s.read(string(ssts[0].path()))
		s.wantCopies(ssts[0], ssts[1])

		pass(time.Hour)
		s.deleteUnder("tenants/a")
		s.read(s.commit("tenants/a", 1, ssts[2])) // made anew while it was idle
		s.wantCopies(ssts[2])
		s.wantDatabases("tenants/a 1")
	})
}

func TestEvictIdleDropsWhatNoActiveDatabaseNeeds(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.given.Databases.EvictIdle = true
		parent, earlier := firstSSTs("tenants/parent", 2), tenantSST{"tenants/earlier", 1}
		s.start()
		s.read(s.commit(earlier.root, 1, earlier))
		s.restart(func() {})
		manifest := s.commit("tenants/parent", 1, parent...)
		s.read(manifest)
		s.read(s.commit("tenants/clone", 1, parent[0]))
		s.keepUsing("tenants/clone", 4*time.Minute)
		s.wantCopies(parent[0], parent[1], earlier)
		s.keepUsing("tenants/clone", 2*time.Minute)
		s.wantCopies(parent[0])
		s.wantDatabases("tenants/clone 1")
		if s.bucket.getsOf(string(parent[0].path())) != 1 {
			s.Error("the shared SST was evicted, and downloaded again")
		}
		pass(6 * time.Minute)
		s.wantCopies()
		s.wantState(0, http.StatusOK, "no database yet", "")
		s.read(manifest)
		s.wantCopies(parent...)
	})
}

// A reader at a checkpoint polls no manifest, and a new clone has no SSTs of its own.
func TestEvictIdleKeepsAnUnselectedParentsCopiesWhileTheyAreRead(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		inTenants(t, func(s *scene) {
			s.given.Databases.EvictIdle = true
			template, own := firstSSTs("template", 2), tenantSST{"tenants/unused", 1}
			s.commit("template", 1, template...)
			s.start()
			s.read(s.commit(own.root, 1, own, template[0]))
			s.read(s.commit("tenants/reader", 1, template...))
			if restarts {
				s.restart(func() {})
			}
			for range 20 {
				s.read(string(template[0].path()))
				pass(time.Minute)
			}
			s.wantCopies(template...)
			s.wantDatabases()
			pass(2 * slatedb.DefaultIdleAfter)
			s.wantCopies()
		})
	}
}

func TestTheCopiesOfAnEarlierRunShowThatAPatternHasADatabase(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.start()
		s.wantState(time.Second, http.StatusOK, "no database yet", "")
		s.read(s.commit("tenants/a", 1, tenantSST{"tenants/a", 1}))
		s.restart(func() {})
		s.wantState(time.Second, http.StatusOK, "warm", "")
		s.given.Databases.Roots = []string{"absent", "absent too"}
		s.restart(func() {})
		s.wantState(time.Second, http.StatusOK, "no database yet", "")
	})
}

func TestAMissingSSTIsAnErrorOfEachDatabaseThatNeedsIt(t *testing.T) {
	inTenants(t, func(s *scene) {
		lost, intact := tenantSST{"tenants/parent", 1}, tenantSST{"tenants/parent", 2}
		manifests := []string{s.commit(lost.root, 1, lost, intact), s.commit("tenants/clone", 1, lost), s.commit("tenants/sound", 1, intact)}
		err := s.bucket.Delete(s.Context(), lost.path())
		if err != nil {
			s.Fatal(err)
		}
		wantFailing := func(want ...string) {
			s.Helper()
			var got []string
			for _, d := range s.Status().Databases {
				if d.Error != "" {
					got = append(got, d.Root)
				}
				if d.Error != "" && !strings.Contains(d.Error, string(lost.path())) {
					s.Errorf("the error does not name the SST: %+v", d)
				}
			}
			if !slices.Equal(got, want) {
				s.Errorf("%q have an error, want %q", got, want)
			}
		}
		s.start()
		for _, manifest := range manifests {
			s.read(manifest)
		}
		s.wantState(time.Second, http.StatusOK, "degraded", string(lost.path()))
		wantFailing("tenants/clone", "tenants/parent")
		s.write(string(lost.path()), 100)
		s.wantState(time.Minute, http.StatusOK, "warm", "")
		wantFailing()
	})
}

func TestADeletedDatabaseLeavesNothingBehind(t *testing.T) {
	for name, c := range map[string]struct {
		before, after time.Duration
		own           byte
	}{
		"active":                        {0, 15 * time.Second, 1},
		"idle":                          {time.Hour, mirror.DefaultRemoteScanInterval + time.Minute, 1},
		"idle, with only borrowed SSTs": {time.Hour, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inTenants(t, func(s *scene) {
				template := firstSSTs("template", 3)
				s.commit("template", 1, template...)
				s.start()
				s.read(s.commit("tenants/gone", 1, append(firstSSTs("tenants/gone", c.own), template[1:]...)...))
				s.read(s.commit("tenants/stays", 1, template[2]))
				pass(c.before)
				s.deleteUnder("tenants/gone")
				pass(c.after)
				s.wantCopies(template[2])
				calls := s.countCalls("tenants/gone")
				s.wantState(2*time.Hour, http.StatusOK, "warm", "")
				s.wantDatabases("tenants/stays 1 idle")
				if calls.Load() > 0 {
					s.Errorf("%d calls for a deleted database", calls.Load())
				}
			})
		})
	}
}

func TestABrokenManifestOrALongWarmingDelaysNoOtherDatabase(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.given.Databases.Roots = append(s.given.Databases.Roots, "denied")
		s.fault.Store(new(func(_, path string) error {
			if strings.HasPrefix(path, "tenants/large") && strings.Contains(path, "/compacted/") {
				pass(20 * time.Second)
			}
			if strings.HasPrefix(path, "denied/") {
				return objectstore.ErrPermissionDenied
			}
			return nil
		}))
		s.start()
		s.wantState(time.Second, http.StatusOK, "degraded", `database "denied"`)
		broken := string(slateformat.ManifestPath("tenants/broken", 1))
		s.write(broken, 100)
		s.read(broken)
		var warming sync.WaitGroup
		defer warming.Wait()
		for i := range 2 * mirror.DefaultDownloadConcurrency {
			root := objectstore.Path(fmt.Sprint("tenants/large", i))
			large := s.commit(root, 1, firstSSTs(root, 20)...)
			warming.Go(func() { s.call(http.MethodGet, "/mirror/"+large, nil, nil) })
		}
		pass(time.Second)

		began, small := time.Now(), firstSSTs("tenants/small", 3)
		s.read(s.commit("tenants/small", 1, small...))
		if time.Since(began) > time.Second {
			s.Errorf("the small database has waited for %v", time.Since(began))
		}
		s.wantCopies(small...)
		for _, d := range s.Status().Databases {
			if (d.Error != "") != (d.Root == "denied" || d.Root == "tenants/broken") {
				s.Errorf("%+v", d)
			}
		}
	})
}

func heapInUse() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc + stats.StackInuse)
}

// The memory includes the simulated disk, with the bytes of the copies.
func TestAThousandIdleDatabasesCostFewRequestsAndLittleMemory(t *testing.T) {
	inTenants(t, func(s *scene) {
		const databases, period = 1000, 20 * time.Minute
		s.given.Databases.IdleAfter = 20 * time.Second
		var manifests []objectstore.Path
		for i := range databases {
			root := objectstore.Path(fmt.Sprint("tenants/", i))
			manifests = append(manifests, objectstore.Path(s.commit(root, 1, firstSSTs(root, 2)...)))
		}
		s.start()
		before, goroutines := heapInUse(), runtime.NumGoroutine()
		for _, path := range manifests {
			_, _, err := objectstore.ReadAll(context.Background(), s.Mirror(), path)
			if err != nil {
				s.Fatal(err)
			}
		}
		pass(time.Minute)
		calls := s.countCalls("")
		pass(period)
		each, status := (heapInUse()-before)/databases, s.Status()
		s.Logf("%d calls in %v; %d bytes for each database", calls.Load(), period, each)
		if len(status.Databases) != databases || status.Objects != 2*databases {
			s.Errorf("%d databases with %d copies", len(status.Databases), status.Objects)
		}
		if calls.Load() > 10 || each > 100_000 || runtime.NumGoroutine() > goroutines+databases/10 {
			s.Errorf("%d calls, %d bytes each, %d more goroutines", calls.Load(), each, runtime.NumGoroutine()-goroutines)
		}
	})
}

package sidecar

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

const (
	sstSize = 20_000
	// untilIdle is long enough for a database without clients to be idle.
	untilIdle = slatedb.DefaultIdleAfter + time.Minute
)

// underLimit runs a test whose sidecar has room for some SSTs of 'tenants/*'.
func underLimit(t *testing.T, ssts int64, test func(s *scene)) {
	t.Helper()
	inTenants(t, func(s *scene) {
		s.given.Databases.Limit, s.given.Mirror.WithoutRemoteScan = ssts*sstSize, true
		test(s)
	})
}

// tenant is a database in the bucket.
type tenant struct {
	root     objectstore.Path
	id       uint64
	manifest string
	ssts     []tenantSST
}

func (s *scene) newTenant(name any, ssts byte, borrowed ...tenantSST) *tenant {
	x := &tenant{root: objectstore.Path(fmt.Sprint("tenants/", name))}
	s.advance(x, append(firstSSTs(x.root, ssts), borrowed...)...)
	return x
}

// advance writes a tenant's next manifest. A checkpoint keeps the one before, as after a compaction.
func (s *scene) advance(x *tenant, ssts ...tenantSST) {
	m := &slateformat.Manifest{ID: x.id + 1}
	if x.id > 0 {
		m.Checkpoints = []slateformat.Checkpoint{{ManifestID: x.id}}
	}
	x.id, x.ssts, x.manifest = m.ID, ssts, s.commitManifest(x.root, m, sstSize, ssts)
}

// visit reads each tenant's manifest, and a few bytes of its first SST.
func (s *scene) visit(tenants ...*tenant) {
	s.Helper()
	for _, x := range tenants {
		s.call(http.MethodGet, "/mirror/"+x.manifest, nil, nil)
		key := string(x.ssts[0].path())
		got := s.call(http.MethodGet, "/mirror/"+key, http.Header{"Range": {"bytes=0-9"}}, nil)
		if got.body != string(noise.Bytes(uint64(len(key)), sstSize)[:10]) {
			s.Errorf("%s: %+v", key, got)
		}
		pass(2 * time.Second)
	}
}

func (s *scene) wantWarm(tenants ...*tenant) {
	s.Helper()
	var ssts []tenantSST
	for _, x := range tenants {
		ssts = append(ssts, x.ssts...)
	}
	s.wantCopies(ssts...)
}

// wantAmongCopies is wantWarm, but allows other copies in the room that is left.
func (s *scene) wantAmongCopies(tenants ...*tenant) {
	s.Helper()
	pass(time.Second)
	for _, x := range tenants {
		for _, sst := range x.ssts {
			if !s.Mirror().Handle().Contains(sst.path()) {
				s.Errorf("%s has no copy", sst.path())
			}
		}
	}
}

// readOften reads a few bytes of each of a tenant's SSTs, in each of some seconds.
func (s *scene) readOften(x *tenant, seconds int) {
	s.call(http.MethodGet, "/mirror/"+x.manifest, nil, nil)
	for range seconds {
		for _, sst := range x.ssts {
			s.call(http.MethodGet, "/mirror/"+string(sst.path()), http.Header{"Range": {"bytes=100-109"}}, nil)
		}
		pass(time.Second)
	}
}

func TestTheDatabaseThatWasUnusedLongestLosesItsCopies(t *testing.T) {
	for _, bound := range []string{"the limit", "the disk", "the disk below a limit"} {
		t.Run(bound, func(t *testing.T) {
			underLimit(t, 7, func(s *scene) {
				if bound != "the limit" {
					s.disk.SetCapacity(7 * sstSize)
					s.given.Databases.Limit = map[string]int64{"the disk below a limit": 1 << 30}[bound]
				}
				a, b, c, d, e := s.newTenant("a", 2), s.newTenant("b", 2), s.newTenant("c", 2), s.newTenant("d", 2), s.newTenant("e", 2)
				s.start()
				s.visit(a, b, c, a)
				pass(untilIdle)
				s.wantWarm(a, b, c)
				s.visit(d)
				s.wantAmongCopies(a, c, d)
				s.restart(func() {})
				s.visit(a, d, e)
				s.wantAmongCopies(a, d, e)
				s.wantState(0, http.StatusOK, "warm", "")
			})
		})
	}
}

func TestEqualDatabasesDoNotDisplaceEachOther(t *testing.T) {
	underLimit(t, 2, func(s *scene) {
		a, b, c := s.newTenant("a", 1), s.newTenant("b", 1), s.newTenant("c", 1)
		s.start()
		s.visit(a, b)
		calls := s.countCalls("/compacted/")
		for range 20 {
			s.visit(c, a, b)
			pass(time.Minute)
		}
		s.wantWarm(a, b)
		s.wantState(0, http.StatusOK, "warm", `notice: database "tenants/c": no room`)
		if calls.Load() != 20 || !strings.Contains(s.call(http.MethodGet, "/status", nil, nil).body, `<td class="bad">no room`) {
			s.Errorf("20 reads made %d calls; the status is %+v", calls.Load(), s.Status().Databases)
		}
		pass(untilIdle)
		s.wantWarm(a, b) // nobody has asked for the room
		s.visit(b, c)
		s.wantWarm(b, c)
		s.wantState(0, http.StatusOK, "warm", "")
	})
}

func TestADatabaseAboveTheLimitEvictsNothing(t *testing.T) {
	underLimit(t, 4, func(s *scene) {
		small, large := s.newTenant("small", 2), s.newTenant("large", 5)
		s.start()
		s.visit(small)
		pass(untilIdle)
		s.visit(large, large)
		s.wantCopies(append(small.ssts, large.ssts[:2]...)...)
	})
}

func TestABusyDatabaseTakesTheRoomOfAQuietOne(t *testing.T) {
	underLimit(t, 4, func(s *scene) {
		quiet, steady, busy := s.newTenant("quiet", 2), s.newTenant("steady", 2), s.newTenant("busy", 2)
		s.start()
		s.readOften(steady, 10)
		s.readOften(quiet, 1)
		s.readOften(busy, 15)
		s.wantWarm(steady, busy)
		s.wantState(0, http.StatusOK, "warm", `notice: database "tenants/quiet": no room`)
	})
}

func TestReplacedSSTsMakeWayFirstEvenIfTheyAreRead(t *testing.T) {
	underLimit(t, 6, func(s *scene) {
		idle, a := s.newTenant("idle", 2), s.newTenant("a", 2)
		s.start()
		s.visit(idle)
		pass(untilIdle)
		s.visit(a)
		replaced, next := *a, firstSSTs(a.root, 6)[2:]
		s.advance(a, next[:2]...)
		s.visit(a)
		s.readOften(&replaced, 20)
		s.commitManifest(a.root, &slateformat.Manifest{ID: 3, Checkpoints: []slateformat.Checkpoint{{ManifestID: 1}}}, sstSize, next)
		s.read(string(slateformat.ManifestPath(a.root, 3)))
		s.wantCopies(append(idle.ssts, next...)...)
	})
}

func TestAnActiveCloneKeepsWhatItBorrows(t *testing.T) {
	underLimit(t, 3, func(s *scene) {
		parent, other := s.newTenant("parent", 3), s.newTenant("other", 1)
		clone := s.newTenant("clone", 0, parent.ssts[:2]...)
		s.start()
		s.visit(parent)
		calls := s.countCalls("parent/compacted/")
		for range 10 {
			s.visit(clone, other)
			pass(time.Minute)
		}
		s.wantWarm(clone, other)
		if calls.Load() > 0 {
			s.Errorf("%d calls for the parent's SSTs", calls.Load())
		}
	})
}

func TestUnderALimitALookCostsALook(t *testing.T) {
	underLimit(t, 10, func(s *scene) {
		a := s.newTenant("a", 2)
		s.advance(a, a.ssts...)
		s.start()
		pass(time.Second)
		calls := s.countCalls("")
		s.read(a.manifest)
		pass(time.Hour)
		s.wantCopies()
		s.wantDatabases()
		if calls.Load() != 1 {
			s.Errorf("a look made %d calls", calls.Load())
		}

		s.advance(a, a.ssts...)
		next, _, _ := objectstore.ReadAll(s.Context(), s.bucket, objectstore.Path(a.manifest))
		s.call(http.MethodPut, "/mirror/"+a.manifest, nil, next)
		s.wantWarm(a)
		calls.Store(0)
		pass(time.Hour)
		if calls.Load() > 0 {
			s.Errorf("%d calls without a client", calls.Load())
		}
	})
}

func TestAWarmDatabaseStaysWarmThroughACompactionAtTheLimit(t *testing.T) {
	underLimit(t, 4, func(s *scene) {
		a, b, c := s.newTenant("a", 2), s.newTenant("b", 2), s.newTenant("c", 2)
		s.start()
		s.visit(a, b, c)
		outputs := firstSSTs(a.root, 4)[2:]
		got := s.call(http.MethodPut, "/mirror/"+string(outputs[0].path()), nil, make([]byte, sstSize))
		if got.status != http.StatusOK {
			s.Errorf("a write without room: %+v", got)
		}
		s.wantWarm(a, b)
		s.advance(a, outputs...)
		s.visit(c, a, c)
		s.wantWarm(a, b)
	})
}

func TestANamedDatabaseGetsItsRoomFirst(t *testing.T) {
	underLimit(t, 4, func(s *scene) {
		named, other := s.newTenant("named", 2), s.newTenant("other", 2)
		s.given.Databases.Roots = append(s.given.Databases.Roots, string(named.root))
		s.start()
		pass(untilIdle)
		s.visit(other)
		s.wantWarm(named, other)
		s.advance(named, firstSSTs(named.root, 5)...)
		pass(time.Minute)
		s.visit(other)
		s.wantWarm(named)
	})
}

func TestALowerLimitHoldsFromTheStart(t *testing.T) {
	underLimit(t, 4, func(s *scene) {
		a, b := s.newTenant("a", 2), s.newTenant("b", 2)
		s.start()
		s.visit(a, b)
		s.restart(func() { s.given.Databases.Limit = 2 * sstSize })
		s.wantWarm(b)
	})
}

func TestADatabaseThatIsOnlyPolledGivesWay(t *testing.T) {
	underLimit(t, 2, func(s *scene) {
		open, hot := s.newTenant("open", 2), s.newTenant("hot", 2)
		s.start()
		s.visit(open)
		s.keepUsing(open.root, untilIdle)
		s.wantWarm(open)
		s.visit(hot)
		s.wantWarm(hot)
	})
}

// The crate of release 0.10 asks the sidecar only for manifests, and for the SSTs that have no copy.
func TestReadersThatDoNotReportDisplaceEachOtherRarely(t *testing.T) {
	underLimit(t, 1, func(s *scene) {
		s.given.Databases.IdleAfter = 30 * time.Second
		tenants := []*tenant{s.newTenant("a", 1), s.newTenant("b", 1)}
		s.start()
		calls := s.countCalls("/compacted/")
		for began := time.Now(); time.Since(began) < time.Hour; pass(15 * time.Second) {
			for _, x := range tenants {
				s.read(x.manifest)
				if !s.Mirror().Handle().Contains(x.ssts[0].path()) {
					s.visit(x)
				}
			}
		}
		if calls.Load() > 240*115/100 { // one of the two has no copy in each of 240 rounds
			s.Errorf("%d calls, with %d downloads", calls.Load(), s.Status().Counters.Downloads)
		}
	})
}

func TestReportedReadsKeepACopy(t *testing.T) {
	for _, reports := range []bool{true, false} {
		underLimit(t, 2, func(s *scene) {
			direct, other := s.newTenant("direct", 2), s.newTenant("other", 2)
			s.start()
			s.visit(direct)
			report := readsPrefix + direct.ssts[0].path().Parent() + "/"
			for _, sst := range direct.ssts {
				report += sst.id().String() + ".sst=100,"
			}
			for range 2 * untilIdle / (30 * time.Second) {
				s.read(direct.manifest)
				if reports && s.call(http.MethodHead, "/mirror/"+report+"malformed,x=-1", nil, nil).status != http.StatusOK {
					s.Fatal("the report was refused")
				}
				s.readOften(other, 30)
			}
			s.wantWarm(map[bool]*tenant{true: direct, false: other}[reports])
		})
	}
}

func TestADeletedDatabaseIsNoticedWithoutPolls(t *testing.T) {
	underLimit(t, 2, func(s *scene) {
		a := s.newTenant("a", 2)
		s.start()
		s.visit(a)
		s.deleteUnder(string(a.root))
		s.call(http.MethodDelete, "/mirror/"+string(a.ssts[0].path()), nil, nil)
		s.wantState(30*time.Second, http.StatusOK, "no database yet", "")
	})
}

func TestTheLimitHoldsWhileRemovalsLag(t *testing.T) {
	const room, size = 5, 100_000
	for _, lag := range []time.Duration{DefaultCopyDelay / 10, DefaultCopyDelay * 2} {
		inScene(t, func(s *scene) {
			lru, err := mirror.NewLRU(room * size)
			kit.Must(s, err)
			s.keep(lru, nil)
			s.given.WriteOnce = true
			s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
				if op == faultfs.OpRemove {
					pass(lag)
				}
				if s.disk.Used() > room*size+size/2 { // with the copies' metadata
					s.Errorf("the disk has %d bytes", s.disk.Used())
				}
				return nil
			})
			s.start()
			var clients sync.WaitGroup
			for client := range 4 {
				clients.Go(func() {
					for i := range 10 {
						key := fmt.Sprint(client, "-", i)
						s.write(key, size)
						s.read(key)
						s.put(key+"-written", make([]byte, size))
					}
				})
			}
			clients.Wait()
			pass(time.Minute)
			if s.Status().Counters.Evictions == 0 {
				s.Error("nothing was evicted")
			}
		})
	}
}

func TestTheLimitHoldsAndNoRoomIsLost(t *testing.T) {
	const room = 9
	for seed := range uint64(5) {
		underLimit(t, room, func(s *scene) {
			random := rand.New(rand.NewPCG(seed, 0))
			s.given.Databases.IdleAfter = 8 * time.Second
			tenants := []*tenant{s.newTenant(0, 3)}
			for i := range 11 {
				tenants = append(tenants, s.newTenant(i+1, 2, tenants[0].ssts[:i%3]...))
			}
			s.start()
			for step := range byte(60) {
				random.Shuffle(len(tenants), func(i, j int) { tenants[i], tenants[j] = tenants[j], tenants[i] })
				switch random.IntN(10) {
				case 0:
					s.restart(func() {})
				case 1, 2, 3:
					s.advance(tenants[0], append(slices.Clone(tenants[0].ssts[1:]), tenantSST{tenants[0].root, 10 + step})...)
				}
				var visits sync.WaitGroup
				for _, x := range tenants[:1+random.IntN(4)] {
					visits.Go(func() { s.visit(x) })
				}
				visits.Wait()
				if s.disk.Used() >= (room+1)*sstSize {
					s.Fatalf("seed %d, step %d: the disk has %d bytes", seed, step, s.disk.Used())
				}
			}
			pass(untilIdle)
			last := s.newTenant("last", room)
			s.visit(last)
			s.wantWarm(last)
		})
	}
}

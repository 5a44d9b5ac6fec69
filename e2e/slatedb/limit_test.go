package slatedb_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/internal/testing/tenants"
	"github.com/stardustdb/stardust/objectstore"
)

// bytesOfCopies returns the size of the copies in a mirror's directory, and of their temporary files.
func bytesOfCopies(dir string) (bytes int64) {
	copies, _ := filepath.Glob(filepath.Join(dir, "*.obj"))
	unfinished, _ := filepath.Glob(filepath.Join(dir, "*.obj.[0-9]*"))
	for _, name := range append(copies, unfinished...) {
		info, err := os.Stat(name)
		if err == nil { // or it was evicted meanwhile
			bytes += info.Size()
		}
	}
	return bytes
}

// countedSidecar is a sidecar whose reads of SSTs in the bucket are counted.
type countedSidecar struct {
	*sidecar
	bucketReads atomic.Int64
}

func (r *rig) countedSidecar(flags ...string) *countedSidecar {
	s := &countedSidecar{}
	endpoint := r.proxy(r.server.Endpoint, func(q *http.Request) {
		if strings.Contains(q.URL.Path, "/compacted/") && (q.Method == http.MethodGet || q.Method == http.MethodHead) {
			s.bucketReads.Add(1)
		}
	})
	s.sidecar = startSidecar(r.T, r.program, &s3test.Server{Endpoint: endpoint}, r.TempDir(), flags...)
	return s
}

// wantCost checks that work makes at most so many reads in the bucket for a hundred that the sidecar gets.
func (s *countedSidecar) wantCost(what string, percent int, work func()) {
	s.t.Helper()
	before := s.counters().Counters
	s.bucketReads.Store(0)
	work()
	after, reads := s.counters().Counters, int(s.bucketReads.Load())
	asked := after.Hits + after.ReadThroughs - before.Hits - before.ReadThroughs
	s.t.Logf("%s: %d reads in the bucket for %d", what, reads, asked)
	if asked == 0 || reads*100 > asked*percent {
		s.t.Errorf("%s: want at most %d %%", what, percent)
	}
}

// limitedSidecar starts a sidecar whose limit is a percentage of all SSTs in the bucket.
func (r *rig) limitedSidecar(percent int64) *countedSidecar {
	var bytes int64
	for object, err := range r.store.List(r.Context(), &objectstore.ListOptions{Prefix: "tenants/"}) {
		r.must(err)
		if strings.Contains(string(object.Path), "/compacted/") {
			bytes += object.Size
		}
	}
	return r.countedSidecar("--policy", "slatedb", "--root", "tenants/*", "--limit", fmt.Sprint(bytes*percent/100))
}

const rowsOfAnSST = 40

// fill writes a database of some SSTs, and closes it.
func (w *worker) fill(root string, ssts int) {
	w.open(root, quietSettings())
	for i := range ssts {
		w.write(i*rowsOfAnSST, (i+1)*rowsOfAnSST, 1)
	}
	w.shutdown()
}

func (w *worker) wantKeys(root string, keys ...int) {
	w.t.Helper()
	w.do("use", args{"path": root})
	w.do("get", args{"keys": keys, "generation": 1, "size": size}).check(w.t, root, 0)
}

func TestTheLimitGoesToWhatIsRead(t *testing.T) {
	need.BeforeRelease(t)
	runCases(t, map[string]func(*rig){
		"a busy database beside four quiet ones": func(r *rig) {
			roots, direct := strings.Fields("tenants/a tenants/b tenants/c tenants/d tenants/busy"), r.direct()
			for _, root := range roots {
				direct.fill(root, 2)
			}
			s := r.limitedSidecar(85)
			w := s.worker()
			for _, root := range roots {
				w.open(root, quietSettings()).wantKeys(root, 0)
			}
			readBusy := func() { w.wantKeys(roots[4], span(0, 72, 2)...) }
			for range 3 {
				readBusy()
				for _, root := range roots[:4] {
					w.wantKeys(root, 1)
				}
			}
			s.wantCost("the busy database", 2, readBusy)
		},
		"a database 5 % over the limit": func(r *rig) {
			r.direct().fill("tenants/a", 11)
			s := r.limitedSidecar(95)
			w := s.worker().open("tenants/a", quietSettings())
			keys := rand.New(rand.NewPCG(1, 2)).Perm(11 * rowsOfAnSST)[:300]
			s.wantCost("300 gets from a cold start", 12, func() { w.wantKeys("tenants/a", keys...) })
		},
		"a database of 78 % after a compaction": func(r *rig) {
			r.direct().fill("tenants/a", 6)
			s := r.limitedSidecar(150)
			w := s.worker().open("tenants/a", args{"garbage_collector_options": nil}).wantRows(6*rowsOfAnSST, 1)
			eventually(r.T, "the SSTs are compacted", func() bool { return len(r.manifest("tenants/a").Root.L0) == 0 })
			w.write(6*rowsOfAnSST, 7*rowsOfAnSST, 1)
			eventually(r.T, "the sidecar is warm", func() bool { return s.counters().State == "warm" })
			s.wantCost("all rows", 2, func() { w.wantKeys("tenants/a", span(0, 7*rowsOfAnSST, 1)...) })
		},
	})
}

func TestFiftyDatabasesShareTheRoomOfTen(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.Python, need.SlateDBPython, need.MinIO)
	t.Parallel()
	r := newRig(t, peertest.Program(t), s3test.StartMinIO(t))
	s := r.countedSidecar(tenants.SidecarFlags()...)
	var local, missed int
	service := tenants.Service{
		URL: "s3://" + bucket, Bucket: r.store,
		StartWorker: func() (*slatenode.Worker, error) { return s.worker().Worker, nil },
		KillSidecar: func(flags []string) error {
			s.kill()
			s.flags = flags
			s.start()
			return nil
		},
		Skewed: func(read func()) { s.wantCost("skewed gets", 35, read) },
		Settled: func(readHot func()) {
			before := s.counters().Counters
			readHot()
			after := s.counters().Counters
			local += after.Hits - before.Hits
			missed += after.ReadThroughs - before.ReadThroughs
		},
	}
	var most int64
	var measuring sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	measuring.Go(func() {
		for clock.Sleep(ctx, 20*time.Millisecond) == nil {
			most = max(most, bytesOfCopies(s.dir))
		}
	})
	err := service.Run(ctx)
	stop()
	measuring.Wait()
	r.must(err)
	t.Logf("%d local reads and %d misses; at most %d bytes of %d", local, missed, most, tenants.Limit)
	if local == 0 || missed*20 > local+missed || most > tenants.Limit {
		t.Error("fewer than 95 % of the hot reads were local, or the limit was exceeded")
	}

	dir := t.TempDir()
	out := r.run("mirror", "warm", "--upstream", r.url(""), "--dir", dir, "--policy", "slatedb", "--root", "tenants/*", "--limit", fmt.Sprint(tenants.Limit))
	if !strings.Contains(out, "no room") || bytesOfCopies(dir) < tenants.Limit*9/10 || bytesOfCopies(dir) > tenants.Limit {
		t.Errorf("warm has left %d bytes: %s", bytesOfCopies(dir), out)
	}
}

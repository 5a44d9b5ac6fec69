package slatedb_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/internal/testing/tenants"
)

// bytesOfCopies returns the size of the copies in a mirror's directory.
func bytesOfCopies(dir string) (bytes int64) {
	names, _ := filepath.Glob(filepath.Join(dir, "*.obj"))
	for _, name := range names {
		info, err := os.Stat(name)
		if err == nil { // or it was evicted meanwhile
			bytes += info.Size()
		}
	}
	return bytes
}

func TestFiftyDatabasesShareTheRoomOfTen(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.Python, need.SlateDBPython, need.MinIO)
	t.Parallel()
	r := newRig(t, peertest.Program(t), s3test.StartMinIO(t))
	s := r.sidecar(tenants.SidecarFlags()...)
	var local, missed int
	service := tenants.Service{
		URL: "s3://" + bucket, Bucket: r.store,
		StartWorker: func() (*slatenode.Worker, error) { return s.worker().Worker, nil },
		KillSidecar: func() error {
			s.kill()
			s.start()
			return nil
		},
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

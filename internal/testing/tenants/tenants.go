// Package tenants plays a service with a real SlateDB for each customer, for a test and a benchmark.
//
// The service has three shifts. In each, a new process opens another set of hot databases, overwrites and compacts
// half of them, and reads them all. Now and then it opens a cold database, reads it and closes it. The last shift has a
// clone whose parent is cold. At the end, one process opens all databases, the quietest first, and reads them by Zipf's
// law. Every row that is read is compared with a model.
package tenants

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

const (
	count, hotCount, shifts = 50, 8, 3
	rows, rowSize           = 60, 1000
	skewedGets              = 1000
	idleAfter               = 3 * time.Second

	// Limit holds the SSTs of ten databases, in bytes.
	Limit = 10 * rows * (rowSize + 80)
)

// SidecarFlags returns the policy with which the service's sidecar starts.
func SidecarFlags() []string { return flagsWith(idleAfter) }

func flagsWith(idleAfter time.Duration) []string {
	return []string{"--policy", "slatedb", "--root", "tenants/*", "--limit", fmt.Sprint(Limit), "--idle-after", idleAfter.String()}
}

// Service says where the service runs. All fields are required.
type Service struct {
	URL    string            // of the bucket, for SlateDB
	Bucket objectstore.Store // the same bucket, reached directly
	// StartWorker starts e2e/slatedb/worker.py.
	StartWorker func() (*slatenode.Worker, error)
	// KillSidecar kills the sidecar, if there is one, and starts it again with flags. It is also called during a write.
	KillSidecar func(flags []string) error
	// Settled calls readHot, which reads a hot set that has had time to become local.
	Settled func(readHot func())
	// Skewed calls read, which reads all databases as unevenly as they have been read for a while.
	Skewed func(read func())
}

// tenant is the model of a database: all its rows are of a generation that no other database writes.
type tenant struct {
	root       string
	generation int
}

// run is one run of a Service. After its first error, its steps do nothing.
type run struct {
	*Service
	worker *slatenode.Worker
	err    error
}

// Run makes the databases in an empty bucket, and plays the shifts.
func (s *Service) Run(ctx context.Context) error {
	r, all := &run{Service: s}, make([]*tenant, count)
	r.inNewProcess(func() {
		for i := range all {
			all[i] = &tenant{fmt.Sprint("tenants/", i), 100 * i}
			r.open(all[i], slatenode.Args{"compactor_options": nil})
			r.overwrite(all[i])
			r.do("flush", nil)
			r.do("shutdown", nil)
		}
	})
	for shift, some := range slices.Collect(slices.Chunk(all, count/shifts+1)) {
		hot, cold := slices.Clone(some[:hotCount]), some[hotCount:]
		r.inNewProcess(func() {
			if shift == shifts-1 {
				cold = append(cold, hot[hotCount-1], all[0])
				hot[hotCount-1] = r.clone(all[0])
			}
			r.playShift(ctx, hot, cold)
		})
	}
	r.try(func() error { return r.KillSidecar(flagsWith(slatedb.DefaultIdleAfter)) }) // so that no quiet database is idle
	r.inNewProcess(func() { r.readUnevenly(all) })
	return r.err
}

// readUnevenly reads random rows. The ten busiest of the tenants get three quarters of those reads.
func (r *run) readUnevenly(all []*tenant) {
	for _, t := range slices.Backward(all) {
		r.open(t, slatenode.Args{"compactor_options": nil})
		r.get(t, 0)
	}
	random := rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(random, 1.2, 1, count-1)
	read := func() {
		for range skewedGets {
			r.get(all[zipf.Uint64()], random.IntN(rows))
		}
	}
	read()
	r.Skewed(read)
}

func (r *run) get(t *tenant, row int) {
	r.do("use", slatenode.Args{"path": t.root})
	got := r.do("get", slatenode.Args{"keys": []int{row}, "generation": t.generation, "size": rowSize})
	if r.err == nil && len(got.Bad) > 0 {
		r.err = fmt.Errorf("row %d of %s is wrong", row, t.root)
	}
}

// inNewProcess calls work with a new worker, and then kills that with its open databases.
func (r *run) inNewProcess(work func()) {
	r.try(func() (err error) {
		r.worker, err = r.StartWorker()
		return err
	})
	if r.err == nil {
		defer r.worker.Stop()
		work()
	}
}

func (r *run) playShift(ctx context.Context, hot, cold []*tenant) {
	for _, t := range hot {
		r.open(t, slatenode.Args{
			"compactor_options.poll_interval": "2s", "compactor_options.worker.compactions_poll_interval": "2s",
			"compactor_options.commit_compacted_interval": "2s",
			"compactor_options.scheduler_options":         slatenode.Args{"min_compaction_sources": "2", "max_compaction_sources": "8"},
		})
	}
	written := hot[:hotCount/2]
	for _, t := range written {
		r.overwrite(t)
		r.try(func() error { return r.worker.Send("flush", nil) })
		if t == written[1] {
			r.try(func() error { return r.KillSidecar(SidecarFlags()) })
		}
		r.check("flush")
	}
	for _, t := range written {
		r.try(func() error { return r.awaitCompaction(ctx, t) })
	}
	for range 4 {
		r.read(hot...)
		r.try(func() error { return clock.Sleep(ctx, idleAfter/2) })
	}
	for _, t := range cold {
		r.open(t, slatenode.Args{"compactor_options": nil})
		r.read(t)
		r.do("shutdown", nil)
		r.Settled(func() { r.read(hot...) })
	}
}

func (r *run) open(t *tenant, settings slatenode.Args) {
	settings["garbage_collector_options"] = nil
	r.do("open", slatenode.Args{"url": r.URL, "path": t.root, "changes": settings, "cache": false})
}

func (r *run) overwrite(t *tenant) {
	t.generation++
	r.do("use", slatenode.Args{"path": t.root})
	r.do("put", slatenode.Args{"from": 0, "to": rows, "generation": t.generation, "size": rowSize})
}

func (r *run) clone(parent *tenant) *tenant {
	t := &tenant{"tenants/clone", parent.generation}
	r.do("clone", slatenode.Args{"url": r.URL, "path": t.root, "parents": slatenode.Args{parent.root: nil}})
	return t
}

func (r *run) read(some ...*tenant) {
	for _, t := range some {
		r.do("use", slatenode.Args{"path": t.root})
		got := r.do("scan", slatenode.Args{"generation": t.generation, "size": rowSize})
		if r.err == nil && (got.Count != rows || len(got.Bad) > 0) {
			r.err = fmt.Errorf("%s has %d rows of %d, and these are wrong: %v", t.root, got.Count, rows, got.Bad)
		}
	}
}

func (r *run) awaitCompaction(ctx context.Context, t *tenant) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	err := kit.Poll(ctx, func() bool {
		m, err := slateformat.LatestManifest(ctx, r.Bucket, objectstore.Path(t.root))
		return err == nil && len(m.Root.SortedRuns) > 0
	})
	if err != nil {
		return fmt.Errorf("%s was not compacted: %w", t.root, err)
	}
	return nil
}

func (r *run) do(op string, args slatenode.Args) slatenode.Answer {
	r.try(func() error { return r.worker.Send(op, args) })
	return r.check(op)
}

// check receives the answer to a command, which must have succeeded.
func (r *run) check(op string) (answer slatenode.Answer) {
	r.try(func() (err error) {
		answer, err = r.worker.Receive(op)
		if answer.Error != "" {
			return fmt.Errorf("SlateDB, %s: %s", op, answer.Error)
		}
		return err
	})
	return answer
}

func (r *run) try(step func() error) {
	if r.err == nil {
		r.err = step()
	}
}

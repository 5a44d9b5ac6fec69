package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// away is how long every request to a far bucket takes.
const away = 50 * time.Millisecond

// far is a bucket that takes its time, and counts what is asked of it.
type far struct {
	objectstore.Store
	batches atomic.Int64 // read from the log
	mu      sync.Mutex
	counts  map[string]int
}

func newFar(inner objectstore.Store) *far {
	f := &far{counts: make(map[string]int)}
	f.Store = storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Get && strings.HasPrefix(string(path), "log/") {
			f.batches.Add(1)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.counts[op]++
		return storetest.Fault{Delay: away}
	}})
	return f
}

// taken returns the requests since the last call: those that write, at the price of a
// PUT, and those that read, at the price of a GET. Lists have that of a PUT.
func (f *far) taken() (writes, reads int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for op, n := range f.counts {
		if op == storeop.Get || op == storeop.Head {
			reads += n
		} else {
			writes += n
		}
	}
	clear(f.counts)
	return writes, reads
}

// bytesIn returns the bytes of all objects.
func bytesIn(ctx context.Context, store objectstore.Store) (bytes int64, err error) {
	for meta, err := range store.List(ctx, nil) {
		if err != nil {
			return 0, err
		}
		bytes += meta.Size
	}
	return bytes, nil
}

func (b *bench) openLive(store objectstore.Store, path string) (*bucketdb.DB, error) {
	return bucketdb.Open(b.ctx, store, path, &bucketdb.LiveOptions{
		Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
	})
}

// commitCPU is the model's time for the work on one commit.
const commitCPU = 22 * time.Microsecond

// modelRate returns the commits a second that the protocol allows: one batch is in flight
// at a time, with a commit of each caller, and takes one round trip and the work on its commits.
func modelRate(callers int) float64 {
	return float64(callers) / (away + time.Duration(callers)*commitCPU).Seconds()
}

// bucketCommits measures the rate of commits to a bucket that is 50 ms away, against
// what the model of the protocol says, and what they cost there.
func bucketCommits(b *bench) error {
	for _, callers := range []int{1, 32, 512} {
		if err := b.bucketRate(callers); err != nil {
			return err
		}
	}
	return b.bucketWriters(4)
}

func (b *bench) bucketRate(callers int) error {
	model := modelRate(callers)
	inner := memstore.New(nil)
	store := newFar(inner)
	db, err := b.openLive(store, filepath.Join(b.dir, fmt.Sprintf("live-%d", callers)))
	if err != nil {
		return err
	}
	defer db.Close()
	var rates []float64
	store.taken()
	before, err := bytesIn(b.ctx, inner)
	if err != nil {
		return err
	}
	commits := 0.0
	cost, err := timed(func() error {
		for round := range b.rounds {
			start := time.Now()
			rate, err := commitRate(db.DB, callers, fmt.Sprintf("%d-%d", callers, round))
			if err != nil {
				return err
			}
			rates = append(rates, rate)
			commits += rate * time.Since(start).Seconds()
		}
		return nil
	})
	if err != nil {
		return err
	}
	writes, reads := store.taken()
	after, err := bytesIn(b.ctx, inner)
	if err != nil {
		return err
	}
	b.add(row{
		what:  fmt.Sprintf("commits to a bucket %v away, %d at a time, rate of the model", away, callers),
		ratio: median(rates) / model, bar: 0.8,
		details: fmt.Sprintf("%.0f and %.0f a second; a commit: %.3f writes, %.3f reads, %.0f bytes, %.0f µs of CPU", median(rates), model,
			float64(writes)/commits, float64(reads)/commits, float64(after-before)/commits, float64(cost.cpu.Microseconds())/commits),
	})
	return nil
}

// bucketWriters has several databases write to one bucket at once, 8 callers each.
func (b *bench) bucketWriters(writers int) error {
	store := newFar(memstore.New(nil))
	dbs := make([]*bucketdb.DB, writers)
	var err error
	for i := range dbs {
		if dbs[i], err = b.openLive(store, filepath.Join(b.dir, fmt.Sprintf("writer-%d", i))); err != nil {
			return err
		}
		defer dbs[i].Close()
	}
	rates := make([]float64, writers)
	start := time.Now()
	// Each round begins together: rates from different times would not add up.
	for round := range b.rounds {
		var group errgroup.Group
		for i := range dbs {
			group.Go(func() error {
				rate, err := commitRate(dbs[i].DB, 8, fmt.Sprintf("%d-%d", i, round))
				rates[i] += rate / float64(b.rounds)
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	total := 0.0
	for _, rate := range rates {
		total += rate
	}
	b.add(row{
		what: fmt.Sprintf("slowest of %d writers at once, of their mean", writers), ratio: slices.Min(rates) * float64(writers) / total,
		details: fmt.Sprintf("%.0f commits a second together in %.0f s", total, time.Since(start).Seconds()),
	})
	return nil
}

// commitRate makes directories, one a commit, for a second.
func commitRate(db *stardust.DB, callers int, name string) (float64, error) {
	var group errgroup.Group
	counts := make([]int, callers)
	start := time.Now()
	for caller := range callers {
		group.Go(func() error {
			for i := 0; time.Since(start) < time.Second; i++ {
				node := stardust.NewNode{Name: fmt.Sprintf("%s-%d-%d", name, caller, i)}
				if _, err := db.Tree().Create(node); err != nil {
					return err
				}
				counts[caller]++
			}
			return nil
		})
	}
	err := group.Wait()
	took, total := time.Since(start), 0
	for _, n := range counts {
		total += n
	}
	return float64(total) / took.Seconds(), err
}

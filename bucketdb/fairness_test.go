package bucketdb

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// distant is a store with latency: half before a call takes effect, half after.
type distant struct {
	objectstore.Store
	put, get time.Duration

	mu          sync.Mutex
	puts, reads int // of the log
}

func (s *distant) count(path objectstore.Path, n *int) {
	if strings.HasPrefix(string(path), batchlog.Prefix) {
		s.mu.Lock()
		*n++
		s.mu.Unlock()
	}
}

// trip waits for half of a call, with up to 20% jitter.
func trip(d time.Duration) {
	wait(d/2 + time.Duration((rand.Float64()-0.5)*0.2*float64(d)))
}

// wait lets time pass in a bubble.
func wait(d time.Duration) { _ = clock.Sleep(context.Background(), d) }

func (s *distant) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	s.count(path, &s.puts)
	trip(s.put)
	defer trip(s.put)
	return s.Store.Put(ctx, path, body, o)
}

func (s *distant) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	s.count(path, &s.reads)
	trip(s.get)
	defer trip(s.get)
	return s.Store.Get(ctx, path, o)
}

// contention records how busy writers affected each other.
type contention struct {
	batches  int
	writes   int
	worst    time.Duration // slowest write
	least    int           // fewest writes by any writer
	puts     int
	requests int
}

// contend runs writers for a period, each with several callers that write back to back,
// against a store where a PUT takes 50 ms and a GET 25 ms.
func contend(t *testing.T, writers, callers int, period time.Duration, options *LiveOptions) (c contention) {
	synctest.Test(t, func(t *testing.T) {
		store := &distant{Store: memory.New(nil), put: 50 * time.Millisecond, get: 25 * time.Millisecond}
		data := map[digest.Digest][]byte{digest.Of([]byte("content")): []byte("content")}
		var mu sync.Mutex
		var work, sessions sync.WaitGroup
		made := make([]int, writers)
		all := make([]*session, writers)
		for i := range writers {
			o := options.normalize()
			s := newSession(&memoryDB{data: data, gate: func(context.Context, string) error { return nil }}, &o)
			sessions.Go(s.serve)
			if err := s.live.attach(t.Context(), store); err != nil {
				t.Fatal(err)
			}
			all[i] = s
		}
		for i, s := range all {
			mine := &made[i]
			for j := range callers {
				work.Go(func() {
					for n, began := 0, time.Now(); time.Since(began) < period; n++ {
						a := &ask{s: s, change: change{label: fmt.Sprintf("%d-%d-%d", i, j, n), chunks: [][]byte{[]byte("content")}}, expect: -1, done: make(chan struct{})}
						asked := time.Now()
						s.asks <- a
						<-a.done
						if a.err != nil {
							t.Error(a.err)
							return
						}
						mu.Lock()
						c.worst, c.writes, *mine = max(c.worst, time.Since(asked)), c.writes+1, *mine+1
						mu.Unlock()
					}
				})
			}
		}
		work.Wait()
		for _, s := range all {
			close(s.stop)
		}
		sessions.Wait()
		c.least = slices.Min(made)
		for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
			if err != nil || meta.Path == "" {
				t.Fatal(err)
			}
			c.batches++
		}
		c.puts, c.requests = store.puts, store.puts+store.reads
	})
	return c
}

// TestWritersThatAreAlwaysBusyTakeTurns checks that no writer starves, and logs the
// figures. STARDUST_LONG=1 runs more writers for longer.
func TestWritersThatAreAlwaysBusyTakeTurns(t *testing.T) {
	period, sizes := 10*time.Second, []int{2, 4}
	if os.Getenv("STARDUST_LONG") != "" {
		period, sizes = time.Minute, []int{1, 2, 4, 16}
	}
	for _, writers := range sizes {
		c := contend(t, writers, 1, period, nil)
		t.Logf("%2d writers: %.1f batches/s, worst wait %v, %d writes, %d of the writer with the fewest; a batch took %.2f PUTs and %.1f GETs",
			writers, float64(c.batches)/period.Seconds(), c.worst.Round(time.Millisecond), c.writes, c.least,
			float64(c.puts)/float64(c.batches), float64(c.requests-c.puts)/float64(c.batches))
		if c.least < c.writes/writers/4 {
			t.Errorf("%d writers: one made %d of %d writes", writers, c.least, c.writes)
		}
	}
}

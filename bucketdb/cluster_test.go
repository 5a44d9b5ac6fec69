package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// cluster is live databases with real files on one bucket, in simulated time.
type cluster struct {
	t      *testing.T
	store  objectstore.Store
	faulty atomic.Bool
	files  atomic.Uint64

	mu     sync.Mutex
	random *rand.Rand
}

func newCluster(t *testing.T, seed uint64) *cluster {
	return &cluster{t: t, store: memory.New(nil), random: rand.New(rand.NewPCG(seed, 0))}
}

func (c *cluster) draw(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

// network is one machine's way to the bucket. A read takes two thirds of a write's round trip.
type network struct {
	objectstore.Store
	cluster *cluster
	trip    time.Duration
	perByte time.Duration
	down    atomic.Bool
	stalls  atomic.Bool // the next request gets no answer

	reads, writes atomic.Int64 // a listing costs as much as a write
}

func (c *cluster) network(trip time.Duration) *network {
	return &network{Store: c.store, cluster: c, trip: trip}
}

// travel waits for one direction of a request, which may get lost or stall.
func (n *network) travel(ctx context.Context, trip time.Duration) error {
	c := n.cluster
	delay, fate := trip*3/8+time.Duration(c.draw(int(trip/4)+1)), -1
	if c.faulty.Load() {
		fate = c.draw(100)
	}
	if fate == 0 {
		delay += time.Duration(c.draw(8000)) * time.Millisecond
	}
	if n.stalls.Swap(false) {
		delay = time.Hour
	}
	err := clock.Sleep(ctx, delay)
	if err == nil && (n.down.Load() || fate > 95) {
		err = objectstore.Transient(errCut, 0)
	}
	return err
}

func (n *network) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	n.writes.Add(1)
	wait(time.Duration(body.Size()) * n.perByte)
	if err := n.travel(ctx, n.trip); err != nil {
		return nil, err
	}
	result, err := n.Store.Put(ctx, path, body, o)
	if lost := n.travel(ctx, n.trip); lost != nil {
		return nil, lost
	}
	return result, err
}

func (n *network) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	n.reads.Add(1)
	if err := n.travel(ctx, n.trip*2/3); err != nil {
		return nil, err
	}
	result, err := n.Store.Get(ctx, path, o)
	if lost := n.travel(ctx, n.trip*2/3); lost != nil {
		return nil, lost
	}
	return result, err
}

func (n *network) List(ctx context.Context, o *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		n.writes.Add(1)
		if err := n.travel(ctx, n.trip*4/3); err != nil {
			yield(objectstore.ObjectMeta{}, err)
			return
		}
		n.Store.List(ctx, o)(yield)
	}
}

// s3Trip is about that of a write to S3.
const s3Trip = 45 * time.Millisecond

type server struct {
	*DB
	network *network
}

// start opens a machine as replicate does.
func (c *cluster) start(trip time.Duration, options LiveOptions) server {
	c.t.Helper()
	if options.Keep == 0 {
		options.Keep = KeepRead
	}
	options.Sleep, options.Timeout, options.steady = clock.Sleep, liveTimeout, true
	n := c.network(trip)
	return server{openLive(c.t, n, &options), n}
}

// upload stores new content under a new name.
func (m server) upload(size int) error {
	n := m.network.cluster.files.Add(1)
	return errOf(m.Tree().WriteFile(fmt.Sprint("upload", n), noise.Bytes(n, size), nil))
}

// nextNumber counts a file up in an exclusive transaction that takes some time.
func (m server) nextNumber(work time.Duration) (int, error) {
	b := m.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	defer b.Close()
	number, err := countUp(b, work)
	if err == nil {
		_, err = b.Commit()
	}
	return number, err
}

func countUp(b *stardust.Batch, work time.Duration) (int, error) {
	text, err := b.ReadFile("number")
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return 0, err
	}
	wait(work)
	number, _ := strconv.Atoi(string(text))
	return number + 1, b.WriteFile("number", fmt.Append(nil, number+1), nil)
}

// repeat has some callers call fn without a pause. stop returns how long each call took.
func (c *cluster) repeat(callers int, fn func() error) (stop func() []time.Duration) {
	var stopped atomic.Bool
	var work sync.WaitGroup
	var times []time.Duration
	for range callers {
		work.Go(func() {
			for began := time.Now(); !stopped.Load() && !c.t.Failed() && time.Since(began) < 5*time.Minute; {
				took := c.time(fn)
				c.mu.Lock()
				times = append(times, took)
				c.mu.Unlock()
			}
		})
	}
	return func() []time.Duration {
		stopped.Store(true)
		work.Wait()
		return times
	}
}

// time returns the simulated time of a call, which must succeed.
func (c *cluster) time(fn func() error) time.Duration {
	c.t.Helper()
	began := time.Now()
	if err := fn(); err != nil {
		c.t.Error(err)
	}
	return time.Since(began)
}

func (c *cluster) within(bound time.Duration, what string, fn func() error) {
	c.t.Helper()
	took := c.time(fn)
	c.t.Logf("%s: %v", what, took.Round(time.Millisecond))
	if took > bound {
		c.t.Errorf("%s took %v, more than %v", what, took, bound)
	}
}

package resend_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/resend"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

const timeout = 10 * time.Second

// proxy takes each upload at once, and passes the uploads on in turn, at rate bytes a second.
type proxy struct {
	objectstore.Store
	rate int64
	// What befalls the next upload.
	losesRequest, losesAnswer, asksToWait atomic.Bool
	isDown                                atomic.Bool

	mu   sync.Mutex
	free time.Time
	sent int64
}

func newProxy(rate int64) (*proxy, objectstore.Store) {
	p := &proxy{Store: memory.New(nil), rate: rate}
	return p, resend.New(retry.New(p, nil), timeout)
}

func (p *proxy) enqueue(size int64) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent += size
	wait = max(time.Until(p.free), 0) + time.Duration(size*int64(time.Second)/p.rate)
	p.free = time.Now().Add(wait)
	return wait
}

func (p *proxy) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	silence.Moved(ctx, time.Now())
	wait := p.enqueue(body.Size())
	if p.asksToWait.Swap(false) {
		return nil, objectstore.Transient(errors.New("slow down"), 7*time.Second)
	}
	if p.losesRequest.Swap(false) || p.isDown.Load() {
		wait = time.Hour
	}
	if err := clock.Sleep(ctx, wait); err != nil {
		return nil, err
	}
	result, err := p.Store.Put(ctx, path, body, o)
	if p.losesAnswer.Swap(false) {
		return nil, clock.Sleep(ctx, time.Hour)
	}
	return result, err
}

func (p *proxy) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if p.isDown.Load() {
		return nil, clock.Sleep(ctx, time.Hour)
	}
	return p.Store.Get(ctx, path, o)
}

func create(store objectstore.Store, name any, size int64) error {
	ctx := silence.WithLimit(context.Background(), timeout)
	defer ctx.Stop()
	_, err := store.Put(ctx, objectstore.Path(fmt.Sprint(name)), objectstore.Bytes(make([]byte, size)), &objectstore.PutOptions{Mode: objectstore.Create})
	return err
}

func TestAThinLineCarriesEachUploadOnce(t *testing.T) {
	for rate, size := range map[int64]int64{250_000: 200_000, 62_500: 50_000} {
		synctest.Test(t, func(t *testing.T) {
			p, store := newProxy(rate)
			var writers sync.WaitGroup
			for writer := range 8 {
				writers.Go(func() {
					for i, size := range []int64{size, 100, size} {
						if err := create(store, writer*10+i, size); err != nil {
							t.Error(err)
						}
					}
				})
			}
			writers.Wait()
			if p.sent != 8*(2*size+100) {
				t.Errorf("sent %d bytes for 16 uploads of %d", p.sent, size)
			}
		})
	}
}

func TestABackoffIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, store := newProxy(1 << 30)
		p.asksToWait.Store(true)
		began := time.Now()
		kit.Must(t, create(store, "k", 100))
		if time.Since(began) < 7*time.Second {
			t.Errorf("sent again after %v, though the store asked for a pause", time.Since(began))
		}
	})
}

func TestAStuckUploadIsEndedAndRepeated(t *testing.T) {
	const size = 1 << 20
	synctest.Test(t, func(t *testing.T) {
		p, store := newProxy(100 * size)
		for _, step := range []struct {
			name   string
			fault  *atomic.Bool
			within time.Duration
			sent   int64
			err    error
		}{
			{"on an unknown line", &p.losesRequest, 9 * time.Second, 2 * size, nil},
			{"on a fast line", &p.losesRequest, 3 * time.Second, 2 * size, nil},
			{"a lost answer", &p.losesAnswer, 3 * time.Second, size, objectstore.ErrAlreadyExists},
			{"an outage", &p.isDown, timeout, size, context.DeadlineExceeded},
		} {
			step.fault.Store(true)
			p.sent = 0
			began := time.Now()
			err := create(store, step.name, size)
			if !errors.Is(err, step.err) || err != nil && !errors.Is(err, retry.ErrAmbiguous) || time.Since(began) > step.within || p.sent != step.sent {
				t.Errorf("%s: sent %d bytes in %v: %v", step.name, p.sent, time.Since(began), err)
			}
		}
	})
}

func TestALostRequestFailsNoCallOnABusyLine(t *testing.T) {
	for _, size := range []int64{100, 200_000} {
		synctest.Test(t, func(t *testing.T) {
			p, store := newProxy(62_500)
			p.losesRequest.Store(true)
			lost := make(chan error)
			go func() { lost <- create(store, "lost", size) }()
			synctest.Wait()
			for i := range 10 {
				kit.Must(t, create(store, i, 100_000))
			}
			kit.Must(t, <-lost)
		})
	}
}

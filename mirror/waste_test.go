package mirror_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/throttle"
)

// take reads the first bytes of a GET of a whole object, and closes it after a while.
func (e *env) take(path objectstore.Path, n int64, while time.Duration) {
	result, err := e.m.Get(e.Context(), path, nil)
	if err != nil {
		e.Error(err)
		return
	}
	defer result.Body.Close()
	if _, err := io.CopyN(io.Discard, result.Body, n); err != nil {
		e.Error(err)
	}
	e.sleep(while)
}

func TestAReaderThatLeavesEarlyCostsLittleMoreThanItTook(t *testing.T) {
	overSlowLink(t, func(e *env, received *atomic.Int64) {
		e.store("x", big(8*mib))
		e.take("x", 4096, 10*time.Second)
		e.sleep(time.Hour)
		if received.Load() > mib/2+4096 || e.h.Contains("x") {
			t.Errorf("%d bytes were downloaded", received.Load())
		}
		e.wantNoTemps()
	})
}

func TestParallelRangesBecomeTheCopy(t *testing.T) {
	for _, atOnce := range []int64{1, 3, 10} {
		overSlowLink(t, func(e *env, received *atomic.Int64) {
			data := big(20*mib + 5)
			e.store("x", data)
			var next atomic.Int64
			var readers sync.WaitGroup
			for range atOnce {
				readers.Go(func() {
					for from := next.Add(2*mib) - 2*mib; from < int64(len(data)); from = next.Add(2*mib) - 2*mib {
						to := min(from+2*mib, int64(len(data)))
						if got, err := e.read("x", &objectstore.GetOptions{Range: objectstore.Bounded(from, to)}); err != nil || got != data[from:to] {
							t.Errorf("from %d: %v", from, err)
						}
					}
				})
			}
			readers.Wait()
			e.sleep(time.Minute)
			e.wantLocal("x", data)
			if received.Load() > int64(len(data))+2*mib { // one range may be fetched twice
				t.Errorf("%d at once: %d bytes were downloaded", atOnce, received.Load())
			}
		})
	}
}

func TestReadersOfAColdObjectShareOneGETThoughItsFirstByteIsSlow(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		data := big(3 * mib)
		e.store("x", data)
		e.remote.setHook(func(ctx context.Context, _ call) error { return mirror.SystemClock{}.Sleep(ctx, 3*time.Second) })
		var readers sync.WaitGroup
		for range 50 {
			readers.Go(func() {
				if got, err := e.read("x", nil); err != nil || got != data {
					t.Errorf("%d bytes, %v", len(got), err)
				}
			})
		}
		readers.Wait()
		if n := e.remote.count("get", "x"); n != 1 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestARangeThatNobodyComesBackForLeavesNothing(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(20*mib))
		e.wantRead("x", objectstore.Bounded(mib, 2*mib), big(20 * mib)[mib:2*mib])
		synctest.Wait()
		if n := e.h.Stats().PartialCopies; n != 1 {
			t.Errorf("%d partial copies", n)
		}
		e.sleep(3 * time.Minute)
		if files := e.files(); len(files) > 0 {
			t.Errorf("%v are left", files)
		}
	})
}

// A range cannot be checked. So one that arrived damaged must not be served for as long as it is read.
func TestARangeThatIsReadAgainAndAgainIsFetchedAnew(t *testing.T) {
	overSlowLink(t, func(e *env, received *atomic.Int64) {
		data := big(20 * mib)
		e.store("x", data)
		const length = mib / 4
		for range 18 {
			e.wantRead("x", objectstore.Bounded(mib, mib+length), data[mib:mib+length])
			e.sleep(10 * time.Second)
		}
		if received.Load() != 2*length {
			t.Errorf("%d bytes were downloaded in three minutes", received.Load())
		}
	})
}

// openBodies counts the bodies that are open, and the most that were.
type openBodies struct {
	mu        sync.Mutex
	now, most int
}

func (o *openBodies) add(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.now += n
	o.most = max(o.most, o.now)
}

type watchedBody struct {
	io.ReadCloser
	closed func()
}

func (w watchedBody) Close() error {
	w.closed()
	return w.ReadCloser.Close()
}

func TestDownloadsAndTheSizeLimitHoldAtAllTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, downloads, objects = 10 * mib, 2, 12
		e := newEnv(t, nil)
		var open openBodies
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			if result.Body != nil {
				open.add(1)
				result.Body = watchedBody{result.Body, sync.OnceFunc(func() { open.add(-1) })}
			}
		}
		var most atomic.Int64
		disk := vfs.NewFaulty(e.disk.Program(), func(vfs.Op, string) error {
			most.Store(max(most.Load(), e.disk.Used()))
			return nil
		})
		policy, err := mirror.NewLRU(limit)
		if err != nil {
			t.Fatal(err)
		}
		e.m, err = mirror.Open(t.Context(), dir, throttle.New(e.remote, &throttle.Options{BytesPerSecond: 10 * mib}), policy, &mirror.Options{
			VFS: disk, WithoutRemoteScan: true, StreamMisses: true, DetachDownloads: true, DownloadConcurrency: downloads,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer e.close()
		var readers sync.WaitGroup
		for i := range objects {
			path := objectstore.Path(fmt.Sprint(i))
			e.store(path, strings.Repeat("x", 4*mib))
			readers.Go(func() { e.take(path, mib+mib/4, 0) })
		}
		readers.Wait()
		synctest.Wait()
		open.mu.Lock()
		open.most = 0 // those were the readers' own
		open.mu.Unlock()
		e.sleep(time.Hour)
		if most.Load() > limit+mib/10 || open.most > downloads || e.m.Handle().Stats().Objects == 0 {
			t.Errorf("%d bytes on disk, %d GETs at once, %+v", most.Load(), open.most, e.m.Handle().Stats())
		}
	})
}

func TestReadsOfAnObjectThatCannotFitCostTheirOwnBytesOnly(t *testing.T) {
	overSlowLink(t, func(e *env, received *atomic.Int64) {
		data := big(4 * mib)
		e.store("x", data)
		e.disk.SetCapacity(3 * mib)
		for range 10 {
			e.wantRead("x", nil, data)
			e.sleep(2 * time.Minute)
		}
		if received.Load() > 41*mib {
			t.Errorf("%d bytes were downloaded", received.Load())
		}
		e.disk.SetCapacity(-1)
		e.wantRead("x", nil, data)
		e.sleep(time.Minute)
		e.wantLocal("x", data)
	})
}

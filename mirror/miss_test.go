package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

const mib = 1 << 20

// overSlowLink runs a test of a mirror that reads through, with the options that go beyond the RFC,
// over a link of 1 MiB a second. received counts the bytes that the remote's bodies yield.
func overSlowLink(t *testing.T, test func(e *env, received *atomic.Int64), changes ...func(*mirror.Options)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e, received := newEnv(t, nil), new(atomic.Int64)
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			if result.Body != nil {
				result.Body = countedBody{result.Body, received}
			}
		}
		e.policy.routeReads(mirror.ReadThrough)
		options := &mirror.Options{VFS: e.disk, WithoutRemoteScan: true, WriteOnce: true, StreamMisses: true, DetachDownloads: true}
		for _, change := range changes {
			change(options)
		}
		var err error
		e.m, err = mirror.Open(t.Context(), dir, throttle.New(retry.New(e.remote, nil), &throttle.Options{BytesPerSecond: mib}), e.policy, options)
		if err != nil {
			t.Fatal(err)
		}
		defer e.close()
		e.h = e.m.Handle()
		test(e, received)
	})
}

type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (c countedBody) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

// within fails the test if work takes more simulated time than a limit.
func (e *env) within(limit time.Duration, work func()) {
	e.Helper()
	begin := time.Now()
	if work(); time.Since(begin) > limit {
		e.Errorf("it took %v, not at most %v", time.Since(begin), limit)
	}
}

func (e *env) wantRead(path objectstore.Path, part *objectstore.Range, want string) {
	e.Helper()
	if got, err := e.read(path, &objectstore.GetOptions{Range: part}); err != nil || got != want {
		e.Fatalf("%v of %q: %d bytes, %v; want %d others", part, path, len(got), err, len(want))
	}
}

func TestRangesOfALargeObjectDownloadItOnlyWhenMuchOfItIsRead(t *testing.T) {
	overSlowLink(t, func(e *env, received *atomic.Int64) {
		data := big(7 * mib)
		e.store("x", data)
		e.within(time.Second/10, func() { e.wantRead("x", objectstore.Suffix(1<<16), data[7*mib-1<<16:]) })
		if e.sleep(time.Minute); received.Load() != 1<<16 {
			t.Errorf("%d bytes were downloaded for a footer", received.Load())
		}
		e.wantRead("x", objectstore.Bounded(3*mib, 5*mib), data[3*mib:5*mib])
		e.sleep(time.Minute)
		e.wantLocal("x", data)
	})
}

func TestAColdReadFollowsTheDownloadAndCostsNoOtherBytes(t *testing.T) {
	for _, from := range []int64{-1, 0, mib} {
		overSlowLink(t, func(e *env, received *atomic.Int64) {
			data, part := big(18*mib), objectstore.From(from)
			if from < 0 {
				part = nil
			}
			e.store("x", data)
			e.within(18*time.Second+time.Second/10, func() { e.wantRead("x", part, data[max(from, 0):]) })
			e.sleep(time.Minute) // for the bytes before the range
			if received.Load() > 18*mib+1<<16 {
				t.Errorf("from %d: %d bytes were downloaded", from, received.Load())
			}
			e.wantLocal("x", data)
		})
	}
}

func TestADownloadOutlivesItsCallers(t *testing.T) {
	for name, giveUp := range map[string]func(ctx context.Context, e *env){
		"fetch": func(ctx context.Context, e *env) { _ = e.h.Fetch("x").Wait(ctx) },
		"read":  func(ctx context.Context, e *env) { _, _, _ = objectstore.ReadAll(ctx, e.m, "x") },
	} {
		overSlowLink(t, func(e *env, received *atomic.Int64) {
			e.store("x", big(4*mib))
			ctx, cancel := context.WithTimeout(e.Context(), 3*time.Second/2)
			defer cancel()
			giveUp(ctx, e)
			e.within(0, func() { e.wantRead("x", objectstore.Bounded(0, 1000), big(4 * mib)[:1000]) })
			if e.sleep(time.Minute); !e.h.Contains("x") || received.Load() > 4*mib+1<<16 {
				t.Errorf("%s: %d bytes were downloaded, %+v", name, received.Load(), e.h.Stats().Gauges)
			}
		})
	}
}

func TestAWriteWaitsForNoDownloadAndItsReaderKeepsItsVersion(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.policy.routePuts(mirror.WriteMirror)
		e.store("x", big(4*mib))
		result, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer result.Body.Close()
		e.sleep(time.Second)
		e.within(time.Second/2, func() { e.put("x", "new") })
		if old, err := io.ReadAll(result.Body); err != nil || string(old) != big(4*mib) {
			t.Errorf("%d bytes, %v", len(old), err)
		}
		e.wantLocal("x", "new")
	})
}

// The download follows the read's GET, so that GET completes the copy while the eviction waits.
func TestAnEarlierReadCancelsNoEviction(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(4*mib))
		result, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer result.Body.Close()
		fetch := e.h.Fetch("x")
		e.sleep(time.Second)
		e.h.Evict("x")
		got, err := io.ReadAll(result.Body)
		if err != nil || string(got) != big(4*mib) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		err = fetch.Wait(e.Context())
		if err != nil {
			t.Error(err)
		}
		e.sleep(time.Minute)
		if e.h.Contains("x") || len(e.files()) > 0 {
			t.Errorf("the evicted object has the files %q", e.files())
		}
	})
}

// The whole read takes wrong bytes that a ranged read has left in the temporary file.
func TestAReadOfAnObjectThatIsBeingEvictedIsVerified(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(8*mib))
		open := e.gateOn("get", "other")
		defer open(nil)
		e.h.Fetch("other") // takes the only slot, so the download of x and its eviction wait
		e.sleep(time.Second)
		e.h.Fetch("x")
		e.h.Evict("x")
		e.remote.body = func(c call, result *objectstore.GetResult) {
			if c.options.Range != nil {
				result.Body = io.NopCloser(strings.NewReader(strings.Repeat("?", int(result.End-result.Start))))
				return
			}
			result.CRC = &objectstore.CRC{Algorithm: "CRC32", Sum: uint64(crc32.ChecksumIEEE([]byte(big(8 * mib))))}
		}
		whole, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer whole.Body.Close()
		_, err = e.read("x", &objectstore.GetOptions{Range: objectstore.Bounded(5*mib, 7*mib)})
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(whole.Body)
		if err == nil && string(got) != big(8*mib) {
			t.Error("the read ended well, with wrong bytes")
		}
	}, func(o *mirror.Options) { o.DownloadConcurrency = 1 })
}

func TestAReaderOfADownloadKeepsItsVersionWhenAWriteOvertakes(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.policy.routePuts(mirror.WriteMirror)
		e.store("x", big(4*mib))
		ctx, cancel := context.WithTimeout(e.Context(), time.Second)
		defer cancel()
		_ = e.h.Fetch("x").Wait(ctx) // the download goes on
		result, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer result.Body.Close()
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.op == storeop.Get {
				<-time.After(time.Second) // so a new GET arrives after the write
			}
			return nil
		})
		e.within(time.Second*3/4, func() { e.put("x", "new") })
		old, err := io.ReadAll(result.Body)
		if err != nil || string(old) != big(4*mib) {
			t.Errorf("%d bytes, %v", len(old), err)
		}
		e.wantRead("x", nil, "new")
		e.sleep(time.Minute)
		e.wantLocal("x", "new")
	}, func(o *mirror.Options) { o.DiskTimeout, o.MaxCopyDelay = 2*time.Second, time.Second/10 })
}

func TestAReaderOfADownloadKeepsItsVersionAfterAWriteThatIsNotMirrored(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.policy.routePuts(mirror.WriteRemote)
		e.store("x", big(4*mib))
		ctx, cancel := context.WithTimeout(e.Context(), time.Second)
		defer cancel()
		_ = e.h.Fetch("x").Wait(ctx) // the download goes on
		result, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer result.Body.Close()
		e.put("x", "new")
		old, err := io.ReadAll(result.Body)
		if err != nil || string(old) != big(4*mib) {
			t.Errorf("%d bytes, %v", len(old), err)
		}
		e.wantRead("x", nil, "new")
	})
}

func TestAColdReadOfWrongBytesFails(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("x", big(mib))
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			result.Body = io.NopCloser(io.MultiReader(result.Body, iotest.ErrReader(objectstore.Transient(errors.New("wrong checksum"), 0))))
		}
		result, err := e.m.Get(e.Context(), "x", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer result.Body.Close()
		if _, err := io.ReadFull(result.Body, make([]byte, mib)); err == nil {
			t.Error("all bytes were read")
		}
	})
}

func TestAReadGoesAheadOfWarming(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		for i := range 16 {
			e.store(objectstore.Path(fmt.Sprint("a/", i)), big(2*mib))
		}
		e.store("z", big(8*mib))
		warmed := background(func() error { return mirror.Warm(e.Context(), e.h, "a/") })
		synctest.Wait()
		e.within(12*time.Second, func() { e.wantRead("z", nil, big(8*mib)) })
		if err := <-warmed; err != nil || e.h.Stats().Objects != 17 {
			t.Errorf("%v, %+v", err, e.h.Stats().Gauges)
		}
	})
}

func TestADownloadThatBacksOffHoldsNoSlot(t *testing.T) {
	overSlowLink(t, func(e *env, _ *atomic.Int64) {
		e.store("good", "bytes")
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.path != "good" {
				return objectstore.Transient(errors.New("slow down"), time.Minute)
			}
			return nil
		})
		for i := range mirror.DefaultDownloadConcurrency {
			e.h.Prefetch(objectstore.Path(fmt.Sprint("bad", i)))
		}
		synctest.Wait()
		e.within(time.Second, func() { e.fetch("good") })
		e.sleep(90 * time.Second)
		if all := e.h.Stats().Downloads; len(all) != mirror.DefaultDownloadConcurrency || all[0].Err == nil {
			t.Errorf("%+v", all)
		}
	})
}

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
		disk := faultfs.New(e.disk.Program(), func(faultfs.Op, string) error {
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

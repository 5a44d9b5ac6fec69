package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

var errSlow = errors.New("slow down")

func TestTransientErrorsOfTheMirrorsOwnCallsAreRetriedForever(t *testing.T) {
	for name, do := range map[string]func(e *env) error{
		"fetch": func(e *env) error { return e.h.Fetch("a/x").Wait(e.Context()) },
		"prefetch": func(e *env) error {
			e.h.Prefetch("a/x")
			return nil
		},
		"refetch": func(e *env) error {
			e.policy.routeReads(mirror.ReadRefetch)
			_, err := e.read("a/x", nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				e.store("a/x", "bytes")
				failures := 100
				e.remote.setHook(func(context.Context, call) error {
					if failures--; failures >= 0 {
						return objectstore.Transient(errSlow, 0)
					}
					return nil
				})
				if err := do(e); err != nil {
					t.Fatal(err)
				}
				for !e.h.Contains("a/x") {
					if err := (mirror.SystemClock{}).Sleep(e.Context(), time.Minute); err != nil {
						t.Fatal(err)
					}
				}
				e.wantLocal("a/x", "bytes")
				if s := e.h.Stats(); s.DownloadRetries != 100 {
					t.Errorf("%d retries", s.DownloadRetries)
				}
			})
		})
	}
}

func TestMaxRetriesBoundsThemAndTheErrorIsNotRetriedAgain(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.MaxRetries = 3 }, func(e *env) {
		e.store("a/x", "bytes")
		e.remote.setHook(func(context.Context, call) error { return objectstore.Transient(errSlow, 0) })
		err := e.h.Fetch("a/x").Wait(e.Context())
		var named *objectstore.Error
		if !errors.Is(err, errSlow) || objectstore.IsTransient(err) || !errors.As(err, &named) || named.Path != "a/x" {
			t.Errorf("fetch: %v", err)
		}
		if n := e.remote.count("get", ""); n != 4 {
			t.Errorf("%d GETs", n)
		}
		if _, err := e.h.GetRemote(e.Context(), "a/x"); !errors.Is(err, errSlow) || objectstore.IsTransient(err) {
			t.Errorf("GetRemote: %v", err)
		}
		if n := e.remote.count("get", ""); n != 8 {
			t.Errorf("%d GETs", n)
		}
	})
}

// MaxRetries limits retries without progress, even when bytes arrive and are then rejected,
// as with a checksum that never matches.
func TestMaxRetriesCountsFailuresSinceTheLastProgress(t *testing.T) {
	retries := func(o *mirror.Options) { o.MaxRetries = 2 }
	data := big(10_000)
	bubbleWith(t, retries, func(e *env) {
		e.store("a/x", data)
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			if result.End-result.Start > 1000 {
				result.Body = io.NopCloser(io.MultiReader(io.LimitReader(result.Body, 1000), failing{io.ErrUnexpectedEOF}))
			}
		}
		e.fetch("a/x")
		e.wantLocal("a/x", data)
	})
	bubbleWith(t, retries, func(e *env) {
		e.store("a/x", data)
		mismatch := objectstore.Transient(errors.New("checksum mismatch"), 0)
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			result.Body = io.NopCloser(io.MultiReader(result.Body, failing{mismatch}))
		}
		if err := e.h.Fetch("a/x").Wait(e.Context()); !errors.Is(err, mismatch) {
			e.Errorf("fetch: %v", err)
		}
		if n := e.remote.count("get", ""); n != 3 {
			e.Errorf("%d GETs", n)
		}
		e.wantAbsent("a/x")
		e.wantNoTemps()
	})
}

func TestBackoffGrowsAndHonorsRetryAfter(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.Random = func() float64 { return 0.999999 } }, func(e *env) {
		e.store("a/x", "bytes")
		var times []time.Duration
		start := time.Now()
		e.remote.setHook(func(context.Context, call) error {
			times = append(times, time.Since(start).Round(10*time.Millisecond))
			switch len(times) {
			case 1, 2, 3, 4, 5, 6:
				return objectstore.Transient(errSlow, 0)
			case 7:
				return objectstore.Transient(errSlow, time.Minute)
			}
			return nil
		})
		e.fetch("a/x")
		want := "[0s 100ms 300ms 700ms 1.5s 2.5s 3.5s 1m3.5s]"
		if got := fmt.Sprint(times); got != want {
			t.Errorf("GETs at %v, want %v", got, want)
		}
	})
}

func TestErrorsThatARepetitionCannotMendFailAtOnce(t *testing.T) {
	for _, cause := range []error{objectstore.ErrNotFound, objectstore.ErrPermissionDenied, errors.New("unknown")} {
		bubble(t, func(e *env) {
			e.remote.setHook(func(context.Context, call) error { return cause })
			err := e.h.Fetch("a/x").Wait(e.Context())
			if !errors.Is(err, cause) || e.remote.count("get", "") != 1 {
				t.Errorf("%v: %v after %d GETs", cause, err, e.remote.count("get", ""))
			}
			e.wantNoTemps()
		})
	}
}

func TestAPrefetchThatFailedDoesNotSpoilALaterFetch(t *testing.T) {
	bubble(t, func(e *env) {
		e.h.Prefetch("a/x")
		synctest.Wait()
		if s := e.h.Stats(); s.PrefetchFailures != 1 || s.BusyPaths != 0 {
			t.Errorf("stats: %+v", s.Counters)
		}
		e.store("a/x", "bytes")
		e.fetch("a/x")
		e.wantLocal("a/x", "bytes")
	})
}

// alwaysFails makes the remote answer every call of op on path with a transient error.
func (e *env) alwaysFails(op string, path objectstore.Path) {
	e.remote.setHook(func(_ context.Context, c call) error {
		if c.op == op && c.path == path {
			return objectstore.Transient(errors.New("internal error"), 0)
		}
		return nil
	})
}

func TestWarmingGoesOnWhileOneObjectIsRetried(t *testing.T) {
	bubble(t, func(e *env) {
		for i := range 300 {
			e.store(objectstore.Path(fmt.Sprintf("a/%03d", i)), "bytes")
		}
		e.alwaysFails("get", "a/000")
		done := background(func() error { return mirror.Warm(e.Context(), e.h, "") })
		if !pending(done) || e.h.Stats().Objects != 299 {
			t.Errorf("%d objects are local", e.h.Stats().Objects)
		}
		e.remote.setHook(nil)
		if err := <-done; err != nil || e.h.Stats().Objects != 300 {
			t.Errorf("%d objects are local in the end, %v", e.h.Stats().Objects, err)
		}
	})
}

func TestPeriodicScansGoOnPastAPrefixThatAlwaysFails(t *testing.T) {
	bubbleWith(t, func(o *mirror.Options) { o.WithoutRemoteScan = false }, func(e *env) {
		synctest.Wait() // for the first scan
		e.store("a/x", "bytes")
		e.store("z/y", "bytes")
		e.fetch("a/x", "z/y")
		e.unstore("z/y")
		e.alwaysFails("list", "a/")
		time.Sleep(2 * mirror.DefaultRemoteScanInterval)
		e.wantAbsent("z/y")
		if stats := e.h.Stats(); stats.ScanFailures == 0 || !e.h.Contains("a/x") {
			t.Errorf("%+v", stats)
		}
	})
}

func TestPeriodicScansGoOnPastARefetchThatAlwaysFails(t *testing.T) {
	// With one slot, a refetch that merely went on in the background would still hold up the others.
	bubbleWith(t, func(o *mirror.Options) { o.WithoutRemoteScan, o.DownloadConcurrency = false, 1 }, func(e *env) {
		synctest.Wait() // for the first scan
		for _, path := range []objectstore.Path{"a/bad", "a/overwritten", "z/deleted", "z/deleted-later"} {
			e.put(path, "old")
		}
		e.store("a/bad", "new")
		e.store("a/overwritten", "new")
		e.unstore("z/deleted")
		e.alwaysFails("get", "a/bad")
		time.Sleep(3 * mirror.DefaultRemoteScanInterval / 2)
		e.wantAbsent("z/deleted")
		e.wantLocal("a/overwritten", "new")
		e.unstore("z/deleted-later")
		time.Sleep(mirror.DefaultRemoteScanInterval)
		e.wantAbsent("z/deleted-later")
		e.wantAbsent("a/bad") // it is known to be stale
		if stats := e.h.Stats(); stats.ScanFailures != 0 || stats.BusyPaths != 1 {
			t.Errorf("want only the one refetch at work: %+v", stats)
		}
		e.remote.setHook(nil)
		time.Sleep(mirror.DefaultRemoteScanInterval)
		e.wantLocal("a/bad", "new")
		if stats := e.h.Stats(); stats.BusyPaths != 0 {
			t.Errorf("%+v", stats)
		}
	})
}

func TestAFetchOutlastsTheScanWhoseRefetchItJoined(t *testing.T) {
	bubbleWith(t, scanning(time.Hour), func(e *env) {
		synctest.Wait() // for the first scan
		e.put("a/bad", "old")
		e.put("z/deleted", "old")
		e.store("a/bad", "new")
		e.unstore("z/deleted")
		e.alwaysFails("get", "a/bad")
		time.Sleep(time.Hour)
		synctest.Wait()
		fetch := background(func() error { return e.h.Fetch("a/bad").Wait(e.Context()) })
		time.Sleep(10 * time.Minute)
		e.wantAbsent("z/deleted")
		if !pending(fetch) {
			t.Fatalf("the fetch ended with %v", <-fetch)
		}
		e.remote.setHook(nil)
		if err := <-fetch; err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/bad", "new")
	})
}

func TestAnExpiredTokenIsRetriedAndWrongCredentialsAreReported(t *testing.T) {
	for refusals, want := range map[int]error{1: nil, 100: objectstore.ErrUnauthenticated} {
		bubble(t, func(e *env) {
			e.store("x", "bytes")
			e.remote.setHook(func(context.Context, call) error {
				if e.remote.count("get", "x") <= refusals {
					return objectstore.ErrUnauthenticated
				}
				return nil
			})
			if err := e.h.Fetch("x").Wait(e.Context()); !errors.Is(err, want) {
				t.Errorf("after %d refusals: %v", refusals, err)
			}
		})
	}
}

// silentBody returns a few bytes and then blocks until its GET is canceled.
type silentBody struct {
	inner io.ReadCloser
	ended <-chan struct{}
	left  int
	empty bool // reads return nothing at once, and never look at the context
}

func (b *silentBody) Read(p []byte) (int, error) {
	switch {
	case b.left == 0 && b.empty:
		return 0, nil
	case b.left == 0:
		<-b.ended
		return 0, context.Canceled
	}
	n, err := b.inner.Read(p[:min(b.left, len(p))])
	b.left -= n
	return n, err
}

func (b *silentBody) Close() error { return b.inner.Close() }

func TestAStalledConnectionIsGivenUpAndTheCallRepeated(t *testing.T) {
	for _, what := range []string{"no answer", "silence in the body"} {
		bubble(t, func(e *env) {
			e.store("a/x", "0123456789")
			calls := 0
			ended := make(chan struct{})
			e.remote.setHook(func(ctx context.Context, _ call) error {
				if calls++; calls > 1 {
					return nil
				}
				context.AfterFunc(ctx, func() { close(ended) })
				if what == "no answer" {
					<-ctx.Done()
					return ctx.Err()
				}
				return nil
			})
			e.remote.body = func(_ call, result *objectstore.GetResult) {
				if calls == 1 {
					result.Body = &silentBody{inner: result.Body, ended: ended, left: 4}
				}
			}
			start := time.Now()
			e.fetch("a/x")
			e.wantLocal("a/x", "0123456789")
			if took := time.Since(start); took < 30*time.Second || took > 35*time.Second {
				t.Errorf("%s: the fetch took %v", what, took)
			}
			if retries := e.h.Stats().DownloadRetries; retries != 1 {
				t.Errorf("%s: %d retries", what, retries)
			}
		})
	}
}

func TestASlowDownloadThatMovesIsNotGivenUp(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "0123456789")
		var get context.Context
		e.remote.setHook(func(ctx context.Context, _ call) error { get = ctx; return nil })
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Body = slowBody{result.Body, get} }
		e.fetch("a/x")
		if retries := e.h.Stats().DownloadRetries; retries != 0 {
			t.Errorf("%d retries", retries)
		}
	})
}

// slowBody takes its time for every byte.
type slowBody struct {
	io.ReadCloser
	ctx context.Context //nolint:containedctx // the GET's context
}

func (b slowBody) Read(p []byte) (int, error) {
	if err := (mirror.SystemClock{}).Sleep(b.ctx, 29*time.Second); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p[:1])
}

func TestScanRepeatsAListThatFailedForAPassingReason(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.put("a/y", "bytes")
		e.unstore("a/x")
		failures := 3
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.op == "list" && failures > 0 {
				failures--
				return objectstore.Transient(errSlow, 0)
			}
			return nil
		})
		result, err := e.m.Scan(e.Context())
		if err != nil || result.Removed != 1 || result.Failed != 0 {
			t.Errorf("scan: %+v, %v", result, err)
		}
		e.wantAbsent("a/x")
		e.wantLocal("a/y", "bytes")
	})
}

func TestScanListsOnlyWhatLiesAroundLocalCopies(t *testing.T) {
	bubble(t, func(e *env) {
		for i := range 10_000 {
			e.store(objectstore.Path(fmt.Sprintf("a/%05d", i)), "x")
		}
		e.fetch("a/03000", "a/03001", "a/07000")
		e.unstore("a/03001")
		listed := 0
		e.remote.listed = func() { listed++ }
		result, err := e.m.Scan(e.Context())
		if err != nil || result.Local != 3 || result.Removed != 1 || !e.h.Contains("a/03000") || !e.h.Contains("a/07000") {
			t.Errorf("scan: %+v, %v", result, err)
		}
		if listed > 1100 {
			t.Errorf("the scan listed %d objects", listed)
		}
	})
}

func TestStartupKeepsWhatItCannotRead(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpOpen, faultfs.OpRead} {
		for _, cause := range []error{syscall.EIO, syscall.ENOMEM, syscall.ESTALE, syscall.ETIMEDOUT, syscall.EMFILE} {
			synctest.Test(t, func(t *testing.T) {
				e := newEnv(t, nil)
				e.open()
				e.put("a/x", "bytes")
				e.put("a/y", "bytes")
				e.close()
				if err := e.disk.Remove(dir + "/INDEX"); err != nil {
					t.Fatal(err)
				}
				files := fmt.Sprint(e.files())
				e.failOn(op, ".x.obj.meta", cause)
				e.open()
				if s := e.h.Stats().Startup; s.Unreadable != 1 || s.Invalid != 0 || s.Recovered != 1 {
					t.Errorf("%s %v: startup %+v", op, cause, s)
				}
				if got := fmt.Sprint(e.files()); got != files {
					t.Errorf("%s %v: the files are %s, were %s", op, cause, got, files)
				}
				e.onDisk(nil)
				e.reopen()
				e.wantLocal("a/x", "bytes")
				e.close()
			})
		}
	}
}

func TestAnOpenThatIsGivenUpRemovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t, nil)
		e.open()
		e.put("a/x", "bytes")
		e.close()
		if err := e.disk.Remove(dir + "/INDEX"); err != nil {
			t.Fatal(err)
		}
		e.failOn(faultfs.OpOpen, ".obj.meta", syscall.EMFILE)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if _, err := e.build(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("open: %v", err)
		}
		if files := e.files(); len(files) != 2 {
			t.Errorf("files: %v", files)
		}
	})
}

func TestWarmGoesOnPastWhatItCannotHave(t *testing.T) {
	bubble(t, func(e *env) {
		for i := range 600 {
			e.store(objectstore.Path(fmt.Sprintf("a/%03d", i)), "x")
		}
		lists := 0
		e.remote.setHook(func(_ context.Context, c call) error {
			switch {
			case c.op == "list":
				if lists++; lists == 1 {
					return objectstore.Transient(errSlow, 0)
				}
			case strings.HasSuffix(string(c.path), "00"):
				return objectstore.ErrPermissionDenied
			}
			return nil
		})
		err := mirror.Warm(e.Context(), e.h, "a/")
		var failed *mirror.WarmError
		if !errors.As(err, &failed) || failed.Failed != 6 || !errors.Is(err, objectstore.ErrPermissionDenied) {
			t.Errorf("warm: %v", err)
		}
		if n := e.h.Stats().Objects; n != 594 {
			t.Errorf("%d objects are local", n)
		}
	})
}

func TestRulesWarmWhatTheyKeepAndGoOnPastFailures(t *testing.T) {
	bubble(t, func(e *env) {
		rules, err := mirror.NewRules(
			mirror.Rule{Suffix: ".tmp"},
			mirror.Rule{Glob: "db/*/*.sst", Read: mirror.ReadLocal},
			mirror.Keep("db/wal/"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []objectstore.Path{"db/a/0.sst", "db/a/1.sst", "db/a/1.log", "db/wal/1", "db/wal/2.tmp", "other/a/1.sst"} {
			e.store(path, "x")
		}
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.path == "db/a/0.sst" {
				return objectstore.ErrPermissionDenied
			}
			return nil
		})
		var failed *mirror.WarmError
		if err := rules.Warm(e.Context(), e.h); !errors.As(err, &failed) || failed.Failed != 1 {
			t.Errorf("warm: %v", err)
		}
		if n := e.h.Stats().Objects; n != 2 || !e.h.Contains("db/a/1.sst") || !e.h.Contains("db/wal/1") {
			t.Errorf("%d objects are local: %v", n, e.files())
		}
	})
}

func TestCloseEndsADownloadWhoseBodyIgnoresItsContext(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "0123456789")
		begun := make(chan struct{})
		e.remote.body = func(_ call, result *objectstore.GetResult) {
			result.Body = &silentBody{inner: result.Body, empty: true}
			close(begun)
		}
		e.h.Prefetch("a/x")
		<-begun
		if err := e.m.Close(); err != nil {
			t.Error(err)
		}
		e.remote.body = nil
		e.open()
	})
}

func TestWarmReplacesACopyThatItsListingShowsToBeStale(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "old")
		e.store("a/x", "newer")
		if err := mirror.Warm(e.Context(), e.h, "a/"); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "newer")
	})
}

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestDiskFullInADownloadLeavesNoTraceAndOthersGoOn(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/old", big(300_000))
		e.store("a/big", big(2_000_000))
		e.store("a/small", "bytes")
		e.disk.SetCapacity(1_000_000)
		used := e.disk.Used()
		err := e.h.Fetch("a/big").Wait(e.Context())
		var failure *mirror.Local
		if !errors.As(err, &failure) || failure.Path != "a/big" || !errors.Is(err, objectstore.ErrNoSpace) || !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("fetch: %v", err)
		}
		if e.disk.Used() != used {
			t.Errorf("%d bytes in use, before %d", e.disk.Used(), used)
		}
		e.wantNoTemps()
		e.fetch("a/small")
		e.wantLocal("a/small", "bytes")
		e.h.Evict("a/old")
		synctest.Wait()
		e.wantAbsent("a/old")
		e.disk.SetCapacity(-1)
		e.fetch("a/big")
		e.wantLocal("a/big", big(2_000_000))
	})
}

func TestMirrorStartsAndServesOnAFullDisk(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.close()
		e.disk.WriteFile(dir+"/0123456789abcdef0123456789abcdef.x.obj.9", make([]byte, 1000))
		e.disk.SetCapacity(e.disk.Used())
		e.open()
		e.wantLocal("a/x", "bytes")
		e.wantNoTemps()
	})
}

func TestReadThroughOnAFullDiskReadsTheRemote(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", big(100_000))
		e.disk.SetCapacity(e.disk.Used() + 1000)
		e.policy.routeReads(mirror.ReadThrough)
		for range 2 {
			got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.Bounded(10, 20)})
			if err != nil || got != big(100_000)[10:20] {
				t.Errorf("read %q, %v", got, err)
			}
		}
		e.wantNoTemps()
		e.disk.SetCapacity(-1)
		e.sleep(time.Second)
		e.policy.routeReads(mirror.ReadThrough)
		if _, err := e.read("a/x", nil); err != nil || !e.h.Contains("a/x") {
			t.Errorf("after space came back: %v", err)
		}
	})
}

// crowd fills the disk with one copy, stores objects that no longer fit, and returns their
// paths.
func (e *env) crowd(n int) []objectstore.Path {
	e.Helper()
	e.put("a/old", big(100_000))
	paths := make([]objectstore.Path, n)
	for i := range paths {
		paths[i] = objectstore.Path(fmt.Sprintf("a/new-%d", i))
		e.store(paths[i], big(100_000))
	}
	e.disk.SetCapacity(e.disk.Used() + 50_000)
	return paths
}

// wantFull fails the test unless a fetch of the paths fails for lack of space.
func (e *env) wantFull(paths ...objectstore.Path) {
	e.Helper()
	err := e.h.Fetch(paths...).Wait(e.Context())
	var failure *mirror.Local
	if !errors.As(err, &failure) || !errors.Is(err, objectstore.ErrNoSpace) {
		e.Fatalf("fetch on a full disk: %v", err)
	}
	synctest.Wait() // for the others
}

// sleep lets simulated time pass.
func (e *env) sleep(d time.Duration) {
	e.Helper()
	if err := (mirror.SystemClock{}).Sleep(e.Context(), d); err != nil {
		e.Fatal(err)
	}
}

func TestAFullDiskIsTriedAgainNowAndThenOnly(t *testing.T) {
	need.NoRace(t)
	bubble(t, func(e *env) {
		const objects = 40
		paths := e.crowd(objects)
		e.wantFull(paths...)
		if n := e.remote.count("get", ""); n != objects {
			t.Fatalf("%d GETs for %d objects", n, objects)
		}
		for range 6000 { // ten minutes
			e.wantFull(paths...)
			e.sleep(100 * time.Millisecond)
		}
		// The pauses are 1, 2, 4, 8, 16 and 32 s, then a minute each. Each is followed by
		// one round of concurrent attempts, which ask for the size and find no room for it.
		if n, most := e.remote.count("head", ""), 16*mirror.DefaultDownloadConcurrency; n == 0 || n > most {
			t.Errorf("%d HEADs in ten minutes, at most %d wanted", n, most)
		}
		if n := e.remote.count("get", "") - objects; n != 0 {
			t.Errorf("%d GETs of objects that do not fit", n)
		}
		e.wantNoTemps()
	})
}

func TestReadsOnAFullDiskGoToTheRemoteAndDownloadNothing(t *testing.T) {
	bubble(t, func(e *env) {
		path := e.crowd(1)[0]
		e.policy.routeReads(mirror.ReadThrough)
		read := func() {
			t.Helper()
			if got, err := e.read(path, &objectstore.GetOptions{Range: objectstore.Bounded(10, 20)}); err != nil || got != big(100_000)[10:20] {
				t.Fatalf("read %q, %v", got, err)
			}
		}
		read()
		before := e.remote.count("get", "")
		for range 100 {
			read()
		}
		if n := e.remote.count("get", "") - before; n != 100 {
			t.Errorf("100 reads made %d GETs", n)
		}
	})
}

func TestRoomOnAFullDiskIsUsed(t *testing.T) {
	for name, make := range map[string]func(e *env){
		"a copy is evicted": func(e *env) {
			e.h.Evict("a/old")
			synctest.Wait()
		},
		"a copy is deleted": func(e *env) {
			if err := e.m.Delete(e.Context(), "a/old"); err != nil {
				e.Fatal(err)
			}
		},
		"the disk grows": func(e *env) {
			e.disk.SetCapacity(-1)
			e.sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				path := e.crowd(1)[0]
				for range 100 { // to the longest pause
					e.wantFull(path)
					e.sleep(10 * time.Second)
				}
				make(e)
				e.fetch(path)
				e.wantLocal(path, big(100_000))
			})
		})
	}
}

func TestAWriteThatFoundNoSpaceIsNotDownloadedAtOnce(t *testing.T) {
	bubble(t, func(e *env) {
		e.crowd(0)
		var committed *mirror.WriteCommitted
		if _, err := e.m.Put(e.Context(), "a/new", objectstore.Bytes([]byte(big(100_000))), nil); !errors.As(err, &committed) {
			t.Fatalf("put: %v", err)
		}
		e.wantFull("a/new")
		if n := e.remote.count("get", ""); n != 0 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestAReadOfADamagedCopyNeedsNeitherRoomNorADescriptor(t *testing.T) {
	for op, failure := range map[faultfs.Op]error{faultfs.OpWrite: syscall.ENOSPC, faultfs.OpCreate: syscall.EMFILE} {
		bubble(t, func(e *env) {
			e.put("a/old", big(100_000))
			e.failOn(op, ".obj.", failure)
			e.damage("old.obj", 7)
			e.policy.routeReads(mirror.ReadLocal)
			e.within(0, func() { e.wantRead("a/old", nil, big(100_000)) })
			e.wantRead("a/old", nil, big(100_000))
			e.onDisk(nil)
			e.sleep(time.Minute)
			e.wantLocal("a/old", big(100_000))
		})
	}
}

func TestAUsedUpQuotaIsAFullDisk(t *testing.T) {
	bubble(t, func(e *env) {
		e.store("a/x", "bytes")
		e.failOn(faultfs.OpWrite, ".obj.", syscall.EDQUOT)
		for range 10 {
			e.wantFull("a/x")
		}
		if n := e.remote.count("get", ""); n != 1 {
			t.Errorf("%d GETs", n)
		}
	})
}

const diskTimeout = time.Second

func impatient(o *mirror.Options) {
	o.DiskTimeout, o.StorePieceSums = diskTimeout, true
}

var diskChanges = []faultfs.Op{faultfs.OpCreate, faultfs.OpWrite, faultfs.OpTruncate, faultfs.OpFinish, faultfs.OpRename, faultfs.OpRemove}

// freeze holds the disk's calls of some kinds, from the nth on. After thaw they have their effect.
func (e *env) freeze(nth int64, ops ...faultfs.Op) (stuck *atomic.Int64, thaw func()) {
	gate := make(chan struct{})
	var calls atomic.Int64
	stuck = new(atomic.Int64)
	e.onDisk(func(op faultfs.Op, _ string) error {
		if slices.Contains(ops, op) && calls.Add(1) > nth {
			stuck.Add(1)
			<-gate
		}
		return nil
	})
	return stuck, func() {
		e.onDisk(nil)
		close(gate)
		synctest.Wait()
	}
}

// write is put that allows a write without a copy.
func (e *env) write(path objectstore.Path, data string) {
	e.Helper()
	_, err := e.m.Put(e.Context(), path, objectstore.Bytes([]byte(data)), nil)
	_, committed := errors.AsType[*mirror.WriteCommitted](err)
	if err != nil && !committed {
		e.Fatal(err)
	}
}

// sidecarLike has the options by which a write succeeds without its copy.
func sidecarLike(o *mirror.Options) {
	impatient(o)
	o.KeepUploads, o.StreamMisses, o.DetachDownloads, o.MaxCopyDelay = true, true, true, diskTimeout/8
}

func TestADiskThatWakesUpLateInstallsNothingStale(t *testing.T) {
	versions := []string{big(100_000), strings.Repeat("2", 100_000), strings.Repeat("3", 100_000)}
	for name, next := range map[string]func(e *env) string{
		"nothing":   func(*env) string { return versions[1] },
		"overwrite": func(e *env) string { e.write("a/x", versions[2]); return versions[2] },
		"delete": func(e *env) string {
			if err := e.m.Delete(e.Context(), "a/x"); err != nil {
				e.Fatal(err)
			}
			return ""
		},
	} {
		// The disk freezes at each call of an overwrite in turn.
		for nth, froze := int64(0), true; froze; nth++ {
			bubbleWith(t, sidecarLike, func(e *env) {
				e.put("a/x", versions[0])
				stuck, thaw := e.freeze(nth, diskChanges...)
				var want string
				e.within(diskTimeout, func() {
					e.write("a/x", versions[1])
					froze = stuck.Load() > 0
					want = next(e)
				})
				check := func(when string) {
					got, err := e.read("a/x", nil)
					_, absent := errors.AsType[*mirror.NotLocal](err)
					if !absent && (err != nil || got != want) {
						e.Errorf("%s after call %d, %s: %.10q, %v", name, nth, when, got, err)
					}
				}
				check("frozen")
				thaw()
				check("thawed")
				if !e.h.Contains("a/x") && len(e.files()) > 0 {
					e.Errorf("%s after call %d: %v are left", name, nth, e.files())
				}
				e.reopen()
				check("restarted")
			})
		}
	}
}

func TestFewCallsAreStuckInAFrozenDisk(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		stuck, thaw := e.freeze(0, diskChanges...)
		for round := range 3 {
			var writers sync.WaitGroup
			for i := range 200 {
				writers.Go(func() { e.write(objectstore.Path(fmt.Sprint(round, "/", i)), "data") })
			}
			e.within(diskTimeout/4, writers.Wait)
		}
		_ = mirror.SystemClock{}.Sleep(e.Context(), 2*diskTimeout)
		if n := stuck.Load(); n == 0 || n > 64 || !errors.Is(e.h.DiskErr(), mirror.ErrDiskStalled) {
			t.Errorf("%d calls are stuck: %v", n, e.h.DiskErr())
		}
		thaw()
		if e.h.DiskErr() != nil || len(e.files()) > 0 {
			t.Errorf("%v, and the files %v", e.h.DiskErr(), e.files())
		}
		e.put("a/x", "data")
		e.wantLocal("a/x", "data")
	})
}

func TestAReadOfAStalledDiskGoesOnInTheRemoteAndKeepsItsCopy(t *testing.T) {
	data := big(700_000)
	for _, verify := range []bool{true, false} {
		for nth, froze := int64(0), true; froze; nth++ {
			bubbleWith(t, func(o *mirror.Options) { sidecarLike(o); o.WithoutVerification = !verify }, func(e *env) {
				e.put("a/x", data)
				e.reopen()
				e.policy.routeReads(mirror.ReadThrough)
				stuck, thaw := e.freeze(nth, faultfs.OpOpen, faultfs.OpRead)
				e.within(diskTimeout, func() {
					for range 3 {
						got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.From(600_000)})
						if err != nil || got != data[600_000:] {
							t.Errorf("frozen after call %d: %d bytes, %v", nth, len(got), err)
						}
					}
				})
				froze = stuck.Load() > 0
				thaw()
				e.wantLocal("a/x", data)
				if s := e.h.Stats(); s.DownloadedBytes != 0 || s.Heals != 0 {
					t.Errorf("frozen after call %d: %+v", nth, s.Counters)
				}
			})
		}
	}
}

func TestADiskThatIsAlwaysJustInTimeIsStalledToo(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		e.onDisk(func(faultfs.Op, string) error {
			<-time.After(diskTimeout / 2)
			return nil
		})
		e.within(3*diskTimeout, func() { e.write("a/x", big(10<<20)) })
		e.onDisk(nil)
		<-time.After(diskTimeout)
	})
}

func TestADownloadThatNobodyWaitsForOutlastsAStall(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		data := big(2 << 20)
		e.store("a/x", data)
		_, thaw := e.freeze(3, faultfs.OpWrite)
		e.h.Prefetch("a/x")
		<-time.After(5 * diskTimeout)
		thaw()
		<-time.After(diskTimeout)
		e.wantLocal("a/x", data)
		if n := e.remote.count("get", "a/x"); n != 1 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestALongStallLeavesTheOnlyCallOfTheRemoteToReads(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		e.maxCalls = 1
		e.reopen()
		data := big(2 << 20)
		e.store("a/x", data)
		_, thaw := e.freeze(3, faultfs.OpWrite)
		e.h.Prefetch("a/x")
		<-time.After(2 * diskTimeout)
		ctx, cancel := context.WithTimeout(e.Context(), 10*diskTimeout)
		defer cancel()
		for _, err := range e.m.List(ctx, &objectstore.ListOptions{}) {
			if err != nil {
				t.Error(err)
			}
		}
		thaw()
		<-time.After(diskTimeout)
		e.wantLocal("a/x", data)
		if n := e.remote.count("get", "a/x"); n != 2 {
			t.Errorf("%d GETs, want one before the stall and one after it", n)
		}
	})
}

func TestByDefaultAWriteWaitsForTheDisk(t *testing.T) {
	bubble(t, func(e *env) {
		_, thaw := e.freeze(0, diskChanges...)
		time.AfterFunc(time.Hour, thaw)
		e.put("a/x", "data")
		e.wantLocal("a/x", "data")
	})
}

func TestCloseWaitsAWhileForTheRemovalsOfAStall(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		e.put("a/x", "old")
		_, thaw := e.freeze(0, diskChanges...)
		e.write("a/x", "new")
		time.AfterFunc(3*diskTimeout, thaw)
		_ = e.m.Close() // the startup index may be lost
		if len(e.files()) > 0 {
			t.Errorf("%v are left when the process may end", e.files())
		}
		e.open()
	})
}

func TestReadsThatAreAlwaysJustInTimeGoOnInTheRemote(t *testing.T) {
	bubbleWith(t, sidecarLike, func(e *env) {
		data := big(4 << 20)
		e.put("a/x", data)
		e.onDisk(func(op faultfs.Op, name string) error {
			if op == faultfs.OpRead && strings.HasSuffix(name, ".obj") {
				<-time.After(diskTimeout * 3 / 5)
			}
			return nil
		})
		e.within(2*diskTimeout, func() {
			got, err := e.read("a/x", nil)
			if err != nil || got != data {
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
		<-time.After(diskTimeout)
	})
}

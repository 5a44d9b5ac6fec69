package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

const diskTimeout = time.Second

func impatient(o *mirror.Options) {
	o.DiskTimeout, o.Verify, o.StorePieceSums = diskTimeout, true, true
}

var diskChanges = []vfs.Op{vfs.OpCreate, vfs.OpWrite, vfs.OpTruncate, vfs.OpFinish, vfs.OpRename, vfs.OpRemove}

// freeze holds the disk's calls of some kinds, from the nth on. After thaw they have their effect.
func (e *env) freeze(nth int64, ops ...vfs.Op) (stuck *atomic.Int64, thaw func()) {
	gate := make(chan struct{})
	var calls atomic.Int64
	stuck = new(atomic.Int64)
	e.onDisk(func(op vfs.Op, _ string) error {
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
			bubbleWith(t, func(o *mirror.Options) { sidecarLike(o); o.Verify = verify }, func(e *env) {
				e.put("a/x", data)
				e.reopen()
				e.policy.routeReads(mirror.ReadThrough)
				stuck, thaw := e.freeze(nth, vfs.OpOpen, vfs.OpRead)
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
		e.onDisk(func(vfs.Op, string) error {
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
		_, thaw := e.freeze(3, vfs.OpWrite)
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
		e.onDisk(func(op vfs.Op, name string) error {
			if op == vfs.OpRead && strings.HasSuffix(name, ".obj") {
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

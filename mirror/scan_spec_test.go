package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func scanning(d time.Duration) func(*mirror.Options) {
	return func(o *mirror.Options) { o.RemoteScanInterval, o.WithoutRemoteScan = d, false }
}

func TestScanRunsAtOpenAndThenEveryInterval(t *testing.T) {
	bubbleWith(t, scanning(10*time.Minute), func(e *env) {
		e.put("a/x", "bytes")
		e.put("a/y", "bytes")
		synctest.Wait()
		e.unstore("a/x")
		if err := (mirror.SystemClock{}).Sleep(e.Context(), 9*time.Minute); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		e.wantLocal("a/x", "bytes")
		if err := (mirror.SystemClock{}).Sleep(e.Context(), 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		e.wantAbsent("a/x")
		e.wantLocal("a/y", "bytes")
		e.close()
		e.unstore("a/y")
		e.open()
		synctest.Wait()
		e.wantAbsent("a/y")
		if s := e.h.Stats(); s.LastScan.Removed != 1 || s.LastScan.Prefixes != 1 || s.ScanRemoved != 1 {
			t.Errorf("stats: %+v", s)
		}
	})
}

func TestScanThatIsOffNeverLists(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.unstore("a/x")
		e.reopen()
		if err := (mirror.SystemClock{}).Sleep(e.Context(), 24*time.Hour); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if n := e.remote.count("list", ""); n != 0 {
			t.Errorf("%d LISTs", n)
		}
		e.wantLocal("a/x", "bytes")
	})
}

func TestScanListsEachDistinctParentOnce(t *testing.T) {
	bubble(t, func(e *env) {
		for _, path := range []objectstore.Path{"a/1", "a/2", "a/b/1", "c/1", "root"} {
			e.put(path, "bytes")
		}
		e.unstore("a/2")
		e.unstore("root")
		e.store("a/b/2", "never local")
		result, err := e.m.Scan(e.Context())
		if err != nil || result.Local != 5 || result.Prefixes != 4 || result.Removed != 2 {
			t.Errorf("scan: %+v, %v", result, err)
		}
		var prefixes []string
		for _, c := range e.remote.calls {
			if c.op == "list" {
				prefixes = append(prefixes, string(c.path))
			}
		}
		if got := fmt.Sprint(prefixes); got != "[ a/ a/b/ c/]" {
			t.Errorf("listed %q", got)
		}
		for path, local := range map[objectstore.Path]bool{"a/1": true, "a/2": false, "a/b/1": true, "c/1": true, "root": false} {
			if e.h.Contains(path) != local {
				t.Errorf("Contains(%q) is %v", path, !local)
			}
		}
	})
}

func TestScanTakesItsSnapshotBeforeTheLIST(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/old", "bytes")
		open := e.gateOn("list", "a/")
		scan := background(func() error { _, err := e.m.Scan(e.Context()); return err })
		synctest.Wait()
		// Written, and installed, while the LIST runs: a LIST that does not
		// see it yet must not cost the new copy.
		e.put("a/new", "bytes")
		e.unstore("a/new")
		open(nil)
		if err := <-scan; err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/new", "bytes")
	})
}

func TestScanDoesNotRemoveACopyThatReplacedTheOneItSaw(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "old")
		e.unstore("a/x")
		listed := make(chan struct{})
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.op == "put" {
				<-listed
			}
			return nil
		})
		// The write holds the path's turn while the scan decides.
		write := background(func() error {
			_, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("new")), nil)
			return err
		})
		synctest.Wait()
		scan := background(func() error { _, err := e.m.Scan(e.Context()); return err })
		if !pending(scan) {
			t.Fatal("the scan's deletion did not wait for the write")
		}
		close(listed)
		if err := errors.Join(<-write, <-scan); err != nil {
			t.Fatal(err)
		}
		e.wantLocal("a/x", "new")
	})
}

func TestScanDeletionIsCanceledLikeAnEviction(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.unstore("a/x")
		open := e.gateOn("get", "a/x")
		e.policy.routeReads(mirror.ReadRefetch)
		refetch := background(func() error { _, err := e.read("a/x", nil); return err })
		synctest.Wait()
		scan := background(func() error { _, err := e.m.Scan(e.Context()); return err })
		synctest.Wait()
		fetch := e.h.Fetch("a/x") // cancels it and joins the refetch
		open(objectstore.ErrNotFound)
		if err := <-scan; err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(<-refetch, fetch.Wait(e.Context())); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("refetch: %v", err)
		}
		if s := e.h.Stats(); s.EvictionsCanceled != 1 || s.BusyPaths != 0 {
			t.Errorf("stats: %+v", s.Counters)
		}
	})
}

func TestScanReadsTheDiskNotTheMap(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.put("a/y", "bytes")
		e.failOn(faultfs.OpRemove, ".x.obj", errors.New("boom"))
		e.h.Evict("a/x") // the map loses track of the files
		synctest.Wait()
		e.onDisk(nil)
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 0 || len(e.files()) != 4 {
			t.Errorf("scan while the object exists: %+v, %v", result, err)
		}
		e.unstore("a/x")
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 1 || len(e.files()) != 2 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
	})
}

func TestScanReadsThePathOfAnUnknownPrefixFromMeta(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("only/x", "bytes")
		e.failOn(faultfs.OpRemove, ".x.obj", errors.New("boom"))
		e.h.Evict("only/x") // the prefix is unknown now
		synctest.Wait()
		e.onDisk(nil)
		e.unstore("only/x")
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 1 || len(e.files()) != 0 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
	})
}

func TestScanFindsACopyWhosePathOnlyTheMapKnows(t *testing.T) {
	bubble(t, func(e *env) {
		path := objectstore.Path("a/" + strings.Repeat("n", 300)) // so that its local name is a hash
		e.put(path, "bytes")
		e.damage(".meta", 0)
		if result, err := e.m.Scan(e.Context()); err != nil || result.Local != 1 || result.Removed != 0 {
			t.Errorf("scan while the object exists: %+v, %v", result, err)
		}
		e.unstore(path)
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 1 || len(e.files()) != 0 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
		e.wantAbsent(path)
	})
}

func TestScanLeavesAloneWhatItCouldNotList(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.put("b/x", "bytes")
		e.unstore("a/x")
		e.unstore("b/x")
		boom := errors.New("boom")
		e.remote.setHook(func(_ context.Context, c call) error {
			if c.op == "list" && c.path == "a/" {
				return boom
			}
			return nil
		})
		result, err := e.m.Scan(e.Context())
		if !errors.Is(err, boom) || result.Failed != 1 || result.Removed != 1 {
			t.Errorf("scan: %+v, %v", result, err)
		}
		e.wantLocal("a/x", "bytes")
		e.wantAbsent("b/x")
		if s := e.h.Stats(); s.ScanFailures != 1 {
			t.Errorf("stats: %+v", s.Counters)
		}
	})
}

func TestScanOfOddPathsAsksForThemByName(t *testing.T) {
	bubble(t, func(e *env) {
		odd := []objectstore.Path{"a/", "a//b", "/lead", "x/./y", "é/ü", objectstore.Path("long/" + strings.Repeat("n", 300))}
		for _, path := range odd {
			e.put(path, string(path))
		}
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 0 || result.Local != len(odd) {
			t.Errorf("scan: %+v, %v", result, err)
		}
		for _, path := range odd {
			e.unstore(path)
		}
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != len(odd) || len(e.files()) != 0 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
	})
}

func TestScanLeavesForeignAndTemporaryFilesAlone(t *testing.T) {
	bubble(t, func(e *env) {
		e.disk.WriteFile(dir+"/notes.txt", []byte("mine"))
		e.disk.WriteFile(dir+"/00000000000000000000000000000000.x.obj.77", []byte("temp"))
		if result, err := e.m.Scan(e.Context()); err != nil || result.Local != 0 || len(e.files()) != 2 {
			t.Errorf("scan: %+v, %v; files %v", result, err, e.files())
		}
	})
}

func TestScanReplacesACopyWhoseOverwriteLandedLate(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "old")
		e.put("a/y", "same")
		e.remote.setHook(func(context.Context, call) error { return io.ErrUnexpectedEOF })
		if _, err := e.m.Put(e.Context(), "a/x", objectstore.Bytes([]byte("new")), nil); err == nil {
			e.Fatal("the answer was not lost")
		}
		e.remote.setHook(nil)
		e.fetch("a/x")
		e.store("a/x", "new") // the request arrives at last
		e.reopen()
		if result, err := e.m.Scan(e.Context()); err != nil || result.Refetched != 1 {
			e.Fatalf("%+v, %v", result, err)
		}
		e.wantLocal("a/x", "new")
		if n := e.remote.count("head", "a/y") + e.remote.count("get", "a/y"); n != 0 {
			e.Errorf("%d calls for an unchanged object", n)
		}
	})
}

func TestScanRemovesAStaleCopyThatItCannotReplace(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "old")
		e.store("a/x", "new")
		e.failOn(faultfs.OpWrite, ".x.obj.", syscall.ENOSPC)
		if result, err := e.m.Scan(e.Context()); err != nil || result.Removed != 1 {
			e.Fatalf("%+v, %v", result, err)
		}
		e.wantAbsent("a/x")
	})
}

func TestScanKeepsACopyWhoseETagOnlyListsSpellDifferently(t *testing.T) {
	bubble(t, func(e *env) {
		e.remote.body = func(_ call, result *objectstore.GetResult) { result.Meta.ETag += "-gzip" }
		e.store("a/x", "bytes")
		e.fetch("a/x")
		if _, err := e.m.Scan(e.Context()); err != nil || e.remote.count("get", "a/x") != 1 {
			e.Fatalf("%d downloads, %v", e.remote.count("get", "a/x"), err)
		}
		e.wantLocal("a/x", "bytes")
	})
}

// directoryOrder is a store that lists "a/b" before "a.b", or denies lists.
type directoryOrder struct {
	objectstore.Store
	denied bool
}

func (d directoryOrder) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if d.denied {
			yield(objectstore.ObjectMeta{}, objectstore.ErrPermissionDenied)
			return
		}
		var all []objectstore.ObjectMeta
		for object, err := range d.Store.List(ctx, options) {
			if err != nil {
				yield(object, err)
				return
			}
			all = append(all, object)
		}
		slices.SortFunc(all, func(a, b objectstore.ObjectMeta) int {
			return slices.Compare(strings.Split(string(a.Path), "/"), strings.Split(string(b.Path), "/"))
		})
		for _, object := range all {
			if !yield(object, nil) {
				return
			}
		}
	}
}

func TestAScanNeedsNeitherAnOrderOfListsNorTheRightToThem(t *testing.T) {
	for _, denied := range []bool{false, true} {
		e := newEnv(t, nil)
		var err error
		e.m, err = mirror.Open(t.Context(), dir, directoryOrder{e.remote, denied}, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{VFS: e.disk, WithoutRemoteScan: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []objectstore.Path{"a.txt", "data.csv", "data/x", "z.txt"} {
			e.put(path, "bytes")
		}
		e.unstore("a.txt")
		if result, err := e.m.Scan(t.Context()); err != nil || result.Removed != 1 || e.m.Handle().Contains("a.txt") {
			t.Errorf("denied %v: %+v, %v", denied, result, err)
		}
		e.close()
	}
}

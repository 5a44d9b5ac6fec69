package bucketdb

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// fewBatches returns small bundle sizes for tests.
func fewBatches() []int64 { return []int64{4, 16} }

// longLog pushes a database in the given number of batches, with bundles of 4 and 16.
func longLog(t *testing.T, batches int) (*stardust.DB, objectstore.Store) {
	t.Helper()
	store, db := newStore(), newDB(t)
	pushEach(t, db, store, batches, &PushOptions{Workers: 1, bundleSizes: fewBatches()})
	return db, store
}

// pushEach writes to a database and pushes it, the given number of times.
func pushEach(t *testing.T, db *stardust.DB, store objectstore.Store, batches int, options *PushOptions) {
	t.Helper()
	for i := range batches {
		put(t, db, fmt.Sprintf("f%d", i%7), fmt.Appendf(nil, "version %d of %d", i, batches))
		if report, err := Push(t.Context(), db, store, options); err != nil || report.Batches != 1 {
			t.Fatalf("%+v, %v", report, err)
		}
	}
}

func pathsUnder(t *testing.T, store objectstore.Store, prefix string) (paths []objectstore.Path) {
	t.Helper()
	for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, meta.Path)
	}
	return paths
}

// counting counts the GETs under a prefix.
func counting(store objectstore.Store, prefix string) (objectstore.Store, *atomic.Int64) {
	n := new(atomic.Int64)
	return storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Get && strings.HasPrefix(path.String(), prefix) {
			n.Add(1)
		}
		return storetest.Fault{}
	}}), n
}

// TestALongLogIsShort clones a log of 39 batches, bundled as 1-16, 17-32 and 33-36. That
// takes three bundle GETs and only a few batch GETs.
func TestALongLogIsShort(t *testing.T) {
	need.AlsoEncrypted(t)
	db, inner := longLog(t, 39)
	if got := pathsUnder(t, inner, batchlog.BundlePrefix); len(got) != 2+9 || got[0] != "bundles/00000000000000000001-00000000000000000004" {
		t.Errorf("bundles %q", got)
	}
	store, bundles := counting(inner, batchlog.BundlePrefix)
	store, batches := counting(store, batchlog.Prefix)
	path := filepath.Join(need.FastDir(t), "clone")
	report, err := Clone(t.Context(), store, path, &PullOptions{bundleSizes: fewBatches()})
	if err != nil || report.Batches != 39 {
		t.Fatalf("%+v, %v", report, err)
	}
	// The last batch of each bundle, the three after them, and the head for comparison.
	if bundles.Load() != 3 || batches.Load() > 3+3+2 {
		t.Errorf("%d GETs of bundles, %d of batches", bundles.Load(), batches.Load())
	}
	clone := openDB(t, path)
	mustEqual(t, db, clone)

	// A replica that is slightly behind uses the rest of a bundle, or no bundle.
	pushEach(t, db, inner, 19, &PushOptions{Workers: 1, bundleSizes: fewBatches()}) // to 58
	bundles.Store(0)
	if _, err := Pull(t.Context(), clone, store, &PullOptions{bundleSizes: fewBatches()}); err != nil {
		t.Fatal(err)
	}
	if n := bundles.Load(); n != 3 { // 37-40, 41-56 or its four
		t.Errorf("a pull of 40 to 58 took %d bundles", n)
	}
	mustEqual(t, db, clone)
}

// TestTheLogDoesInsteadOfABundle checks that a clone completes, and reports the problem,
// when a bundle is missing, truncated, altered, swapped, or from a newer version.
func TestTheLogDoesInsteadOfABundle(t *testing.T) {
	db, store := longLog(t, 10)
	_, foreign := longLog(t, 10)
	paths := pathsUnder(t, store, batchlog.BundlePrefix)
	if len(paths) != 2 {
		t.Fatalf("%q", paths)
	}
	whole, _, err := objectstore.ReadAll(t.Context(), store, paths[0])
	if err != nil {
		t.Fatal(err)
	}
	read := func(store objectstore.Store, path objectstore.Path) []byte {
		data, _, err := objectstore.ReadAll(t.Context(), store, path)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	flipped := slices.Clone(whole)
	flipped[len(flipped)/2] ^= 1
	newer := slices.Clone(whole)
	newer[3]++
	u, err := bucketformat.DecodeBundle(whole)
	if err != nil {
		t.Fatal(err)
	}
	u.Batches[1] = u.Batches[0]
	disordered, err := u.Encode()
	if err != nil {
		t.Fatal(err)
	}
	for what, data := range map[string][]byte{
		"missing": nil, "empty": {}, "cut": whole[:len(whole)-1], "altered": flipped, "newer": newer,
		"another": read(store, paths[1]), "foreign": read(foreign, paths[0]), "disordered": disordered, "a batch": read(store, batchlog.Path(1)),
	} {
		if err := store.Delete(t.Context(), paths[0]); err != nil {
			t.Fatal(err)
		}
		if data != nil {
			if _, err := store.Put(t.Context(), paths[0], objectstore.Bytes(data), nil); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(need.FastDir(t), "clone")
		var told []error
		_, err := Clone(t.Context(), store, path, &PullOptions{bundleSizes: fewBatches(), Problem: func(err error) { told = append(told, err) }})
		if err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		if data != nil && (len(told) != 1 || !strings.Contains(told[0].Error(), paths[0].String()) || !strings.Contains(told[0].Error(), "the log is read instead")) {
			t.Errorf("%s: told %v", what, told)
		}
		clone := openDB(t, path)
		mustEqual(t, db, clone)
		clone.Close()
		if data == nil {
			if _, err := store.Put(t.Context(), paths[0], objectstore.Bytes(whole), nil); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestABundleThatWasNotWrittenComesLater makes the store refuse bundles, then kills the
// process before it writes them. Pushes succeed, and a later one writes the missing
// bundles.
func TestABundleThatWasNotWrittenComesLater(t *testing.T) {
	inner, db := newStore(), newDB(t)
	store := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Put && strings.HasPrefix(path.String(), batchlog.BundlePrefix) {
			return storetest.Fault{Before: objectstore.ErrPermissionDenied}
		}
		return storetest.Fault{}
	}})
	var told []error
	options := &PushOptions{Workers: 1, bundleSizes: fewBatches(), Problem: func(err error) { told = append(told, err) }}
	pushEach(t, db, store, 9, options)
	if len(told) != 2 || !errors.Is(told[0], objectstore.ErrPermissionDenied) || !strings.Contains(told[0].Error(), "everything was pushed") {
		t.Errorf("told %v", told)
	}
	pushEach(t, db, inner, 3, options)
	if got := pathsUnder(t, inner, batchlog.BundlePrefix); len(got) != 3 || len(told) != 2 {
		t.Errorf("bundles %q, told %v", got, told)
	}
	mustEqual(t, db, mustClone(t, inner))
}

func TestAFastWriterLeavesNoBundleUnwritten(t *testing.T) {
	store := newStore()
	db := openLive(t, store, &LiveOptions{bundleSizes: []int64{2, 1024}, Every: time.Hour})
	const want = batchlog.MaxOverdueBundles + 3
	for i := range 2 * want {
		put(t, db.DB, fmt.Sprint(i), nil)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if got := len(pathsUnder(t, store, batchlog.BundlePrefix)); got != want {
		t.Errorf("%d bundles, want %d", got, want)
	}
}

// TestWritersThatNeverPollShortenTheLog checks commands: each opens, writes a little and closes.
func TestWritersThatNeverPollShortenTheLog(t *testing.T) {
	store, path := newStore(), filepath.Join(need.FastDir(t), "live")
	for i := range 8 {
		db := openLiveAt(t, store, path, &LiveOptions{bundleSizes: fewBatches(), Every: time.Hour})
		for j := range 3 {
			name := fmt.Sprint(i, "-", j)
			put(t, db.DB, name, []byte(name))
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	batches := len(pathsUnder(t, store, batchlog.Prefix))
	if got, want := len(pathsUnder(t, store, batchlog.BundlePrefix)), batches/4+batches/16; got != want {
		t.Errorf("%d batches have %d bundles, want %d", batches, got, want)
	}
	mustEqual(t, openLiveAt(t, store, path, nil).DB, mustClone(t, store))
}

// TestImageSnapshotsAreIgnoredAndCollected stores what no reader could use under the name of one.
func TestImageSnapshotsAreIgnoredAndCollected(t *testing.T) {
	db, store := longLog(t, 5)
	if _, err := store.Put(t.Context(), imagePath(3), objectstore.Bytes([]byte("SDs\x01")), nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, mustClone(t, store))
	if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Snapshots != 1 || report.Damaged != 0 {
		t.Errorf("check: %+v, %v", report, err)
	}
	if report := collectAll(t, store); report.Snapshots != 1 {
		t.Errorf("gc: %+v", report)
	}
}

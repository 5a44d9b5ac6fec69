package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// TestALittleContentTakesOneRequest checks that small content costs the writer one request
// and a follower one, besides the writer's check of the two batches before.
func TestALittleContentTakesOneRequest(t *testing.T) { synctest.Test(t, writeALittleContent) }

func writeALittleContent(t *testing.T) {
	inner := newStore()
	one, two := openLive(t, inner, nil), openLive(t, inner, nil)
	put(t, one.DB, "first", []byte("1"))
	mustSync(t, two)
	var mu sync.Mutex
	var calls []string
	watched := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, op+" "+string(path))
		return storetest.Fault{}
	}})
	setStore(one.live.bucket, watched)
	setStore(two.live.bucket, watched)
	put(t, one.DB, "little", noise.Bytes(1, mostInBatch/2))
	mustSync(t, two)
	slices.Sort(calls)
	want := []string{"get " + string(batchlog.Path(2)), "get " + string(batchlog.Path(3)), "head " + string(batchlog.Path(1)), "put " + string(batchlog.Path(2))}
	if !slices.Equal(calls, want) {
		t.Errorf("it took %q, want %q", calls, want)
	}
	calls = nil
	put(t, one.DB, "more", noise.Bytes(2, 2*mostInBatch))
	if len(calls) != 4 || len(pathsUnder(t, inner, bucket.PackPrefix)) != 1 {
		t.Errorf("more content took %q", calls)
	}
	mustSync(t, two)
	mustEqual(t, one.DB, two.DB)
}

// TestContentInTheLogIsReadFromBundles covers every kind of clone, and
// filling a partial file.
func TestContentInTheLogIsReadFromBundles(t *testing.T) {
	inner := newStore()
	db := pushedWith(t, inner, mostInBatch)
	if got := pathsUnder(t, inner, bucket.PackPrefix); len(got) > 1 {
		t.Fatalf("packs apart: %q", got)
	}
	store, batches := counting(inner, batchlog.Prefix)
	for name, options := range map[string]*PullOptions{"whole": {}, "of the past": {At: 60}, "lazy": {Keep: KeepRead}} {
		options.sizes, options.Problem = fewBatches(), func(err error) { t.Errorf("%s: %v", name, err) }
		batches.Store(0)
		path := filepath.Join(need.FastDir(t), "clone")
		if _, err := Clone(t.Context(), store, path, options); err != nil {
			t.Fatal(err)
		}
		clone := openDB(t, path)
		if _, err := Pull(t.Context(), clone, store, &PullOptions{Keep: KeepAll, sizes: fewBatches()}); err != nil {
			t.Fatal(err)
		}
		if n := batches.Load(); n > 58 {
			t.Errorf("%s: %d GETs of 58 batches", name, n)
		}
		mustEqual(t, db, clone)
	}
	if report, err := Check(t.Context(), inner, &CheckOptions{Read: true}); err != nil || report.Damaged != 0 || report.Packs < 50 {
		t.Errorf("check: %+v, %v", report, err)
	}
	if report, err := GC(t.Context(), inner, &GCOptions{Grace: -1}); err != nil || report.Packs != 0 {
		t.Errorf("gc: %+v, %v", report, err)
	}
}

// TestALazyFileReadsContentFromTheLog checks that content in the log is fetched on demand.
func TestALazyFileReadsContentFromTheLog(t *testing.T) {
	store := newStore()
	db := newDB(t)
	for i := range 5 {
		put(t, db, fmt.Sprint(i), fmt.Appendf(nil, "content %d", i))
		if _, err := Push(t.Context(), db, store, nil); err != nil {
			t.Fatal(err)
		}
	}
	lazy := openDB(t, cloneKeeping(t, store, KeepRead))
	f := mustFetch(t, lazy, store)
	defer f.Close()
	for i := range 5 {
		if got := string(content(t, lazy, fmt.Sprint(i))); got != fmt.Sprintf("content %d", i) {
			t.Errorf("file %d has %q", i, got)
		}
	}
}

// TestDamagedContentInTheLogIsNamed also checks that such damage in a bundle only costs
// time.
func TestDamagedContentInTheLogIsNamed(t *testing.T) {
	store, db := newStore(), newDB(t)
	pushEach(t, db, store, 4, &PushOptions{Workers: 1, sizes: fewBatches()})
	write := func(path objectstore.Path, data []byte) {
		t.Helper()
		if _, err := store.Put(t.Context(), path, objectstore.Bytes(data), nil); err != nil {
			t.Fatal(err)
		}
	}
	good := objects(t, store)
	damage := func(object []byte) []byte {
		at := bytes.Index(object, []byte("version 1 of"))
		if at < 0 {
			t.Fatalf("%q has no content", object)
		}
		object = slices.Clone(object)
		object[at] ^= 1
		return object
	}
	clone := func() (problems int, err error) {
		path := filepath.Join(need.FastDir(t), "clone")
		_, err = Clone(t.Context(), store, path, &PullOptions{sizes: fewBatches(), Problem: func(error) { problems++ }})
		if err == nil {
			mustEqual(t, db, openDB(t, path))
		}
		return problems, err
	}

	path := batchlog.Span{First: 1, Last: 4}.Path()
	bundle, err := bucketformat.DecodeBundle(good[path])
	if err != nil {
		t.Fatal(err)
	}
	bundle.Batches[1] = damage(bundle.Batches[1])
	wrong, err := bundle.Encode()
	if err != nil {
		t.Fatal(err)
	}
	write(path, wrong)
	if problems, err := clone(); err != nil || problems != 1 {
		t.Errorf("a wrong bundle: %d problems, %v", problems, err)
	}
	if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Damaged != 1 {
		t.Errorf("check of a wrong bundle: %+v, %v", report, err)
	}

	if err := store.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	write(batchlog.Path(2), damage(good[batchlog.Path(2)]))
	if _, err := clone(); !errors.Is(err, ErrDamaged) || !bytes.Contains([]byte(err.Error()), []byte(batchlog.Path(2))) {
		t.Errorf("a wrong batch: %v", err)
	}
	if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Damaged != 1 {
		t.Errorf("check of a wrong batch: %+v, %v", report, err)
	}
}

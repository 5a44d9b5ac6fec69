package bucketdb

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// interrupted stops a push just before its first batch, leaving packs behind.
func interrupted(t *testing.T, db *stardust.DB, store objectstore.Store) {
	t.Helper()
	_, err := Push(t.Context(), db, storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == objectstore.OpPut && strings.HasPrefix(path.String(), batchlog.Prefix) {
			return storetest.Fault{Before: errCut}
		}
		return storetest.Fault{}
	}}), small())
	if !errors.Is(err, errCut) {
		t.Fatal(err)
	}
}

// TestGCRemovesWhatNoBatchNames checks that GC removes only unreferenced objects that are
// old enough, and that a dry run only reports them.
func TestGCRemovesWhatNoBatchNames(t *testing.T) {
	need.AlsoEncrypted(t)
	now := time.Unix(1_700_000_000, 0)
	store := memory.New(&memory.Options{Now: func() time.Time { return now }})
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	named := pathsUnder(t, store, bucket.PackPrefix)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	left := len(pathsUnder(t, store, bucket.PackPrefix)) - len(named)
	if left == 0 {
		t.Fatal("nothing was left")
	}
	for _, other := range []objectstore.Path{bucket.PackPrefix + "somebody's", "probe-old"} {
		if _, err := store.Put(t.Context(), other, objectstore.Bytes([]byte("x")), nil); err != nil {
			t.Fatal(err)
		}
	}
	gc := func(options *GCOptions) GCReport {
		t.Helper()
		options.Now = func() time.Time { return now }
		report, err := GC(t.Context(), store, options)
		if err != nil {
			t.Fatal(err)
		}
		return *report
	}
	length := len(pathsUnder(t, store, "")) + 1 // the spare snapshot
	if r := gc(new(GCOptions)); r.Packs != 0 || int(r.Young) != left || int(r.Named) != len(named) || len(pathsUnder(t, store, "")) != length {
		t.Errorf("too early: %+v", r)
	}
	now = now.Add(25 * time.Hour)
	if r := gc(&GCOptions{DryRun: true}); int(r.Packs) != left || r.Bytes == 0 || len(pathsUnder(t, store, "")) != length {
		t.Errorf("a dry run: %+v", r)
	}
	if r := gc(new(GCOptions)); int(r.Packs) != left || r.Bytes == 0 {
		t.Errorf("after a day: %+v", r)
	}
	if got := pathsUnder(t, store, bucket.PackPrefix); len(got) != len(named)+1 { // plus a foreign one
		t.Errorf("%d packs are left, %d are named", len(got), len(named))
	}
	if got := pathsUnder(t, store, bucket.ProbePrefix); len(got) != 0 {
		t.Errorf("probes are left: %q", got)
	}
	batches := len(pathsUnder(t, store, batchlog.Prefix))
	if r := gc(new(GCOptions)); r.Packs != 0 || len(pathsUnder(t, store, batchlog.Prefix)) != batches {
		t.Errorf("again: %+v", r)
	}
	// Pushes, pulls and clones work across the horizon, even with a clock far in the past.
	clone := mustClone(t, store)
	options := small()
	options.Now = func() time.Time { return time.Unix(1_000_000_000, 0) }
	if _, err := Push(t.Context(), db, store, options); err != nil {
		t.Fatal(err)
	}
	if _, err := Pull(t.Context(), clone, store, nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, clone)
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestASlowPushLosesItsPacksAndNothingElse collects a push's packs just before its batch is
// written.
func TestASlowPushLosesItsPacksAndNothingElse(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	collected := int64(0)
	mustPush(t, db, &racing{Store: store, first: func() {
		report, err := GC(t.Context(), store, &GCOptions{Grace: -1})
		if err != nil {
			t.Error(err)
		}
		collected = report.Packs
	}})
	if collected == 0 {
		t.Error("no packs were collected")
	}
	mustEqual(t, db, mustClone(t, store))
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestGCLosesARace races GC against a push that refers to packs GC is about to delete.
func TestGCLosesARace(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	mustPush(t, db, &racing{Store: store, first: func() {
		// The packs exist, and the batch is written before the horizon.
		late := &racing{Store: store}
		late.first = func() { mustPush(t, db, store) }
		if report, err := GC(t.Context(), late, &GCOptions{Grace: -1}); err != nil || report.Packs == 0 {
			t.Errorf("%+v, %v", report, err)
		}
	}})
	mustEqual(t, db, mustClone(t, store))
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestGCDeletesNothingWhenItDoesNotKnow covers a log that is damaged or cannot be read or
// listed, so that GC cannot tell what is referenced.
func TestGCDeletesNothingWhenItDoesNotKnow(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	packs := len(pathsUnder(t, store, bucket.PackPrefix))
	for n := 0; ; n++ {
		script, calls := cutAfter(n, false)
		_, err := GC(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: script}), &GCOptions{DryRun: true})
		if err == nil && *calls <= n {
			break
		}
		if !errors.Is(err, errCut) {
			t.Fatalf("cut off after %d calls: %v", n, err)
		}
	}
	path := batchlog.Path(2)
	whole, _, err := objectstore.ReadAll(t.Context(), store, path)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1}); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path.String()) {
		t.Errorf("without a batch: %v", err)
	}
	if now := len(pathsUnder(t, store, bucket.PackPrefix)); now != packs {
		t.Errorf("%d packs of %d are left", now, packs)
	}
	if _, err := store.Put(t.Context(), path, objectstore.Bytes(whole), nil); err != nil {
		t.Fatal(err)
	}
	// GC can safely be interrupted anywhere, whether the request or the response is lost.
	for _, lost := range []bool{false, true} {
		for n := range 12 {
			script, _ := cutAfter(n, lost)
			_, _ = GC(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: script}), &GCOptions{Grace: -1, Workers: 1}) // it is cut off
			interrupted(t, db, store)
		}
	}
	mustPush(t, db, store)
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1}); err != nil {
		t.Fatal(err)
	}
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 0 {
		t.Errorf("%+v, %v", r, err)
	}
	mustEqual(t, db, mustClone(t, store))
}

// TestAPackBehindTheHorizonIsRefused checks that a pull rejects such a pack as a forged or
// lost batch.
func TestAPackBehindTheHorizonIsRefused(t *testing.T) {
	ahead := uint64(4_000_000_000_000)
	name := bucketformat.Name(ulid.MustNew(ahead, strings.NewReader("0123456789")))
	for what, test := range map[string]struct {
		last, next bucketformat.Batch
		want       string
	}{
		"before it": {bucketformat.Batch{Horizon: int64(ahead)}, bucketformat.Batch{Horizon: int64(ahead), Packs: []bucketformat.PackRef{{Name: name, Size: 1}}}, "before the horizon"},
		"back":      {bucketformat.Batch{Horizon: int64(ahead)}, bucketformat.Batch{Horizon: int64(ahead) - 1}, "moves the horizon backward"},
		"before":    {bucketformat.Batch{Horizon: int64(ahead) - 1}, bucketformat.Batch{Horizon: int64(ahead), Packs: []bucketformat.PackRef{{Name: name, Size: 1}}}, ""},
	} {
		err := bucket.New(newStore(), bucketformat.Identity{}).Follows(&batchlog.Batch{Batch: &test.last}, &batchlog.Batch{Batch: &test.next})
		if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestGCNeedsTheRightToDelete checks that the error names the object that GC may not
// delete.
func TestGCNeedsTheRightToDelete(t *testing.T) {
	store := newStore()
	db := newDB(t)
	put(t, db, "a", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	denied := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) storetest.Fault {
		if op == objectstore.OpDelete {
			return storetest.Fault{Before: objectstore.ErrPermissionDenied}
		}
		return storetest.Fault{}
	}})
	_, err := GC(context.Background(), denied, &GCOptions{Grace: -1})
	if !errors.Is(err, objectstore.ErrPermissionDenied) || !strings.Contains(err.Error(), bucket.PackPrefix) {
		t.Errorf("%v", err)
	}
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
}

// The packs of the lost batches may be the only copy of a partial file's content.
func TestGCRefusesALogThatEndsBeforeASnapshot(t *testing.T) {
	store, db := newStore(), newDB(t)
	put(t, db, "f", noise.Bytes(7, 900<<10))
	mustPush(t, db, store)
	_, err := store.Put(t.Context(), imagePath(1), objectstore.Bytes(nil), nil)
	if err := errors.Join(err, store.Delete(t.Context(), batchlog.Path(1))); err != nil {
		t.Fatal(err)
	}
	if report, err := GC(t.Context(), store, &GCOptions{Grace: -1}); !errors.Is(err, ErrDamaged) || report.Packs > 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

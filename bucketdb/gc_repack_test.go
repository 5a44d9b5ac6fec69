package bucketdb

import (
	"errors"
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// TestAPackOfSparedChunksGoesWithThem has one GC merge the packs of a forget that it spares, and the
// next take a base between the forget and the merge.
func TestAPackOfSparedChunksGoesWithThem(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	db, store := newDB(t), memory.New(&memory.Options{Now: func() time.Time { return now }})
	for i := range collect.MaxTiny + 1 {
		put(t, db, "a", noise.Bytes(uint64(i), 100))
		if _, err := Push(t.Context(), db, store, small()); err != nil {
			t.Fatal(err)
		}
	}
	put(t, db, "a", nil)
	forget(t, db, 1)
	mustPush(t, db, store)
	for _, want := range []int{1, 0} {
		now = now.Add(13 * time.Hour)
		if _, err := GC(t.Context(), store, nil); err != nil {
			t.Fatal(err)
		}
		if packs := objectsOf(t, store, bucket.PackPrefix); len(packs) != want {
			t.Fatalf("%d packs are left, want %d", len(packs), want)
		}
	}
	mustBeSound(t, store)
}

// The second GC spares the forget, and would merge the tiny packs that the first has deleted.
func TestAGCFollowsAKilledOneWithAShorterGrace(t *testing.T) {
	db, store := newDB(t), newStore()
	for i := range collect.MaxTiny + 1 {
		put(t, db, "a", noise.Bytes(uint64(i), 100))
		mustPush(t, db, store)
	}
	put(t, db, "a", []byte("stays"))
	forget(t, db, 1)
	mustPush(t, db, store)
	base := batchlog.Path(int64(len(objectsOf(t, store, batchlog.Prefix))))
	dying := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == "put" && path == base { // the tombstone that would make its base trusted
			return storetest.Fault{Before: errKilled}
		}
		return storetest.Fault{}
	}})
	report, err := GC(t.Context(), dying, &GCOptions{Grace: -1})
	if !errors.Is(err, errKilled) || report.Packs != collect.MaxTiny+1 {
		t.Fatalf("the first gc: %+v, %v", report, err)
	}
	report, err = GC(t.Context(), store, nil)
	if err != nil || report.Spared != 1 {
		t.Fatalf("the second gc: %+v, %v", report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

package bucketdb

import (
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore/memory"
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

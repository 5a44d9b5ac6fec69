package bucketdb

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// TestALongLogIsReadAheadAndAppliedInGroups clones a log with more batches than fit in one
// group. The first GET of a batch blocks until the next batch is requested.
func TestALongLogIsReadAheadAndAppliedInGroups(t *testing.T) {
	store := newStore()
	db := newDB(t)
	const group, pushes = 20, 50
	for i := range pushes {
		put(t, db, "file", fmt.Appendf(nil, "version %d", i))
		mustPush(t, db, store)
	}
	second := make(chan struct{})
	var reading atomic.Bool
	slow := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == objectstore.OpHead || !reading.Load() {
			return storetest.Fault{}
		}
		switch path {
		case batchlog.Path(1):
			<-second // a reader that does not read ahead blocks forever
		case batchlog.Path(2):
			close(second)
		}
		return storetest.Fault{}
	}})
	b, err := bucket.Open(t.Context(), slow)
	if err != nil {
		t.Fatal(err)
	}
	reading.Store(true)
	next := int64(1)
	for l, err := range b.Log.Range(t.Context(), 1, pushes) {
		if err != nil || l.Number != next {
			t.Fatalf("batch %d: %v", next, err)
		}
		if next++; next == 5 {
			break // the others end with the loop
		}
	}
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), store, path, &PullOptions{groupBatches: group}); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, openDB(t, path))
}

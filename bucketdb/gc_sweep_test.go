package bucketdb

import (
	"fmt"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestGCReadsEachBatchThatItExpiresOnce(t *testing.T) {
	db, inner := newDB(t), memory.New(nil)
	for night := range uint64(5) {
		put(t, db, fmt.Sprint("f", night%2), noise.Bytes(night, 100<<10))
		forget(t, db, 2)
		if _, err := Push(t.Context(), db, inner, nil); err != nil {
			t.Fatal(err)
		}
	}
	store, reads := counting(inner, batchlog.Prefix)
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1, DryRun: true}); err != nil {
		t.Fatal(err)
	}
	planning := reads.Swap(0)
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1})
	if err != nil || report.Batches < 5 || reads.Load() != planning+1 { // it asks for a new head before it writes
		t.Errorf("%d reads, %d in a dry run: %+v, %v", reads.Load(), planning, report, err)
	}
}

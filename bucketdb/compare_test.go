package bucketdb

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestAFileBetweenTwoBatchesGoesOn pulls into copies of a file made between pushes. A push
// sends all chunks before the rows that refer to them, so no batch ends where such a file
// does.
func TestAFileBetweenTwoBatchesGoesOn(t *testing.T) {
	store := newStore()
	db := newDB(t)
	var copies []string
	for i := range 6 {
		put(t, db, fmt.Sprintf("f%d", i), noise.Bytes(uint64(i), 1000))
		path := filepath.Join(need.FastDir(t), "copy")
		if _, err := CloneFile(t.Context(), db, path, nil); err != nil {
			t.Fatal(err)
		}
		copies = append(copies, path)
	}
	if report, err := Push(t.Context(), db, store, &PushOptions{batchChunks: 2}); err != nil || report.Batches < 3 {
		t.Fatalf("%+v, %v", report, err)
	}
	for _, path := range copies {
		other := openDB(t, path)
		if _, err := Pull(t.Context(), other, store, nil); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, db, other)
		other.Close()
	}
}

// TestTwoThatPushTheSameBothSucceed checks that identical pushes both succeed, although one
// loses the race.
func TestTwoThatPushTheSameBothSucceed(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	other := newDB(t)
	if _, err := Copy(t.Context(), db, other, nil); err != nil {
		t.Fatal(err)
	}
	mustPush(t, db, &racing{Store: store, first: func() { mustPush(t, other, store) }})
	mustEqual(t, db, mustClone(t, store))
}

// TestChunksThatNoPayloadListsAreNoDivergence pulls into a file whose only past is such chunks.
func TestChunksThatNoPayloadListsAreNoDivergence(t *testing.T) {
	store := newStore()
	db, other := newDB(t), newDB(t)
	put(t, db, "a", []byte("a"))
	put(t, db, "b", []byte("b"))
	mustPush(t, db, store)
	// The other replica had a chunk that has since been removed.
	draft := other.Replica().NewDraft()
	defer draft.Close()
	if err := draft.Apply(t.Context(), replica.Position{}, replica.Position{Chunk: 2}, new(replica.Rows).Pages()); err != nil {
		t.Fatal(err)
	}
	mustPull(t, other, store)
	mustEqual(t, db, other)
}

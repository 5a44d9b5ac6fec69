package bucketdb

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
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

// Rows are read ahead for a commit of thousands, in the hope that files name them in order.
func TestACloneOfManyFilesInAnyOrder(t *testing.T) {
	need.SlowUnderWine(t)
	store, db, files := newStore(), newDB(t), fstest.MapFS{}
	for i := range 2500 {
		files[fmt.Sprint("in/", i)] = &fstest.MapFile{Data: fmt.Append(nil, i)}
	}
	if _, err := db.Tree().Import(t.Context(), files, 0, nil); err != nil {
		t.Fatal(err)
	}
	var copies []stardust.NewNode
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(files))[:500] {
		digest := stardust.Digest(sha256.Sum256(fmt.Append(nil, i)))
		copies = append(copies, stardust.NewNode{Name: fmt.Sprint(i), Digest: &digest})
	}
	_, err := db.Tree().Create(copies...)
	if err == nil {
		_, err = Push(t.Context(), db, store, &PushOptions{batchChunks: 1000})
	}
	path := filepath.Join(need.FastDir(t), "clone")
	if err == nil {
		_, err = Clone(t.Context(), store, path, &PullOptions{groupBatches: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, openDB(t, path))
	put(t, db, copies[0].Name, []byte("new"))
	forget(t, db, 1)
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
}

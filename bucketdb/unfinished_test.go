package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// killPush ends a push after its first batch.
func killPush(t *testing.T, db *stardust.DB, store objectstore.Store) {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	options := small()
	options.Progress = func(p Progress) {
		if p.Batches > 0 {
			kill()
		}
	}
	if _, err := Push(ctx, db, store, options); !errors.Is(err, context.Canceled) {
		t.Fatalf("the push was not killed: %v", err)
	}
}

func TestAKilledPushMakesNobodyDiverged(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	other, follower := mustClone(t, store), mustClone(t, store)
	fill(t, db)
	killPush(t, db, store)
	mustPull(t, follower, store)
	put(t, other, "b", []byte("another's"))
	if report := mustPull(t, other, store); !report.Unpushed {
		t.Errorf("pull: %+v", report)
	}
	mustPush(t, other, store)
	mustPull(t, follower, store)
	mustBeReplica(t, other, follower)
	if report := collectAll(t, store); report.Packs == 0 {
		t.Errorf("the abandoned chunks stay: %+v", report)
	}
	mustBeReplica(t, other, mustClone(t, store))
}

// The second GC begins at the spare snapshot, and so after the batch that abandons the chunk.
func TestAbandonedChunksGoAfterAGCHasSparedThem(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	other := mustClone(t, store)
	abandoned := noise.Bytes(1, 1000)
	put(t, db, "b", abandoned)
	put(t, db, "c", noise.Bytes(2, 1000))
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := Push(ctx, db, store, &PushOptions{batchChunks: 1, Progress: func(p Progress) {
		if p.Batches > 0 {
			kill()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the push was not killed: %v", err)
	}
	put(t, other, "b", []byte("another's"))
	mustPush(t, other, store)
	isStored := func() bool {
		for _, data := range objectsOf(t, store, "") {
			if bytes.Contains(data, abandoned) {
				return true
			}
		}
		return false
	}
	report, err := GC(t.Context(), store, nil)
	if err != nil || !isStored() {
		t.Fatalf("within the grace period: %+v, %v", report, err)
	}
	report = collectAll(t, store)
	if isStored() {
		t.Errorf("the abandoned chunk stays: %+v", report)
	}
	mustBeReplica(t, other, mustClone(t, store))
}

func TestUnnamedFreesTheChunksOfAPushThatOthersWroteAfter(t *testing.T) {
	db, store := newDB(t), newStore()
	fill(t, db)
	killPush(t, db, store)
	live := openLive(t, store, nil)
	put(t, live.DB, "b", []byte("another's"))
	if report, err := live.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true}); err != nil || report.Chunks == 0 || report.LeftChunks != 1 {
		t.Fatalf("%+v, %v", report, err)
	}
	if report := collectAll(t, store); report.Packs == 0 {
		t.Errorf("gc: %+v", report)
	}
	mustBeReplica(t, live.DB, mustClone(t, store))
}

func TestAPushOfARevisionGoesOnAfterLaterChunksCameFirst(t *testing.T) {
	store, db, _ := twins(t, false)
	at := put(t, db, "a", []byte("a")).Revision
	put(t, db, "b", []byte("b"))
	put(t, db, "c", []byte("c"))
	var once sync.Once
	overtaken := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		_, isBatch := batchlog.Number(path)
		if op == objectstore.OpPut && isBatch {
			once.Do(func() { pushTwoChunks(t, db, store) })
		}
		return storetest.Fault{}
	}})
	must(t, errOf(Push(t.Context(), db, overtaken, &PushOptions{At: at})))
	end, _ := rowsOf(t, mustClone(t, store))
	if end.Transaction != at {
		t.Errorf("the bucket is at %+v, want revision %d", end, at)
	}
	mustPush(t, db, store)
	mustBeReplica(t, db, mustClone(t, store))
}

func TestNoBatchIsWrittenThatEndsBeforeItBegins(t *testing.T) {
	store, db, _ := twins(t, false)
	b, err := bucket.Open(t.Context(), store)
	must(t, err)
	options := new(PushOptions).normalize()
	log := b.NewWriter(options.Now, options.random)
	log.Last, err = b.Head(t.Context())
	must(t, err)
	batch := log.Next()
	batch.After.Chunk--
	if log.Append(t.Context(), batch) == nil {
		t.Error("the log took it")
	}
	mustBeReplica(t, db, mustClone(t, store))
}

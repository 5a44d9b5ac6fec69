package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// TestAKilledGCLeavesARevisionWholeOrForgotten kills a GC at each of its writes to the log: between
// two batches of moves, and before the tombstone that makes its base trusted.
func TestAKilledGCLeavesARevisionWholeOrForgotten(t *testing.T) {
	for writes, whole := range []bool{true, true, false, false} {
		db, store := newDB(t), newStore()
		var old stardust.Record
		names := []string{"a", "b", "c", "d", "e"} // more packs than one batch of moves has
		for i, name := range names {
			put(t, db, "kept "+name, noise.Bytes(uint64(i), 40_000))
			old = put(t, db, name, noise.Bytes(uint64(10+i), 40_000))
			mustPush(t, db, store)
		}
		for _, name := range names {
			put(t, db, name, nil)
		}
		forget(t, db, 1)
		mustPush(t, db, store)
		left := writes
		dying := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) (f storetest.Fault) {
			if op == objectstore.OpPut && strings.HasPrefix(string(path), batchlog.Prefix) {
				left--
			}
			if left < 0 {
				f.Before = errKilled
			}
			return f
		}})
		if _, err := GC(t.Context(), dying, &GCOptions{Grace: -1, Workers: 1, packSize: 1}); !errors.Is(err, errKilled) {
			t.Fatalf("the GC was not killed: %v", err)
		}
		path := filepath.Join(need.FastDir(t), "old")
		_, err := Clone(t.Context(), store, path, &PullOptions{At: old.Revision})
		if whole && (err != nil || !bytes.Equal(content(t, openDB(t, path), "a"), noise.Bytes(10, 40_000))) || !whole && !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("after %d writes: %v", writes, err)
		}
	}
}

func TestARevisionIsClonedFromABaseWithAbandonedChunks(t *testing.T) {
	store, one, other := twins(t, true)
	at, _ := rowsOf(t, one)
	for _, name := range []string{"a", "b", "c"} {
		put(t, one, name, []byte(name))
	}
	pushTwoChunks(t, one, store)
	collectAll(t, store)
	for i := range collect.MaxTiny + 1 {
		put(t, other, "a", noise.Bytes(uint64(i), 100))
		if _, err := Push(t.Context(), other, store, small()); err != nil {
			t.Fatal(err)
		}
	}
	if report, err := GC(t.Context(), store, nil); err != nil || report.Repacked == 0 {
		t.Fatalf("the chunks that have the abandoned numbers did not move: %+v, %v", report, err)
	}
	if _, err := Clone(t.Context(), store, filepath.Join(need.FastDir(t), "old"), &PullOptions{At: at.Transaction}); err != nil {
		t.Error(err)
	}
}

// TestAReloadThatStoppedWhereABatchEndsGoesOn leaves a file with the second chunk of the first
// batch, but not the first, which the log has forgotten since.
func TestAReloadThatStoppedWhereABatchEndsGoesOn(t *testing.T) {
	db, store, clone := newDB(t), newStore(), newDB(t)
	for _, name := range []string{"a", "b", "c", "d"} {
		put(t, db, name, []byte(name))
	}
	if _, err := Push(t.Context(), db, store, &PushOptions{batchChunks: 2}); err != nil {
		t.Fatal(err)
	}
	put(t, db, "a", []byte("another"))
	forget(t, db, 1)
	mustPush(t, db, store)
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := Pull(ctx, clone, store, &PullOptions{stepBytes: 1, Progress: func(p Progress) {
		if p.Chunks > 1 {
			kill()
		}
	}})
	if at, _ := rowsOf(t, clone); !errors.Is(err, context.Canceled) || at.Chunk != 2 {
		t.Fatalf("the pull stopped at %+v: %v", at, err)
	}
	mustPull(t, clone, store)
	mustBeReplica(t, db, clone)
}

func TestACloneOfTheLatestRevisionPushesAfterUnusedRows(t *testing.T) {
	write := func(to *memoryDB, text string, c change) {
		to.data[digest.Of([]byte(text))] = []byte(text)
		c.chunks, c.time = [][]byte{[]byte(text)}, time.Unix(1+to.at.Transaction, 0)
		to.write(&c)
	}
	for name, leaveRow := range map[string]func(*memoryDB){
		"a chunk": func(db *memoryDB) {
			write(db, "", change{forget: new(memoryForget)})
			write(db, "new", change{label: "b", skips: true})
		},
		"a payload": func(db *memoryDB) {
			write(db, "forgotten", change{unnamed: true})
			write(db, "", change{forget: &memoryForget{unnamed: true}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			store, empty := newStore(), newOracle().db
			db, clone := empty.clone(), empty.clone()
			db.gate = func(context.Context, string) error { return nil }
			clone.gate = db.gate
			write(db, "old", change{label: "a"})
			write(db, "new", change{overwrite: 1})
			leaveRow(db)
			must(t, newPusher(db, new(PushOptions).normalize()).run(t.Context(), store))
			options := &PullOptions{At: db.at.Transaction}
			must(t, newPuller(clone, options.normalize()).run(t.Context(), store))
			write(clone, "the clone's", change{label: "c"})
			must(t, newPusher(clone, new(PushOptions).normalize()).run(t.Context(), store))
		})
	}
}

func TestAPullOfTheFilesOwnRevisionLetsNoPushUndoAForget(t *testing.T) {
	db, store := newDB(t), newStore()
	var last stardust.Record
	for _, text := range []string{"first", "second", "third", "fourth"} {
		last = put(t, db, "f", []byte(text))
	}
	mustPush(t, db, store)
	other := mustClone(t, store)
	forget(t, db, 1)
	mustPush(t, db, store)
	forget(t, other, 3) // now both have the same position, but different rows
	must(t, errOf(Pull(t.Context(), other, store, &PullOptions{At: last.Revision})))
	forget(t, other, 2)
	_, err := Push(t.Context(), other, store, nil)
	if !errors.Is(err, ErrBehind) {
		t.Fatalf("the push: %v", err)
	}
	mustPull(t, other, store)
	mustBeReplica(t, db, other)
}

func TestAnEmptyFileIsToldToPullEvenAfterAForget(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "f", []byte("first"))
	put(t, db, "f", []byte("second"))
	forget(t, db, 1)
	mustPush(t, db, store)
	_, err := Push(t.Context(), newDB(t), store, nil)
	if !errors.Is(err, ErrBehind) || !strings.Contains(err.Error(), "pull first") {
		t.Errorf("the push: %v", err)
	}
}

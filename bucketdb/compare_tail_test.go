package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// twins returns a store and two replicas of its database, which may have forgotten.
func twins(t *testing.T, forgets bool) (store objectstore.Store, one, other *stardust.DB) {
	t.Helper()
	store, one = newStore(), newDB(t)
	put(t, one, "first", []byte("old"))
	put(t, one, "first", []byte("new"))
	if forgets {
		forget(t, one, 1)
	}
	mustPush(t, one, store)
	return store, one, mustClone(t, store)
}

// uploadUnnamed stores content without a name.
func uploadUnnamed(t *testing.T, db *stardust.DB, text string) {
	t.Helper()
	upload, err := db.Tree().Upload()
	if err != nil {
		t.Fatal(err)
	}
	defer upload.Close()
	if _, err := upload.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if _, err := upload.Finish(); err != nil {
		t.Fatal(err)
	}
}

// pushTwoChunks kills a push after its first batch.
func pushTwoChunks(t *testing.T, db *stardust.DB, store objectstore.Store) {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := Push(ctx, db, store, &PushOptions{batchChunks: 2, Progress: func(p Progress) {
		if p.Batches > 0 {
			kill()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the push was not killed: %v", err)
	}
}

func TestAnUnfinishedPushThatEndsAlikeIsStillAnothers(t *testing.T) {
	for _, forgets := range []bool{false, true} {
		store, one, other := twins(t, forgets)
		for i, db := range []*stardust.DB{one, other} {
			put(t, db, "a", fmt.Appendf(nil, "of file %d", i))
			put(t, db, "b", []byte("the same"))
			put(t, db, "c", []byte("the rest"))
		}
		pushTwoChunks(t, one, store)
		mustPush(t, other, store)
		mustBeReplica(t, other, mustClone(t, store))
	}
}

func TestPayloadsThatEndAlikeHaveStillDiverged(t *testing.T) {
	for _, forgets := range []bool{false, true} {
		store, one, other := twins(t, forgets)
		for i, db := range []*stardust.DB{one, other} {
			uploadUnnamed(t, db, fmt.Sprint("of file ", i))
			uploadUnnamed(t, db, "the same")
		}
		mustPush(t, one, store)
		if _, err := Push(t.Context(), other, store, nil); !errors.Is(err, ErrDiverged) {
			t.Errorf("forgets %v: %v", forgets, err)
		}
	}
}

func TestAForgetDropsNoPayloadThatTheFileNeverHad(t *testing.T) {
	store, one, other := twins(t, false)
	uploadUnnamed(t, one, "only in the bucket")
	mustPush(t, one, store)
	put(t, other, "a", []byte("under the same number"))
	put(t, other, "a", []byte("what stays"))
	forget(t, other, 1)
	if _, err := Push(t.Context(), other, store, nil); !errors.Is(err, ErrDiverged) {
		t.Errorf("push: %v", err)
	}
	mustBeReplica(t, one, mustClone(t, store))
}

// TestAForgetLeavesNoChunkOfAnUnfinishedPush pushes a file that has skipped the number of a chunk in
// the log. The rows are in memory, where that is easy to arrange.
func TestAForgetLeavesNoChunkOfAnUnfinishedPush(t *testing.T) {
	store, shared := newStore(), newOracle().db
	shared.journalLimit = 10
	file := func(changes ...change) *memoryDB {
		db := shared.clone()
		db.gate = func(context.Context, string) error { return nil }
		for i, c := range changes {
			for _, data := range c.chunks {
				db.data[digest.Of(data)] = data
			}
			c.time = time.Unix(0, int64(1+i))
			db.write(&c)
		}
		return db
	}
	push := func(db *memoryDB) {
		if err := newPusher(db, new(PushOptions).normalize()).run(t.Context(), store); err != nil {
			t.Fatal(err)
		}
	}
	unfinished := file(change{chunks: [][]byte{[]byte("another's")}, unnamed: true})
	unfinished.payloads, unfinished.at.Payload = nil, 0
	push(unfinished)
	db := file(change{chunks: [][]byte{[]byte("old")}, skips: true}, change{chunks: [][]byte{[]byte("new")}, overwrite: 1}, change{forget: new(memoryForget)})
	push(db)
	clone := file()
	if err := newPuller(clone, new(PullOptions).normalize()).run(t.Context(), store); err != nil || !clone.equal(db.tables()) {
		t.Errorf("the clone has the chunks %v, the file %v: %v", clone.chunks, db.chunks, err)
	}
}

func TestABookmarkAtAnUnfinishedPushProvesWhatCameBefore(t *testing.T) {
	store, one, other := twins(t, false)
	uploadUnnamed(t, one, "what the other forgets")
	mustPush(t, one, store)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		put(t, one, name, []byte(name))
	}
	pushTwoChunks(t, one, store)
	mustPull(t, other, store)
	pushTwoChunks(t, one, store)
	put(t, other, "own", []byte("own"))
	if _, err := other.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Unnamed: true}); err != nil {
		t.Fatal(err)
	}
	mustPush(t, other, store)
	mustBeReplica(t, other, mustClone(t, store))
}

func TestAPullKeepsAPayloadThatTheBucketHasUnderOtherChunkRows(t *testing.T) {
	for _, forgets := range []bool{false, true} {
		store, one, other := twins(t, forgets)
		for _, name := range []string{"a", "b", "c"} {
			put(t, one, name, []byte(name))
		}
		pushTwoChunks(t, one, store)
		third := mustClone(t, store)
		mustPush(t, third, store)
		uploadUnnamed(t, third, "the same")
		put(t, other, "named", []byte("the same"))
		put(t, other, "later", []byte("later"))
		mustPush(t, other, store)
		mustPull(t, third, store)
		mustHavePayload(t, third, "the same")
		mustBeReplica(t, other, third)

		put(t, third, "again", []byte("the same"))
		mustPush(t, third, store)
		mustBeReplica(t, third, mustClone(t, store))
	}
}

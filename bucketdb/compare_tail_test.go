package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stardustdb/stardust"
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

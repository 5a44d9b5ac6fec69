package bucketdb

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stardustdb/stardust/internal/db/replica"
)

func TestAPullDropsNoPayloadThatTheLogNeverHad(t *testing.T) {
	store, one, other := newStore(), newDB(t), newDB(t)
	uploadUnnamed(t, other, "only in the file")
	uploadUnnamed(t, one, "under the same number")
	mustPush(t, one, store)
	put(t, one, "a", []byte("old"))
	put(t, one, "a", []byte("new"))
	forget(t, one, 1)
	mustPush(t, one, store)
	if _, err := Pull(t.Context(), other, store, nil); !errors.Is(err, ErrDiverged) {
		t.Errorf("pull: %v", err)
	}
}

func TestTheLastCommonBatchIsFoundAfterForgottenOnes(t *testing.T) {
	store, db, _ := twins(t, true)
	overwrite := func(times int) {
		for i := range times {
			put(t, db, "a", fmt.Appendf(nil, "%d of %d", i, times))
			forget(t, db, 2)
			mustPush(t, db, store)
		}
	}
	overwrite(12)
	behind := mustClone(t, store)
	forget(t, behind, 1)
	marks, err := behind.Replica().Bookmarks()
	if err == nil {
		err = behind.Replica().SetBookmark(replica.Bookmark{Place: marks[0].Place})
	}
	if err != nil {
		t.Fatal(err)
	}
	overwrite(3)
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

package bucketdb

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestNoWriteToABucketThatWentBackIsAcknowledged(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		for _, store := range []objectstore.Store{newStore(), memory.New(nil)} {
			db := openLive(t, store, nil)
			put(t, db.DB, "kept", []byte("1"))
			restore := backUp(t, store)
			put(t, db.DB, "lost", []byte("2"))
			restore()
			if replaced {
				put(t, openLive(t, store, nil).DB, "more", []byte("3"))
			}
			_, err := db.Tree().Create(stardust.NewNode{Name: "next"})
			if !isCode(err, CodeNotWritten) || !errors.Is(err, ErrDamaged) {
				t.Fatalf("with another's batch %v: %v", replaced, err)
			}
			if !replaced {
				mustPush(t, db.DB, store)
				mustEqual(t, db.DB, mustClone(t, store))
			}
		}
	}
}

// One machine refills a log that went back, and the other's next batch happens to begin at the same position.
func TestARepairDoesNotJoinTwoHistories(t *testing.T) {
	store, dir := newStore(), need.FastDir(t)
	writers := []*liveWriter{{path: filepath.Join(dir, "refilled")}, {path: filepath.Join(dir, "lost")}}
	refilled, lost := openLiveAt(t, store, writers[0].path, nil), openLiveAt(t, store, writers[1].path, nil)
	restore := backUp(t, store)
	must(t, errors.Join(write(lost.DB, "a"), write(lost.DB, "b"), lost.Close()))
	beyond := objects(t, store)[batchlog.Path(2)]
	restore()
	must(t, errors.Join(write(refilled.DB, "c"), refilled.Close()))
	must(t, errOf(store.Put(t.Context(), batchlog.Path(2), objectstore.Bytes(beyond), nil)))
	recoverFrom(t, store, writers)
	newDeployment(t, store).mustServe("a", "b", "c")
}

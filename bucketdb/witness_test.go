package bucketdb

import (
	"errors"
	"testing"

	"github.com/stardustdb/stardust"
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

package bucketdb

import (
	"crypto/sha256"
	"errors"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

func TestAReplayCarriesPayloadsThatNobodyHasForgotten(t *testing.T) {
	for _, commits := range []bool{false, true} {
		db, store := newDB(t), newStore()
		put(t, db, "first", []byte("first"))
		uploadUnnamed(t, db, "erased there")
		mustPush(t, db, store)
		other := mustClone(t, store)
		erased := put(t, other, "secret", []byte("erased there")).Digest
		must(t, errOf(other.Erase(t.Context(), "secret", nil)))
		mustPush(t, other, store)
		collectAll(t, store)
		uploadUnnamed(t, db, "kept by its digest")
		if commits {
			put(t, db, "index", []byte("a digest"))
		}
		path := db.Replica().Path()
		must(t, db.Close())
		report, err := Replay(t.Context(), path, store, nil)
		if err != nil || !report.Superseded {
			t.Fatalf("%+v, %v", report, err)
		}
		mustPush(t, openDB(t, path), store)
		clone := mustClone(t, store)
		mustHavePayload(t, clone, "kept by its digest")
		if errOf(clone.Tree().Manifest(erased)) == nil {
			t.Error("what the other side erased is back")
		}
	}
}

func TestASuccessorMustHaveEveryPayload(t *testing.T) {
	old, successor := newDB(t), newDB(t)
	uploadUnnamed(t, old, "only here")
	for _, want := range []bool{false, true} {
		has, err := hasPayloads(t.Context(), old, successor, []stardust.Digest{sha256.Sum256([]byte("only here"))})
		if err != nil || has != want {
			t.Errorf("%v, %v", has, err)
		}
		uploadUnnamed(t, successor, "only here")
	}
}

func TestAPullKeepsAPayloadWhoseRowAnotherWriterUsedAndForgot(t *testing.T) {
	for _, variant := range []string{"", "pushed", "collected", "pushed, collected"} {
		_, behind, store := contentBeforeAPurgedFile(t, "without a name")
		other := mustClone(t, store)
		for _, text := range []string{"third", "fourth", "fifth"} {
			put(t, other, "e", []byte(text))
		}
		if strings.Contains(variant, "pushed") {
			mustPush(t, other, store)
		}
		forget(t, other, 1)
		mustPush(t, other, store)
		if strings.Contains(variant, "collected") {
			collectAll(t, store)
		}
		for _, err := range []error{errOf(Pull(t.Context(), behind, store, nil)), errOf(Copy(t.Context(), other, behind, nil))} {
			if !errors.Is(err, ErrDiverged) {
				t.Errorf("%s: %v", variant, err)
			}
		}
		path := behind.Replica().Path()
		must(t, behind.Close(), errOf(Replay(t.Context(), path, store, nil)))
		mustHavePayload(t, openDB(t, path), "without a name")
	}
}

func TestACacheKeepsAPayloadThatTheBucketHasLost(t *testing.T) {
	for _, newer := range []bool{false, true} {
		b := newCachedBucket(t, "first")
		restore := backUp(t, b.store)
		r := b.open(false)
		uploadUnnamed(t, r.DB, "kept by its digest")
		must(t, r.Close())
		restore()
		must(t, b.open(true).Close())
		if newer {
			b.write("newer")
		}
		b.mustFind(1)
		must(t, errOf(b.cache.Resend(t.Context(), b.store)))
		mustHavePayload(t, mustClone(t, b.store), "kept by its digest")
		b.mustFind(0)
	}
}

func TestACommitOfWhichEachSideForgotAnotherPartIsStillCommon(t *testing.T) {
	db, behind, store := newDB(t), newDB(t), newStore()
	put(t, db, "stays", []byte("0"))
	one, two := put(t, db, "one", []byte("1")), put(t, db, "two", []byte("2"))
	b := db.Tree().NewBatch(&stardust.BatchOptions{Separable: true})
	must(t, b.Delete("one", nil), b.Delete("two", nil), errOf(b.Commit()), errOf(Copy(t.Context(), db, behind, nil)))
	must(t, errOf(behind.ForgetVersions(t.Context(), []stardust.Record{one})), errOf(db.ForgetVersions(t.Context(), []stardust.Record{two})))
	put(t, db, "later", []byte("3"))
	mustPush(t, db, store)
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

func TestAPushToASecondBucketKeepsRowsThatTheFileNeverHad(t *testing.T) {
	for name, c := range map[string]struct {
		unnamed []string
		erases  bool
		want    error
	}{
		"other chunks":           {want: ErrDiverged},
		"an unnamed payload":     {unnamed: []string{"without a name"}, erases: true, want: ErrDiverged},
		"only forgotten content": {erases: true},
	} {
		t.Run(name, func(t *testing.T) {
			_, behind, first := contentBeforeAPurgedFile(t, c.unnamed...)
			other, second := mustClone(t, first), newStore()
			mustPush(t, behind, second)
			put(t, other, "e", []byte("third"))
			put(t, other, "e", []byte("fourth"))
			if c.erases {
				must(t, errOf(other.Erase(t.Context(), "e", nil)))
			}
			put(t, other, "f", []byte("fifth"))
			if err := errOf(Push(t.Context(), other, second, nil)); !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
			clone := mustClone(t, second)
			mustBeWhole(t, clone)
			for _, text := range c.unnamed {
				mustHavePayload(t, clone, text)
			}
		})
	}
}

func TestACloneTellsASecondBucketOfAForgottenPayload(t *testing.T) {
	db, first, second := newDB(t), newStore(), newStore()
	uploadUnnamed(t, db, "without a name")
	put(t, db, "a", []byte("first"))
	mustPush(t, db, second)
	must(t, errOf(db.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true})))
	mustPush(t, db, first)
	mustPush(t, mustClone(t, first), second)
	mustBeReplica(t, db, mustClone(t, second))
}

func TestABookmarkDoesNotVouchForABucketThatWentBack(t *testing.T) {
	db, behind, store := newDB(t), newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	restore := backUp(t, store)
	uploadUnnamed(t, db, "without a name")
	put(t, db, "b", []byte("second"))
	put(t, db, "c", []byte("first"))
	must(t, errOf(Copy(t.Context(), db, behind, nil)))
	must(t, errOf(db.Purge(t.Context(), []string{"/b"}, nil)))
	at := put(t, db, "d", []byte("first")).Revision
	must(t, errOf(Push(t.Context(), db, store, &PushOptions{At: at})))

	// This clone never has the payload, and uses its row for content that it then erases.
	other := mustClone(t, store)
	put(t, other, "e", []byte("third"))
	put(t, other, "e", []byte("fourth"))
	must(t, errOf(other.Erase(t.Context(), "e", nil)))
	put(t, other, "f", []byte("fifth"))

	restore()
	mustPush(t, behind, store)
	err := errOf(Push(t.Context(), other, store, nil))
	if !errors.Is(err, ErrDiverged) {
		t.Errorf("push: %v", err)
	}
	mustHavePayload(t, mustClone(t, store), "without a name")

	path := other.Replica().Path()
	must(t, other.Close(), errOf(Replay(t.Context(), path, store, nil)))
	mustPush(t, openDB(t, path), store)
	clone := mustClone(t, store)
	mustHavePayload(t, clone, "without a name")
	mustHavePayload(t, clone, "fifth")
}

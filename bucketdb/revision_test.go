package bucketdb

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// TestAPushStopsAtARevision pushes a history piece by piece: each time the bucket has
// that revision and nothing later, not even content.
func TestAPushStopsAtARevision(t *testing.T) {
	for name, push := range map[string]func(t *testing.T, db *stardust.DB, at int64) (*Report, func() *stardust.DB, error){
		"bucket": func() func(t *testing.T, db *stardust.DB, at int64) (*Report, func() *stardust.DB, error) {
			store := newStore()
			return func(t *testing.T, db *stardust.DB, at int64) (*Report, func() *stardust.DB, error) {
				options := small()
				options.At = at
				report, err := Push(t.Context(), db, store, options)
				return report, func() *stardust.DB { return mustClone(t, store) }, err
			}
		}(),
		"file": func() func(t *testing.T, db *stardust.DB, at int64) (*Report, func() *stardust.DB, error) {
			var to *stardust.DB
			return func(t *testing.T, db *stardust.DB, at int64) (*Report, func() *stardust.DB, error) {
				if to == nil {
					to = newDB(t)
				}
				report, err := Copy(t.Context(), db, to, &PullOptions{At: at})
				return report, func() *stardust.DB { return to }, err
			}
		}(),
	} {
		t.Run(name, func(t *testing.T) {
			db := newDB(t)
			for i := range 9 {
				put(t, db, fmt.Sprintf("f%d", i), noise.Bytes(uint64(i), 20<<10))
			}
			end, rows := rowsOf(t, db)
			for i := range 3 {
				last := 3 * (i + 1)
				at := rows.Records[last-1].ID
				report, clone, err := push(t, db, at)
				if err != nil || report.Revision != at || report.Transactions != 3 || report.Chunks != 3 {
					t.Fatalf("at %d: %+v, %v", at, report, err)
				}
				other := clone()
				reached, got := rowsOf(t, other)
				if reached.Transaction != at || len(got.Chunks) != last || len(got.Payloads) != last {
					t.Errorf("at %d the replica is at %+v with %d chunks", at, reached, len(got.Chunks))
				}
				mustBeWhole(t, other)
			}
			if _, _, err := push(t, db, end.Transaction+1); !errors.Is(err, stardust.StatusNotFound) {
				t.Errorf("a revision that is not there: %v", err)
			}
			if _, _, err := push(t, db, 2); !errors.Is(err, stardust.StatusConflict) {
				t.Errorf("a revision that lies behind: %v", err)
			}
			if _, _, err := push(t, db, -1); !errors.Is(err, stardust.StatusInvalidArgument) {
				t.Errorf("a negative one: %v", err)
			}
			if _, clone, err := push(t, db, 0); err != nil {
				t.Error(err)
			} else {
				mustEqual(t, db, clone())
			}
		})
	}
}

// TestTagsTravel checks that tags, including moved and deleted ones, replicate with their
// history: through a bucket, by a pull, and from file to file.
func TestTagsTravel(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	end, _ := rowsOf(t, db)
	tag := func(name string, revision int64) {
		t.Helper()
		if err := db.SetTag(t.Context(), name, revision); err != nil {
			t.Fatal(err)
		}
	}
	tag("first", 2)
	tag("middle", end.Transaction/2)
	tag("gone", 3)
	mustPush(t, db, store)
	clone := mustClone(t, store)
	path := filepath.Join(need.FastDir(t), "file")
	if _, err := CloneFile(t.Context(), db, path, nil); err != nil {
		t.Fatal(err)
	}
	file := openDB(t, path)
	same := func(when string) {
		t.Helper()
		want, err := db.Tags()
		if err != nil {
			t.Fatal(err)
		}
		for name, other := range map[string]*stardust.DB{"clone": clone, "file": file} {
			if got, err := other.Tags(); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: the %s has the tags %v, want %v: %v", when, name, got, want, err)
			}
		}
	}
	same("cloned")
	tag("middle", end.Transaction/2+1)
	tag("new", end.Transaction)
	if err := db.RemoveTag(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	mustPush(t, db, store)
	if _, err := Pull(t.Context(), clone, store, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := Copy(t.Context(), db, file, nil); err != nil {
		t.Fatal(err)
	}
	same("pulled")
	// A tag set on the clone replicates in the other direction.
	if err := clone.SetTag(t.Context(), "theirs", 1); err != nil {
		t.Fatal(err)
	}
	mustPush(t, clone, store)
	for _, other := range []*stardust.DB{db, file} {
		if _, err := Pull(t.Context(), other, store, nil); err != nil {
			t.Fatal(err)
		}
	}
	same("pushed back")
	if revision, err := (*core.DB)(file).TagRevision("theirs"); err != nil || revision != 1 {
		t.Errorf("%d, %v", revision, err)
	}
}

func TestARevisionHasTheChunksOfEarlierPayloadsWithoutAName(t *testing.T) {
	db, store := newDB(t), newStore()
	uploadUnnamed(t, db, "the only chunk")
	empty := put(t, db, "empty", nil)
	put(t, db, "later", []byte("not pushed"))
	if _, err := Push(t.Context(), db, store, &PushOptions{At: empty.Revision}); err != nil {
		t.Fatal(err)
	}
	mustBeWhole(t, mustClone(t, store))
}

// contentAfterItsRevision returns a file, its bucket, and a replica of it with a payload without a
// name. The bucket got the next revision and a forget first, and that payload in a later batch.
func contentAfterItsRevision(t *testing.T) (db, behind *stardust.DB, store objectstore.Store, at int64) {
	t.Helper()
	db, behind, store = newDB(t), newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	put(t, db, "a", []byte("second"))
	mustPush(t, db, store)
	uploadUnnamed(t, db, "without a name")
	_, err := Copy(t.Context(), db, behind, nil)
	if err != nil {
		t.Fatal(err)
	}
	at = put(t, db, "b", []byte("second")).Revision
	forget(t, db, 2)
	_, err = Push(t.Context(), db, store, &PushOptions{At: at})
	if err != nil {
		t.Fatal(err)
	}
	put(t, db, "c", []byte("later"))
	return db, behind, store, at
}

func TestAPullOfARevisionKeepsContentWithoutAName(t *testing.T) {
	db, behind, store, at := contentAfterItsRevision(t)
	mustPush(t, db, store)
	report, err := Pull(t.Context(), behind, store, &PullOptions{At: at})
	if err != nil || report.Revision != at {
		t.Fatalf("%+v, %v", report, err)
	}
	mustHavePayload(t, behind, "without a name")
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

func TestAPullRefusesARevisionThatWasForgottenBeforeItsContentCame(t *testing.T) {
	db, behind, store, at := contentAfterItsRevision(t)
	forget(t, db, 1)
	mustPush(t, db, store)
	_, err := Pull(t.Context(), behind, store, &PullOptions{At: at})
	if !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("pull: %v", err)
	}
	mustHavePayload(t, behind, "without a name")
	_, err = Clone(t.Context(), store, filepath.Join(need.FastDir(t), "clone"), &PullOptions{At: at})
	if err != nil {
		t.Errorf("clone: %v", err)
	}
}

func TestACopyOfARevisionKeepsContentWithoutAName(t *testing.T) {
	db, behind, _, at := contentAfterItsRevision(t)
	forget(t, behind, 1) // so it must take the whole state
	report, err := Copy(t.Context(), db, behind, &PullOptions{At: at})
	if err != nil || report.Revision != at {
		t.Fatalf("%+v, %v", report, err)
	}
	mustHavePayload(t, behind, "without a name")
	_, err = Copy(t.Context(), db, behind, nil)
	if err != nil {
		t.Fatal(err)
	}
	mustBeReplica(t, db, behind)
}

func mustHavePayload(t *testing.T, db *stardust.DB, text string) {
	t.Helper()
	at, rows := rowsOf(t, db)
	if !slices.ContainsFunc(rows.Payloads, func(p replica.Payload) bool { return p.Digest == digest.Of([]byte(text)) }) {
		t.Errorf("the file is at %+v, and lacks the payload %q", at, text)
	}
	mustBeWhole(t, db)
}

// contentBeforeAPurgedFile returns a file, its bucket, and a replica of it whose last payload the
// file has purged. A push stopped at a later revision, and so before that payload and the texts,
// which have no name.
func contentBeforeAPurgedFile(t *testing.T, texts ...string) (db, behind *stardust.DB, store objectstore.Store) {
	t.Helper()
	db, behind, store = newDB(t), newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	for _, text := range texts {
		uploadUnnamed(t, db, text)
	}
	put(t, db, "b", []byte("second"))
	put(t, db, "c", []byte("first"))
	_, err := Copy(t.Context(), db, behind, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Purge(t.Context(), []string{"/b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	at := put(t, db, "d", []byte("first")).Revision
	_, err = Push(t.Context(), db, store, &PushOptions{At: at})
	if err != nil {
		t.Fatal(err)
	}
	return db, behind, store
}

func TestAPullKeepsContentWithoutANameBeforeAPurgedFile(t *testing.T) {
	db, behind, store := contentBeforeAPurgedFile(t, "without a name")
	_, err := Pull(t.Context(), behind, store, nil)
	if !errors.Is(err, ErrDiverged) {
		t.Errorf("pull: %v", err)
	}
	mustHavePayload(t, behind, "without a name")
	own, _ := rowsOf(t, behind)
	_, err = Pull(t.Context(), behind, store, &PullOptions{At: own.Transaction})
	if err != nil {
		t.Errorf("pull of the file's own revision: %v", err)
	}
	mustHavePayload(t, behind, "without a name")
	mustPush(t, db, store)
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

func TestAPullKeepsContentWithoutANameWhoseRowIsUsedAgain(t *testing.T) {
	_, behind, store := contentBeforeAPurgedFile(t, "without a name")
	other := mustClone(t, store)
	put(t, other, "e", []byte("third"))
	put(t, other, "f", []byte("fourth"))
	mustPush(t, other, store)
	_, err := Pull(t.Context(), behind, store, nil)
	if !errors.Is(err, ErrDiverged) {
		t.Errorf("pull: %v", err)
	}
	mustHavePayload(t, behind, "without a name")
	uploadUnnamed(t, other, "without a name")
	mustPush(t, other, store)
	mustPull(t, behind, store)
	mustBeReplica(t, other, behind)
}

func TestAPullDropsAPurgedFileThatTheBucketNeverHad(t *testing.T) {
	db, behind, store := contentBeforeAPurgedFile(t)
	mustPull(t, behind, store)
	mustBeWhole(t, behind)
	mustPush(t, db, store)
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

func TestAPullDropsContentWithoutANameThatTheBucketHasForgotten(t *testing.T) {
	db, behind, store := contentBeforeAPurgedFile(t, "without a name")
	_, err := db.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true})
	if err != nil {
		t.Fatal(err)
	}
	mustPush(t, db, store)
	mustPull(t, behind, store)
	mustBeReplica(t, db, behind)
}

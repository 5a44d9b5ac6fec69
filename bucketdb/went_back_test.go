package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// backUp returns a function that puts a store back to what it has now.
func backUp(t *testing.T, store objectstore.Store) (restore func()) {
	t.Helper()
	then := objects(t, store)
	return func() {
		var err error
		for path := range objects(t, store) {
			err = errors.Join(err, store.Delete(t.Context(), path))
		}
		for path, data := range then {
			_, failed := store.Put(t.Context(), path, objectstore.Bytes(data), nil)
			err = errors.Join(err, failed)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhatARestoredBucketLacksIsNotEvicted(t *testing.T) {
	for name, size := range map[string]int{"in a pack": 1 << 20, "in the log": 20 << 10} {
		t.Run(name, func(t *testing.T) {
			store, path := memory.New(nil), filepath.Join(need.FastDir(t), "live")
			mustPush(t, newDB(t), store)
			restore, live := backUp(t, store), openLiveAt(t, store, path, &LiveOptions{Keep: KeepRead})
			want := noise.Bytes(1, size)
			put(t, live.DB, "first", noise.Bytes(2, size))
			put(t, live.DB, "only", want)
			if err := live.Close(); err != nil {
				t.Fatal(err)
			}
			restore()
			db := openDB(t, path)
			pull := func() (problem error) {
				if _, err := Pull(t.Context(), db, store, &PullOptions{Keep: 1, Problem: func(err error) { problem = err }}); err != nil {
					t.Fatal(err)
				}
				return problem
			}
			if pull() == nil || !bytes.Equal(content(t, db, "only"), want) {
				t.Fatal("the pull did not say that it kept the content")
			}
			mustPush(t, db, store) // into other packs
			if problem := pull(); problem != nil {
				t.Fatal(problem)
			}
			if _, err := readFile(db, "only"); !status.HasCode(err, stardust.CodeNotLocal) {
				t.Errorf("content that the bucket has again was not evicted: %v", err)
			}
			defer mustFetch(t, db, store).Close()
			if !bytes.Equal(content(t, db, "only"), want) {
				t.Error("wrong content")
			}
		})
	}
}

func TestALiveDatabaseStopsWritingToARestoredBucket(t *testing.T) {
	store := memory.New(nil)
	db := openLive(t, store, nil)
	older := backUp(t, store)
	put(t, db.DB, "a", []byte("a"))
	whole := backUp(t, store)
	for _, step := range []struct {
		name string
		do   func()
		want error
	}{
		{"intact", func() {}, nil},
		{"older", older, ErrDamaged},
		{"another's batch in the place of ours", func() { put(t, openLive(t, store, nil).DB, "b", nil) }, ErrDamaged},
		{"brought back", whole, nil},
	} {
		step.do()
		_, looked := db.live.pollOnce(t.Context())
		if _, err := db.Tree().Put("a", strings.NewReader("a"), nil); !errors.Is(looked, step.want) || !errors.Is(err, step.want) {
			t.Errorf("%s: the poll says %v, a write %v", step.name, looked, err)
		}
	}
}

func TestAReplicaStartsNoDatabaseAtAWrongURL(t *testing.T) {
	store, wrong := memory.New(nil), memory.New(nil)
	mustPush(t, newDB(t), store)
	if _, err := Open(t.Context(), wrong, cloneKeeping(t, store, KeepAll), nil); !errors.Is(err, ErrNoDatabase) || len(objects(t, wrong)) > 0 {
		t.Errorf("%v; %d objects were written", err, len(objects(t, wrong)))
	}
}

func TestFollowEndsWhenItsFileIsMovedAway(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	path := filepath.Join(need.FastDir(t), "db")
	err := Follow(t.Context(), openDB(t, path), memory.New(nil), &FollowOptions{
		Sleep: func(context.Context, time.Duration) error { return os.Rename(path, path+".old") },
	})
	if !errors.Is(err, container.ErrMoved) {
		t.Error(err)
	}
	if err := os.Rename(path+".old", path); err != nil {
		t.Fatal(err)
	}
}

func TestABatchThatIsLostBetweenTwoPollsIsNoticed(t *testing.T) {
	store := memory.New(nil)
	db := openLive(t, store, nil)
	put(t, db.DB, "lost", nil)
	lost := batchlog.Path(db.live.follower.lastBatchNumber())
	put(t, db.DB, "after the gap", nil)
	must(t, store.Delete(t.Context(), lost))
	if _, err := db.live.pollOnce(t.Context()); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

// twoPacks returns a bucket and a full clone of it, with the files "a" and "b" in a pack each.
func twoPacks(t *testing.T) (objectstore.Store, *stardust.DB) {
	t.Helper()
	store, source := memory.New(nil), newDB(t)
	for i, name := range []string{"a", "b"} {
		put(t, source, name, noise.Bytes(uint64(i), 200<<10))
		mustPush(t, source, store)
	}
	return store, mustClone(t, store)
}

func TestALostPackDoesNotKeepOthersFromBeingEvicted(t *testing.T) {
	store, db := twoPacks(t)
	if _, err := Pull(t.Context(), db, store, &PullOptions{Keep: KeepRead}); err != nil { // a full replica would refuse to shrink
		t.Fatal(err)
	}
	for path, data := range objects(t, store) {
		if bytes.Contains(data, noise.Bytes(0, 100)) {
			if err := store.Delete(t.Context(), path); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := Pull(t.Context(), db, store, &PullOptions{Keep: 380 << 10}); err != nil {
		t.Fatal(err)
	}
	content(t, db, "a")
	if _, err := readFile(db, "b"); !status.HasCode(err, stardust.CodeNotLocal) {
		t.Errorf("b was not evicted: %v", err)
	}
}

func TestClosingWaitsLittleForABucketThatDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, db := twoPacks(t)
		if _, err := Pull(t.Context(), db, store, &PullOptions{Keep: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		put(t, db, "c", noise.Bytes(3, 1<<20))
		f, err := Fetch(t.Context(), db, func(ctx context.Context) (objectstore.Store, error) { return nil, never(ctx, 0) }, nil)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if f.Close(); time.Since(began) != lazy.CloseEvictionTimeout {
			t.Errorf("it took %v", time.Since(began))
		}
		content(t, db, "a")
	})
}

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
			if !status.HasCode(err, CodeNotWritten) || !errors.Is(err, ErrDamaged) {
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

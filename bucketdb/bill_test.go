package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// bill counts the requests to a store, by their operation and the first part of their path.
type bill struct {
	objectstore.Store
	mu    sync.Mutex
	items map[string]int
}

func newBill(inner objectstore.Store) *bill {
	b := &bill{items: make(map[string]int)}
	b.Store = beforeEachCall(inner, func(op string, path objectstore.Path) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		kind, _, _ := strings.Cut(path.String(), "/")
		b.items[op+" "+kind]++
		return nil
	})
	return b
}

// settle returns the requests since it was last called.
func (b *bill) settle() (items map[string]int, total int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	items, b.items = b.items, make(map[string]int)
	for _, n := range items {
		total += n
	}
	return items, total
}

// followSteps follows a file, and calls step after each look. It ends when that returns false.
func followSteps(t *testing.T, db *stardust.DB, store objectstore.Store, options PushOptions, step func(n int) bool) {
	t.Helper()
	n, ended := 0, errors.New("ended")
	err := Follow(t.Context(), db, store, &FollowOptions{PushOptions: options, Sleep: func(context.Context, time.Duration) error {
		n++
		if !step(n) {
			return ended
		}
		return nil
	}})
	if !errors.Is(err, ended) {
		t.Fatal(err)
	}
}

func TestASmallPushOfAFollowerIsOneWriteAndOneRead(t *testing.T) {
	for name, db := range map[string]*stardust.DB{"plain": newDB(t), "encrypted": openEncrypted(t, filepath.Join(need.FastDir(t), "db"), newIdentity(t))} {
		store := newBill(memory.New(nil))
		put(t, db, "first", nil)
		followSteps(t, db, store, PushOptions{}, func(n int) bool {
			items, _ := store.settle()
			if n > 1 && !maps.Equal(items, map[string]int{"put log": 1, "head log": 1}) {
				t.Errorf("%s: push %d took %v", name, n, items)
			}
			put(t, db, "small", noise.Bytes(uint64(n), 1000))
			return n < 5
		})
	}
}

func TestAFollowerNoticesWhatHappenedSinceItsLastPush(t *testing.T) {
	for name, meanwhile := range map[string]func(objectstore.Store){
		"the bucket went back": func(store objectstore.Store) {
			if err := errors.Join(store.Delete(t.Context(), batchlog.Path(3)), store.Delete(t.Context(), batchlog.Path(2))); err != nil {
				t.Fatal(err)
			}
		},
		"a gc wrote": func(store objectstore.Store) {
			if report, err := GC(t.Context(), store, &GCOptions{Merge: true, Grace: -1, sizes: []int64{1}}); err != nil || report.Batches == 0 {
				t.Fatal(report, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			db, store := newDB(t), newStore()
			put(t, db, "first", nil)
			followSteps(t, db, store, PushOptions{}, func(n int) bool {
				if n == 3 {
					meanwhile(store)
				}
				if n < 5 {
					put(t, db, fmt.Sprint(n), noise.Bytes(uint64(n), 1000))
				}
				return n < 5
			})
			mustBeSound(t, store)
			mustEqual(t, db, mustClone(t, store))
		})
	}
}

// pushedOneByOne returns a file that was pushed after each of its small files.
func pushedOneByOne(t *testing.T, store objectstore.Store, pushes int, options PushOptions) *stardust.DB {
	t.Helper()
	db := newDB(t)
	followSteps(t, db, store, options, func(n int) bool {
		if n <= pushes {
			put(t, db, fmt.Sprint(n), noise.Bytes(uint64(n), 1000))
		}
		return n <= pushes
	})
	return db
}

func TestAGCReadsOnlyTheBatchesSinceTheLastOne(t *testing.T) {
	for _, options := range []*GCOptions{{}, {Merge: true}, {Merge: true, Grace: -1}} {
		store := newBill(newStore())
		db := pushedOneByOne(t, store, 40, PushOptions{})
		for range 3 {
			store.settle()
			if _, err := GC(t.Context(), store, options); err != nil {
				t.Fatal(err)
			}
			put(t, db, "more", noise.Bytes(0, 1000))
			mustPush(t, db, store.Store)
		}
		if items, _ := store.settle(); items["get log"] > 4 || items["get bundles"] > 0 {
			t.Errorf("%+v: a gc and a push took %v", options, items)
		}
		mustBeSound(t, store)
		if err := store.Delete(t.Context(), batchlog.Path(20)); err != nil {
			t.Fatal(err)
		}
		if _, err := GC(t.Context(), store, options); !errors.Is(err, ErrDamaged) {
			t.Errorf("%+v: beside a lost batch: %v", options, err)
		}
	}
}

func TestAForgedSpareMakesGCDeleteNothing(t *testing.T) {
	store := newStore()
	db := pushedOneByOne(t, store, 3, PushOptions{inBatch: -1})
	b, err := bucket.Open(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	head, errHead := b.Head(t.Context())
	s, err := b.Load(t.Context(), head)
	if err := errors.Join(errHead, err); err != nil {
		t.Fatal(err)
	}
	first, _ := s.Chunk(1)
	second, _ := s.Chunk(2)
	second.Pack = first.Pack
	s.SetChunk(second)
	s.DropForgotten()
	spare, err := b.Encode(t.Context(), s.State, bucket.Spare, head.Number)
	if err == nil {
		err = b.PutSnapshot(t.Context(), spare)
	}
	if err != nil {
		t.Fatal(err)
	}
	if report := collectAll(t, store); report.Packs > 0 {
		t.Errorf("gc: %+v", report)
	}
	mustEqual(t, db, mustClone(t, store))
}

func TestARestoreAfterManyPushesAndAGCTakesFewRequests(t *testing.T) {
	need.Long(t)
	pushes, most, sizes := 200, 50, fewBatches()
	if os.Getenv(need.LongVariable) != "" {
		pushes, most, sizes = 20_000, 1000, nil
	}
	store := newBill(newStore())
	db := pushedOneByOne(t, store, pushes, PushOptions{inBatch: -1, sizes: sizes})
	if report, err := GC(t.Context(), store, nil); err != nil || report.Written > 0 {
		t.Fatalf("without Merge: %+v, %v", report, err)
	}
	if _, err := GC(t.Context(), store, &GCOptions{Merge: true}); err != nil {
		t.Fatal(err)
	}
	store.settle()
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), store, path, &PullOptions{sizes: sizes}); err != nil {
		t.Fatal(err)
	}
	items, total := store.settle()
	t.Logf("%d requests: %v", total, items)
	if total > most {
		t.Errorf("more than %d", most)
	}
	mustEqual(t, db, openDB(t, path))
}

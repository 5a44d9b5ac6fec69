package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// TestFollowPushesEachCommit follows a file from outside the process that writes it, across
// a network outage. Follow makes no requests while idle.
func TestFollowPushesEachCommit(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	db := openDB(t, path)
	put(t, db, "first", []byte("1"))
	beside, err := stardust.Open(path, &stardust.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer beside.Close()
	now := time.Unix(1_700_000_000, 0)
	var down atomic.Bool
	var requests atomic.Int64
	inner := newStore()
	store := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
		requests.Add(1)
		if down.Load() {
			return storetest.Fault{Before: objectstore.Transient(errCut, 0)}
		}
		return storetest.Fault{}
	}})
	ctx, cancel := context.WithCancel(t.Context())
	var last Status
	var lags []time.Duration
	began := 0
	step := 0
	options := FollowOptions{
		Now: func() time.Time { return now }, Workers: 1,
		Status: func(s Status) {
			if s.Report == nil {
				began++
				return
			}
			last = s
			lag := time.Duration(0)
			if !s.Since.IsZero() {
				lag = now.Sub(s.Since)
			}
			lags = append(lags, lag)
		},
	}
	// The steps run where Follow would sleep.
	options.Sleep = func(ctx context.Context, _ time.Duration) error {
		now = now.Add(time.Second)
		step++
		switch step {
		case 1:
			if last.Err != nil || last.Pushed != 2 {
				t.Errorf("the first push: %+v", last)
			}
			requests.Store(0)
		case 4:
			if n := requests.Load(); n != 0 {
				t.Errorf("%d requests while nothing happened", n)
			}
			put(t, db, "second", []byte("2"))
			down.Store(true)
		case 7:
			if last.Err == nil || last.Pushed != 2 || last.Local != 4 {
				t.Errorf("while the network is away: %+v", last)
			}
			down.Store(false)
		case 8:
			if last.Err != nil || last.Pushed != 4 || !last.Since.IsZero() {
				t.Errorf("after it came back: %+v", last)
			}
			mustEqual(t, db, mustClone(t, inner))
			cancel()
		}
		return ctx.Err()
	}
	if err := Follow(ctx, beside, store, &options); !errors.Is(err, context.Canceled) {
		t.Errorf("it ended with %v", err)
	}
	if want := "[0s 0s 1s 2s 0s]"; fmt.Sprint(lags) != want {
		t.Errorf("lags %v, want %s", lags, want)
	}
	if began != len(lags) {
		t.Errorf("%d pushes began, %d ended", began, len(lags))
	}
}

// TestFollowEndsWithWhatDoesNotPass checks that Follow stops with a permanent error when
// someone else pushes.
func TestFollowEndsWithWhatDoesNotPass(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	other := mustClone(t, store)
	put(t, other, "theirs", nil)
	mustPush(t, other, store)
	put(t, db, "ours", nil)
	if err := Follow(t.Context(), db, store, nil); !errors.Is(err, ErrDiverged) {
		t.Errorf("%v", err)
	}
	secret := openEncrypted(t, filepath.Join(need.FastDir(t), "secret"), newIdentity(t))
	if err := Follow(t.Context(), secret, store, nil); !errors.Is(err, ErrEncrypted) {
		t.Errorf("an encrypted file and a plain bucket: %v", err)
	}
	locked := newStore()
	mustPush(t, db, mustEncrypt(t, locked, newIdentity(t)))
	err := Follow(t.Context(), db, locked, nil)
	mustHaveCode(t, "a bucket without its key", err, stardust.CodeKeyRequired)
}

// beforeEachCall returns a store whose calls fail with the hook's error, unless that is nil.
func beforeEachCall(inner objectstore.Store, hook func(op string, path objectstore.Path) error) objectstore.Store {
	return storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		return storetest.Fault{Before: hook(op, path)}
	}})
}

func TestFollowPushesALastTime(t *testing.T) {
	for _, moment := range []string{"before it begins", "while it sleeps", "during a push", "during an outage"} {
		t.Run(moment, func(t *testing.T) {
			db, inner := newDB(t), newStore()
			put(t, db, "first", []byte("1"))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stopAt := func(now string) {
				if now == moment && ctx.Err() == nil {
					put(t, db, "last", []byte("2"))
					cancel()
				}
			}
			var failures atomic.Int64
			store := beforeEachCall(inner, func(string, objectstore.Path) error {
				stopAt("during an outage")
				if moment == "during an outage" && failures.Add(1) <= 3 {
					return objectstore.Transient(errCut, 0)
				}
				return nil
			})
			options := FollowOptions{
				StopTimeout: time.Hour,
				Progress:    func(Progress) { stopAt("during a push") },
				Sleep: func(ctx context.Context, _ time.Duration) error {
					stopAt("while it sleeps")
					return ctx.Err()
				},
			}
			stopAt("before it begins")
			if err := Follow(ctx, db, store, &options); err != nil {
				t.Fatal(err)
			}
			if got := content(t, mustClone(t, inner), "last"); string(got) != "2" {
				t.Errorf("the bucket has %q", got)
			}
		})
	}
}

func TestFollowPushesAChangeOfKeys(t *testing.T) {
	db, store, first := keyedFile(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	second := first
	options := FollowOptions{StopTimeout: time.Hour}
	options.Sleep = func(ctx context.Context, _ time.Duration) error {
		second = addIdentity(t, db)
		cancel()
		return errors.Join(db.RemoveKey(1), ctx.Err())
	}
	err := Follow(ctx, db, store, &options)
	if err != nil {
		t.Fatal(err)
	}
	mustOpenWith(t, store, true, second)
	mustOpenWith(t, store, false, first)
}

func TestFollowFailsIfItStaysBehind(t *testing.T) {
	for name, test := range map[string]struct {
		fault   storetest.Fault
		timeout time.Duration
	}{
		"an outage":           {storetest.Fault{Before: objectstore.Transient(errCut, 0)}, 50 * time.Millisecond},
		"a server that hangs": {storetest.Fault{Delay: time.Hour}, 50 * time.Millisecond},
		"a refusal":           {storetest.Fault{Before: objectstore.ErrPermissionDenied}, time.Hour},
	} {
		db := newDB(t)
		put(t, db, "first", nil)
		store := storetest.Faulty(newStore(), storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault { return test.fault }})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := Follow(ctx, db, store, &FollowOptions{StopTimeout: test.timeout})
		if !errors.Is(err, ErrNotPushed) || errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestABucketIsBehindWhatWasCommittedDuringAPush(t *testing.T) {
	db := newDB(t)
	put(t, db, "first", []byte("1"))
	ctx, cancel := context.WithCancel(t.Context())
	var last Status
	options := FollowOptions{
		Status:   func(s Status) { last = s },
		Progress: func(Progress) { put(t, db, "second", []byte("2")) },
		Sleep: func(context.Context, time.Duration) error {
			cancel()
			return ctx.Err()
		},
	}
	err := Follow(ctx, db, newStore(), &options)
	if !errors.Is(err, context.Canceled) || last.Since.IsZero() || last.Local <= last.Pushed {
		t.Errorf("%v, %+v", err, last)
	}
}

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

// takeRequests returns the requests since it was last called.
func (b *bill) takeRequests() (items map[string]int, total int) {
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
			items, _ := store.takeRequests()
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
			if report, err := GC(t.Context(), store, &GCOptions{Grace: -1, bundleSizes: []int64{1}}); err != nil || report.Batches == 0 {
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
	for _, options := range []*GCOptions{{}, {Grace: -1}} {
		store := newBill(newStore())
		db := pushedOneByOne(t, store, 40, PushOptions{})
		for range 3 {
			store.takeRequests()
			if _, err := GC(t.Context(), store, options); err != nil {
				t.Fatal(err)
			}
			put(t, db, "more", noise.Bytes(0, 1000))
			mustPush(t, db, store.Store)
		}
		if items, _ := store.takeRequests(); items["get log"] > 4 || items["get bundles"] > 0 {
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
	db := pushedOneByOne(t, store, 3, PushOptions{maxEmbeddedPack: -1})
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
	spare, err := b.EncodeSnapshot(t.Context(), s.State, bucket.SnapshotSpare, head.Number)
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
	db := pushedOneByOne(t, store, pushes, PushOptions{maxEmbeddedPack: -1, bundleSizes: sizes})
	if _, err := GC(t.Context(), store, nil); err != nil {
		t.Fatal(err)
	}
	store.takeRequests()
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), store, path, &PullOptions{bundleSizes: sizes}); err != nil {
		t.Fatal(err)
	}
	items, total := store.takeRequests()
	t.Logf("%d requests: %v", total, items)
	if total > most {
		t.Errorf("more than %d", most)
	}
	mustEqual(t, db, openDB(t, path))
}

// follow opens a closed replica as a reader that follows a store.
func follow(t *testing.T, path string, store objectstore.Store) *Replica {
	t.Helper()
	from := func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	r, err := OpenReplica(t.Context(), from, ReplicaOptions{
		Path: path, Cache: Cache{Dir: t.TempDir()}, Follows: true, StaleReads: true, Database: *withObjects(true),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// cloneToPath returns the path of a new replica that nobody has open.
func cloneToPath(t *testing.T, store objectstore.Store) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "replica")
	kit.Must(t, errOf(Clone(t.Context(), store, path, nil)))
	return path
}

func TestAReaderKeepsUpByReadingAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, inner := newDB(t), newStore()
		put(t, db, "first", []byte("1"))
		mustPush(t, db, inner)
		var down atomic.Bool
		store := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
			if op == storeop.Put || op == storeop.Delete {
				t.Errorf("%s %s", op, path)
			}
			if down.Load() {
				return storetest.Fault{Before: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}}
			}
			return storetest.Fault{}
		}})
		path := cloneToPath(t, inner)
		down.Store(true)
		first := follow(t, path, store)
		down.Store(false)
		second := follow(t, path, store)
		if first.Offline == nil || second.Path == path {
			t.Errorf("the first has started with %v, and the second reads %s", first.Offline, second.Path)
		}
		for _, name := range []string{"second", "third"} {
			put(t, db, name, []byte(name))
			mustPush(t, db, inner)
			kit.Must(t, clock.Sleep(t.Context(), time.Minute))
			for _, r := range []*Replica{first, second} {
				if got := content(t, r.DB, name); string(got) != name || r.Stuck() != nil {
					t.Errorf("%s has %q: %v", r.Path, got, r.Stuck())
				}
				if _, err := r.Tree().Mkdir("/mine", nil); err == nil {
					t.Errorf("%s has taken a write", r.Path)
				}
			}
		}
	})
}

func TestAReaderWithUnpushedCommitsIsToldToPush(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "first", []byte("1"))
	mustPush(t, db, store)
	path := cloneToPath(t, store)
	replica := openDB(t, path)
	put(t, replica, "mine", []byte("2"))
	kit.Must(t, replica.Close())
	from := func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	if _, err := OpenReplica(t.Context(), from, ReplicaOptions{Path: path, Follows: true, Database: *withObjects(true)}); !errors.Is(err, errUnpushedCommits) {
		t.Error(err)
	}
}

package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// errCut simulates a killed process or a network outage.
var errCut = errors.New("cut off")

// cutAfter returns a script that lets n calls through and fails the rest. If lost is set,
// the first failing call takes effect and only its response is lost.
func cutAfter(n int, lost bool) (storetest.Script, *int) {
	var mu sync.Mutex
	calls := new(int)
	return func(string, objectstore.Path) storetest.Fault {
		mu.Lock()
		defer mu.Unlock()
		*calls++
		switch {
		case *calls <= n:
			return storetest.Fault{}
		case *calls == n+1 && lost:
			return storetest.Fault{After: errCut}
		}
		return storetest.Fault{Before: errCut}
	}, calls
}

// TestAPushGoesOnWhereItWasCutOff interrupts a push at every store call, losing the request
// or the response, and lets the next push finish. The bucket must hold everything exactly
// once.
func TestAPushGoesOnWhereItWasCutOff(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.SlowUnderWine(t)
	db := newDB(t)
	fill(t, db)
	for _, lost := range []bool{false, true} {
		for n := 0; ; n++ {
			if n == 4 {
				n = 33 // skip the probe's identical, racing calls
			}
			store := newStore()
			script, calls := cutAfter(n, lost)
			_, err := Push(t.Context(), db, storetest.Faulty(store, storetest.FaultyOptions{Script: script}), small())
			if err == nil && *calls <= n {
				if n < 40 {
					t.Errorf("a push takes %d calls only", n)
				}
				break
			}
			if err != nil && !errors.Is(err, errCut) {
				t.Fatalf("cut off after %d calls: %v", n, err)
			}
			mustPush(t, db, store)
			mustEqual(t, db, mustClone(t, store))
		}
	}
}

// TestACloneGoesOnWhereItWasCutOff interrupts a clone at every call until it completes.
// Nothing is downloaded twice except within one batch, and the file does not appear early.
func TestACloneGoesOnWhereItWasCutOff(t *testing.T) {
	need.AlsoEncrypted(t)
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	path := filepath.Join(need.FastDir(t), "clone")
	for n := 0; ; n++ {
		script, _ := cutAfter(n, false)
		_, err := Clone(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: script}), path, nil)
		if err == nil {
			break
		}
		if !errors.Is(err, errCut) {
			t.Fatalf("cut off after %d calls: %v", n, err)
		}
		if there, _ := filepath.Glob(path); len(there) > 0 {
			t.Fatalf("after %d calls there is a file", n)
		}
	}
	mustEqual(t, db, openDB(t, path))
	if left, _ := filepath.Glob(path + ".*"); len(left) > 0 {
		t.Errorf("it left %q", left)
	}
}

// TestALostAnswerIsReadBack loses the response to each batch's PUT, with a transient error
// as drivers return. The push still succeeds.
func TestALostAnswerIsReadBack(t *testing.T) {
	need.AlsoEncrypted(t)
	store := newStore()
	db := newDB(t)
	fill(t, db)
	lost := 0
	faulty := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op != storeop.Put || strings.HasPrefix(path.String(), "probe-") {
			return storetest.Fault{}
		}
		lost++
		return storetest.Fault{After: objectstore.Transient(errCut, 0)}
	}})
	options := small()
	options.Workers = 1
	if _, err := Push(t.Context(), db, faulty, options); err != nil {
		t.Fatal(err)
	}
	if lost < 10 {
		t.Errorf("%d answers were lost", lost)
	}
	mustEqual(t, db, mustClone(t, store))
}

func TestAPackWhoseAnswerWasLostIsNotSentAgain(t *testing.T) {
	store, db := newStore(), newDB(t)
	var sent atomic.Int64
	put(t, db, "large", noise.Bytes(1, 1<<20))
	faulty := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op != storeop.Put || !strings.HasPrefix(path.String(), bucket.PackPrefix) {
			return storetest.Fault{}
		}
		sent.Add(1)
		return storetest.Fault{After: objectstore.Transient(errCut, 0)}
	}})
	mustPush(t, db, retry.New(faulty, nil))
	if packs := len(objectsOf(t, store, bucket.PackPrefix)); sent.Load() != int64(packs) {
		t.Errorf("%d packs were sent %d times", packs, sent.Load())
	}
	mustEqual(t, db, mustClone(t, store))
}

// TestABatchThatMayStillArriveIsUnknown times out a PUT, which may arrive after the push
// has given up. The next push finds out whether it did.
func TestABatchThatMayStillArriveIsUnknown(t *testing.T) {
	for _, arrives := range []bool{false, true} {
		store := newStore()
		db := newDB(t)
		fill(t, db)
		mustPush(t, db, store)
		put(t, db, "late", []byte("late"))
		late := &lateStore{Store: store}
		if _, err := Push(t.Context(), db, late, small()); !errors.Is(err, ErrUnknown) {
			t.Fatalf("%v", err)
		}
		if arrives {
			if err := late.arrive(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		mustPush(t, db, store)
		if err := late.arrive(t.Context()); !errors.Is(err, objectstore.ErrAlreadyExists) {
			t.Errorf("a late batch: %v", err)
		}
		mustEqual(t, db, mustClone(t, store))
	}
}

// lateStore holds back a batch's PUT and reports a timeout.
type lateStore struct {
	objectstore.Store
	arrive func(context.Context) error
}

func (s *lateStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if !strings.HasPrefix(path.String(), batchlog.Prefix) {
		return s.Store.Put(ctx, path, body, options)
	}
	data, err := body.ReadAll()
	if err != nil {
		return nil, err
	}
	s.arrive = func(ctx context.Context) error {
		_, err := s.Store.Put(ctx, path, objectstore.Bytes(data), options)
		return err
	}
	return nil, &objectstore.Error{Op: storeop.Put, Path: path.String(), Err: context.DeadlineExceeded}
}

// TestOneOfTwoPushersIsTold has two replicas push different changes concurrently.
func TestOneOfTwoPushersIsTold(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	other := mustClone(t, store)
	put(t, db, "one", []byte("1"))
	put(t, other, "other", []byte("2"))
	// The other push lands between reading the log and the PUT.
	var once sync.Once
	between := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Put && strings.HasPrefix(path.String(), batchlog.Prefix) {
			once.Do(func() { mustPush(t, other, store) })
		}
		return storetest.Fault{}
	}})
	if _, err := Push(t.Context(), db, between, small()); !errors.Is(err, ErrDiverged) {
		t.Errorf("the second: %v", err)
	}
	if _, err := Push(t.Context(), db, store, small()); !errors.Is(err, ErrDiverged) {
		t.Errorf("again: %v", err)
	}
	mustEqual(t, other, mustClone(t, store))
}

// careless overwrites existing objects even on create-only writes.
type careless struct{ objectstore.Store }

func (c careless) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	o := *options
	o.Mode = objectstore.Overwrite
	return c.Store.Put(ctx, path, body, &o)
}

func (c careless) String() string { return "careless://store" }

// TestAStoreThatLiesIsRefused covers a store that lies on the first push and one that
// starts lying later.
func TestAStoreThatLiesIsRefused(t *testing.T) {
	store := newStore()
	db := newDB(t)
	put(t, db, "a", nil)
	refused := func(what string) {
		t.Helper()
		_, err := Push(t.Context(), db, careless{store}, nil)
		if !errors.Is(err, objectstore.ErrUnsupported) || !strings.Contains(fmt.Sprint(err), "careless://store") {
			t.Errorf("%s: %v", what, err)
		}
	}
	refused("the first push")
	for meta, err := range store.List(t.Context(), nil) {
		t.Errorf("it left %v, %v", meta.Path, err)
	}
	mustPush(t, db, store)
	put(t, db, "b", nil)
	refused("a later one")
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
}

// TestEveryMissingOrDamagedObjectIsNamed deletes, truncates, alters and swaps each object
// of a bucket. Clones fail, and a push can only append to what is intact.
func TestEveryMissingOrDamagedObjectIsNamed(t *testing.T) {
	need.SlowUnderWine(t)
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	var paths []objectstore.Path
	for meta, err := range store.List(t.Context(), nil) {
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, meta.Path)
	}
	paths = slices.DeleteFunc(paths, func(p objectstore.Path) bool { return p == bucket.SpareGenesisPath }) // no clone reads it
	last := paths[0]
	for _, p := range paths {
		if strings.HasPrefix(p.String(), batchlog.Prefix) {
			last = p
		}
	}
	for i, path := range paths {
		whole, _, err := objectstore.ReadAll(t.Context(), store, path)
		if err != nil {
			t.Fatal(err)
		}
		flipped := append([]byte(nil), whole...)
		flipped[min(5, len(flipped)/2)] ^= 1 // in a pack, the first chunk
		next, _, err := objectstore.ReadAll(t.Context(), store, paths[(i+1)%len(paths)])
		if err != nil {
			t.Fatal(err)
		}
		for what, bytes := range map[string][]byte{"missing": nil, "cut": whole[:len(whole)-1], "flipped": flipped, "another": next} {
			if what == "missing" {
				err = store.Delete(t.Context(), path)
			} else {
				_, err = store.Put(t.Context(), path, objectstore.Bytes(bytes), nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			if what == "missing" && path == last {
				continue // as if it had not been pushed: the file still has it
			}
			clone := filepath.Join(need.FastDir(t), "clone")
			_, err := Clone(t.Context(), store, clone, nil)
			if what == "missing" && path == bucket.GenesisPath {
				if !errors.Is(err, ErrNoDatabase) {
					t.Errorf("without %s: %v", path, err)
				}
				if _, err := Push(t.Context(), db, store, nil); !errors.Is(err, ErrDamaged) {
					t.Errorf("pushed without %s: %v", path, err)
				}
				continue
			}
			if err == nil || !strings.Contains(err.Error(), path.String()) && !strings.Contains(err.Error(), batchlog.Prefix) ||
				!errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewer) {
				t.Errorf("%s %s: %v", path, what, err)
			}
			if there, _ := filepath.Glob(clone); len(there) > 0 {
				t.Errorf("%s %s: there is a clone", path, what)
			}
		}
		if _, err := store.Put(t.Context(), path, objectstore.Bytes(whole), nil); err != nil {
			t.Fatal(err)
		}
	}
	mustEqual(t, db, mustClone(t, store))
}

// TestACanceledPushStops checks that a canceled push stops between chunks.
func TestACanceledPushStops(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	ctx, cancel := context.WithCancel(t.Context())
	options := small()
	options.Progress = func(p Progress) {
		if p.Chunks == 3 {
			cancel()
		}
	}
	if report, err := Push(ctx, db, store, options); !errors.Is(err, context.Canceled) && !errors.Is(err, stardust.StatusCanceled) || report.Chunks > 3 {
		t.Errorf("%+v, %v", report, err)
	}
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
}

// killPush ends a push after its first batch.
func killPush(t *testing.T, db *stardust.DB, store objectstore.Store) {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	options := small()
	options.Progress = func(p Progress) {
		if p.Batches > 0 {
			kill()
		}
	}
	if _, err := Push(ctx, db, store, options); !errors.Is(err, context.Canceled) {
		t.Fatalf("the push was not killed: %v", err)
	}
}

func TestAKilledPushMakesNobodyDiverged(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	other, follower := mustClone(t, store), mustClone(t, store)
	fill(t, db)
	killPush(t, db, store)
	mustPull(t, follower, store)
	put(t, other, "b", []byte("another's"))
	if report := mustPull(t, other, store); !report.Unpushed {
		t.Errorf("pull: %+v", report)
	}
	mustPush(t, other, store)
	mustPull(t, follower, store)
	mustBeReplica(t, other, follower)
	if report := collectAll(t, store); report.Packs == 0 {
		t.Errorf("the abandoned chunks stay: %+v", report)
	}
	mustBeReplica(t, other, mustClone(t, store))
}

// The second GC begins at the spare snapshot, and so after the batch that abandons the chunk.
func TestAbandonedChunksGoAfterAGCHasSparedThem(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	other := mustClone(t, store)
	abandoned := noise.Bytes(1, 1000)
	put(t, db, "b", abandoned)
	put(t, db, "c", noise.Bytes(2, 1000))
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := Push(ctx, db, store, &PushOptions{maxChunksPerBatch: 1, Progress: func(p Progress) {
		if p.Batches > 0 {
			kill()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the push was not killed: %v", err)
	}
	put(t, other, "b", []byte("another's"))
	mustPush(t, other, store)
	isStored := func() bool {
		for _, data := range objectsOf(t, store, "") {
			if bytes.Contains(data, abandoned) {
				return true
			}
		}
		return false
	}
	report, err := GC(t.Context(), store, nil)
	if err != nil || !isStored() {
		t.Fatalf("within the grace period: %+v, %v", report, err)
	}
	report = collectAll(t, store)
	if isStored() {
		t.Errorf("the abandoned chunk stays: %+v", report)
	}
	mustBeReplica(t, other, mustClone(t, store))
}

func TestUnnamedFreesTheChunksOfAPushThatOthersWroteAfter(t *testing.T) {
	db, store := newDB(t), newStore()
	fill(t, db)
	killPush(t, db, store)
	live := openLive(t, store, nil)
	put(t, live.DB, "b", []byte("another's"))
	if report, err := live.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true}); err != nil || report.Chunks == 0 || report.LeftChunks != 1 {
		t.Fatalf("%+v, %v", report, err)
	}
	if report := collectAll(t, store); report.Packs == 0 {
		t.Errorf("gc: %+v", report)
	}
	mustBeReplica(t, live.DB, mustClone(t, store))
}

func TestAPushOfARevisionGoesOnAfterLaterChunksCameFirst(t *testing.T) {
	store, db, _ := twins(t, false)
	at := put(t, db, "a", []byte("a")).Revision
	put(t, db, "b", []byte("b"))
	put(t, db, "c", []byte("c"))
	var once sync.Once
	overtaken := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		_, isBatch := batchlog.ParsePath(path)
		if op == storeop.Put && isBatch {
			once.Do(func() { pushTwoChunks(t, db, store) })
		}
		return storetest.Fault{}
	}})
	must(t, errOf(Push(t.Context(), db, overtaken, &PushOptions{At: at})))
	end, _ := rowsOf(t, mustClone(t, store))
	if end.Transaction != at {
		t.Errorf("the bucket is at %+v, want revision %d", end, at)
	}
	mustPush(t, db, store)
	mustBeReplica(t, db, mustClone(t, store))
}

func TestNoBatchIsWrittenThatEndsBeforeItBegins(t *testing.T) {
	store, db, _ := twins(t, false)
	b, err := bucket.Open(t.Context(), store)
	must(t, err)
	options := new(PushOptions).normalize()
	log := b.NewWriter(options.Now, options.random)
	log.Last, err = b.Head(t.Context())
	must(t, err)
	batch := log.Next()
	batch.After.Chunk--
	if log.Append(t.Context(), batch) == nil {
		t.Error("the log took it")
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestNotWrittenIsSaidExactlyWhenNoAttemptCanLand(t *testing.T) {
	cut, unsent := objectstore.Transient(errCut, 0), objectstore.Transient(&net.OpError{Op: "dial", Err: errCut}, 0)
	for name, c := range map[string]struct {
		first, later, read error
		code               string
	}{
		"a quota after a cut":   {cut, objectstore.ErrNoSpace, nil, CodeUnknownOutcome},
		"no server after a cut": {cut, unsent, unsent, CodeUnknownOutcome},
		"canceled":              {context.Canceled, context.Canceled, nil, CodeUnknownOutcome},
		"expired credentials":   {objectstore.ErrUnauthenticated, nil, objectstore.ErrUnauthenticated, CodeNotWritten},
		"refused, once reached": {unsent, objectstore.ErrPermissionDenied, nil, CodeNotWritten},
		"never reached":         {unsent, unsent, unsent, CodeNotWritten},
	} {
		inner := newStore()
		db, puts := openLive(t, inner, nil), 0
		faulty := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
			switch {
			case !strings.HasPrefix(path.String(), batchlog.Prefix), op != storeop.Put && puts == 0:
				return storetest.Fault{}
			case op != storeop.Put:
				return storetest.Fault{Before: c.read}
			}
			if puts++; puts == 1 {
				return storetest.Fault{Before: c.first}
			}
			return storetest.Fault{Before: c.later}
		}})
		setStore(db.live.bucket, retry.New(faulty, &retry.Options{MaxRetries: 1, Sleep: func(context.Context, time.Duration) error { return nil }}))
		db.live.bucket.ShouldRetry = func(_ context.Context, attempt int) bool { return attempt == 0 }
		_, err := db.Tree().Put("a", strings.NewReader("1"), nil)
		if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != c.code {
			t.Errorf("%s: %v, want %s", name, err, c.code)
		}
	}
}

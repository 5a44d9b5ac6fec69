package bucketdb

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// never sleeps until its context is done.
func never(ctx context.Context, _ time.Duration) error {
	<-ctx.Done()
	return ctx.Err()
}

func openLive(t *testing.T, store objectstore.Store, options *LiveOptions) *DB {
	t.Helper()
	return openLiveAt(t, store, filepath.Join(need.FastDir(t), "live"), options)
}

func openLiveAt(t *testing.T, store objectstore.Store, path string, options *LiveOptions) *DB {
	t.Helper()
	var o LiveOptions
	if options != nil {
		o = *options
	}
	if o.Database == nil {
		o.Database = new(stardust.Options)
	}
	o.Database.Plugins = stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}
	if o.Sleep == nil {
		o.Sleep = never
	}
	db, err := Open(t.Context(), store, path, &o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // a test may have closed it
	return db
}

func mustSync(t *testing.T, db *DB) {
	t.Helper()
	if err := db.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestAWriteIsInTheBucketBeforeItReturns covers every kind of write, and checks that the
// file is a replica that also opens without the bucket.
func TestAWriteIsInTheBucketBeforeItReturns(t *testing.T) {
	store := newStore()
	path := filepath.Join(need.FastDir(t), "live")
	db := openLiveAt(t, store, path, nil)
	same := func() {
		t.Helper()
		clone := mustClone(t, store)
		mustEqual(t, db.DB, clone)
		clone.Close()
	}
	put(t, db.DB, "a", []byte("a"))
	same()
	fill(t, db.DB)
	put(t, db.DB, "several chunks", noise.Bytes(5, 5<<20))
	same()
	if err := db.SetTag(t.Context(), "here", 1); err != nil {
		t.Fatal(err)
	}
	same()
	batches := len(pathsUnder(t, store, batchlog.Prefix))
	db.Close()
	// Writes made without the bucket are pushed by the next Open.
	plain := openDB(t, path)
	put(t, plain, "without", []byte("w"))
	plain.Close()
	db = openLiveAt(t, store, path, nil)
	same()
	if now := len(pathsUnder(t, store, batchlog.Prefix)); now <= batches {
		t.Errorf("%d batches, there were %d", now, batches)
	}
	other := openLive(t, store, nil)
	mustEqual(t, db.DB, other.DB)
}

// TestSeveralWriteAtTheSameTime writes through stores that lose requests and responses.
// Successful writes appear exactly once, those with an unknown outcome at most once, and
// all replicas are equal.
func TestSeveralWriteAtTheSameTime(t *testing.T) {
	need.AlsoEncrypted(t)
	const writers, each = 4, 8
	inner := newStore()
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(1, 2))
	lossy := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		mu.Lock()
		defer mu.Unlock()
		if !strings.HasPrefix(path.String(), batchlog.Prefix) {
			return storetest.Fault{}
		}
		switch fate := random.Float64(); {
		case fate < 0.05 && op == storeop.Put:
			return storetest.Fault{After: objectstore.Transient(errCut, 0)}
		case fate < 0.08:
			return storetest.Fault{Before: objectstore.Transient(errCut, 0)}
		}
		return storetest.Fault{}
	}})
	dbs := []*DB{openLive(t, inner, nil), openLive(t, inner, nil), openLive(t, inner, nil)}
	for _, db := range dbs {
		setStore(db.live.bucket, lossy)
		db.live.bucket.ShouldRetry = func(ctx context.Context, _ int) bool { return ctx.Err() == nil } // at once
	}
	acked, unknown, failed := make(map[string]bool), make(map[string]bool), make(map[string]bool)
	var work sync.WaitGroup
	for i, db := range dbs {
		for w := range writers {
			work.Go(func() {
				for n := range each {
					name := fmt.Sprintf("%d-%d-%d", i, w, n)
					_, err := db.Tree().Put(name, strings.NewReader("content of "+name), nil)
					var e *stardust.Error
					mu.Lock()
					switch {
					case err == nil:
						acked[name] = true
					case errors.As(err, &e) && e.Code == CodeNotWritten:
						failed[name] = true
					default: // an upstream error; the caller must treat the outcome as unknown
						unknown[name] = true
					}
					mu.Unlock()
				}
			})
		}
	}
	work.Wait()
	for _, db := range dbs {
		setStore(db.live.bucket, inner)
		mustSync(t, db)
	}
	for _, db := range dbs[1:] {
		mustEqual(t, dbs[0].DB, db.DB)
	}
	mustEqual(t, dbs[0].DB, mustClone(t, inner))
	for name := range acked {
		if got := content(t, dbs[0].DB, name); string(got) != "content of "+name {
			t.Errorf("%s: %q", name, got)
		}
	}
	for name := range failed {
		if _, err := dbs[0].Tree().Lookup(0, name); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("%s was said not to be written: %v", name, err)
		}
	}
	batches := len(pathsUnder(t, inner, batchlog.Prefix))
	t.Logf("%d writes returned, %d are unknown, %d failed, in %d batches", len(acked), len(unknown), len(failed), batches)
	if len(acked) < 2*writers*each {
		t.Error("few writes returned")
	}
}

// TestAWriteIsPlannedAgainOnWhatOthersWrote checks that a write is retried on top of other
// writers' changes, which may cause it to be refused.
func TestAWriteIsPlannedAgainOnWhatOthersWrote(t *testing.T) {
	store := newStore()
	one := openLive(t, store, nil)
	r := put(t, one.DB, "file", []byte("first"))
	var came []int64
	two := openLive(t, store, &LiveOptions{StaleReads: true, Changed: func(revision int64) { came = append(came, revision) }})
	theirs := put(t, one.DB, "file", []byte("second"))
	// The second replica has not seen that write and expects the first revision.
	digest := func(text string) stardust.Digest {
		upload, err := two.Tree().Upload()
		if err != nil {
			t.Fatal(err)
		}
		defer upload.Close()
		if _, err := upload.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		published, err := upload.Finish()
		if err != nil {
			t.Fatal(err)
		}
		return published.Digest
	}
	if got := content(t, two.DB, "file"); string(got) != "first" {
		t.Errorf("before anything: %q", got)
	}
	_, err := two.Tree().Update(r.Entity, digest("third"), r.Revision)
	if !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("an update that expects what is gone: %v", err)
	}
	if len(came) != 1 || came[0] != theirs.Revision {
		t.Errorf("told of %v, want %d", came, theirs.Revision)
	}
	if got := content(t, two.DB, "file"); string(got) != "second" {
		t.Errorf("afterwards: %q", got)
	}
	if _, err := two.Tree().Update(r.Entity, digest("third"), theirs.Revision); err != nil {
		t.Error(err)
	}
	// The same content and different names at the same time.
	put(t, one.DB, "x", []byte("the same"))
	put(t, two.DB, "y", []byte("the same"))
	mustSync(t, one)
	mustSync(t, two)
	mustEqual(t, one.DB, two.DB)
}

// TestALookThatIsCutOffIsRepeated: another writer's batch gets there first, and the
// response to reading it is lost once. The write is retried on top of it.
func TestALookThatIsCutOffIsRepeated(t *testing.T) {
	inner := newStore()
	one, two := openLive(t, inner, nil), openLive(t, inner, nil)
	var first, cut sync.Once
	setStore(two.live.bucket, storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) (fault storetest.Fault) {
		if strings.HasPrefix(path.String(), batchlog.Prefix) {
			if op == storeop.Put {
				first.Do(func() { put(t, one.DB, "theirs", []byte("1")) })
			} else {
				cut.Do(func() { fault.Before = objectstore.Transient(errCut, 0) })
			}
		}
		return fault
	}}))
	put(t, two.DB, "ours", []byte("2"))
	if got := content(t, two.DB, "theirs"); string(got) != "1" {
		t.Errorf("%q", got)
	}
	mustSync(t, one)
	mustEqual(t, one.DB, two.DB)
}

// TestWhatMayStillArriveIsNotSaidToBeRefused: the first request may be under way when the
// bucket refuses the second.
func TestWhatMayStillArriveIsNotSaidToBeRefused(t *testing.T) {
	inner := newStore()
	db := openLive(t, inner, nil)
	puts := 0
	setStore(db.live.bucket, storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op != storeop.Put || !strings.HasPrefix(path.String(), batchlog.Prefix) {
			return storetest.Fault{}
		}
		if puts++; puts == 1 {
			return storetest.Fault{Before: objectstore.Transient(errCut, 0)}
		}
		return storetest.Fault{Before: objectstore.ErrPermissionDenied}
	}}))
	_, err := db.Tree().Put("a", strings.NewReader("1"), nil)
	var e *stardust.Error
	if !errors.As(err, &e) || e.Code != CodeUnknownOutcome || puts != 2 {
		t.Errorf("after %d requests: %v", puts, err)
	}
}

// TestAnUnknownOutcomeShowsLater loses the response to a batch's PUT and to every attempt
// to read it back. The write is not reported as failed, and the next write finds it.
func TestAnUnknownOutcomeShowsLater(t *testing.T) {
	for _, arrived := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) { // so that a slow machine misses no deadline
			inner := newStore()
			db := openLive(t, inner, &LiveOptions{Timeout: 100 * time.Millisecond})
			put(t, db.DB, "first", []byte("1"))
			setStore(db.live.bucket, storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
				switch {
				case !strings.HasPrefix(path.String(), batchlog.Prefix), path == batchlog.Path(1):
					return storetest.Fault{}
				case op == storeop.Put && arrived:
					return storetest.Fault{After: objectstore.Transient(errCut, 0)}
				}
				return storetest.Fault{Before: objectstore.Transient(errCut, 0)}
			}}))
			_, err := db.Tree().Put("second", strings.NewReader("2"), nil)
			var e *stardust.Error
			if !errors.As(err, &e) || e.Code != CodeUnknownOutcome || !errors.Is(err, stardust.StatusIO) {
				t.Fatalf("%v", err)
			}
			setStore(db.live.bucket, inner)
			put(t, db.DB, "third", []byte("3"))
			_, err = db.Tree().Lookup(0, "second")
			if (err == nil) != arrived {
				t.Errorf("arrived %v: %v", arrived, err)
			}
			if arrived && string(content(t, db.DB, "second")) != "2" {
				t.Error("wrong content")
			}
			mustEqual(t, db.DB, mustClone(t, inner))
		})
	}
}

// TestAWriteThatIsNotTakenChangesNothing makes the bucket refuse a write.
func TestAWriteThatIsNotTakenChangesNothing(t *testing.T) {
	inner := newStore()
	db := openLive(t, inner, nil)
	put(t, db.DB, "first", []byte("1"))
	for _, prefix := range []string{batchlog.Prefix, bucket.PackPrefix} {
		setStore(db.live.bucket, storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
			if op == storeop.Put && strings.HasPrefix(path.String(), prefix) {
				return storetest.Fault{Before: objectstore.ErrPermissionDenied}
			}
			return storetest.Fault{}
		}}))
		_, err := db.Tree().Put("second", bytes.NewReader(noise.Bytes(uint64(len(prefix)), 2*defaultMaxEmbeddedPack)), nil)
		var e *stardust.Error
		if !errors.As(err, &e) || e.Code != CodeNotWritten || !strings.Contains(err.Error(), "rights to read, list and create") {
			t.Errorf("%s: %v", prefix, err)
		}
		if _, err := db.Tree().Lookup(0, "second"); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("%s: %v", prefix, err)
		}
	}
	setStore(db.live.bucket, inner)
	put(t, db.DB, "second", []byte("2"))
	mustEqual(t, db.DB, mustClone(t, inner))
}

// TestWritesThatWaitShareABatch blocks one batch while many callers arrive.
func TestWritesThatWaitShareABatch(t *testing.T) {
	inner := newStore()
	db := openLive(t, inner, nil)
	put(t, db.DB, "first", []byte("1"))
	before := len(pathsUnder(t, inner, batchlog.Prefix))
	const callers = 60
	held, waiting := make(chan struct{}), make(chan struct{}, callers)
	var once sync.Once
	setStore(db.live.bucket, storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Put && strings.HasPrefix(path.String(), batchlog.Prefix) {
			once.Do(func() { <-held })
		}
		return storetest.Fault{}
	}}))
	var work sync.WaitGroup
	for i := range callers {
		work.Go(func() {
			waiting <- struct{}{}
			if _, err := db.Tree().Create(stardust.NewNode{Name: fmt.Sprintf("d%d", i)}); err != nil {
				t.Error(err)
			}
		})
	}
	for range callers {
		<-waiting
	}
	close(held)
	work.Wait()
	if batches := len(pathsUnder(t, inner, batchlog.Prefix)) - before; batches > callers/2 {
		t.Errorf("%d writes took %d batches", callers, batches)
	}
	mustEqual(t, db.DB, mustClone(t, inner))
}

// TestALingeringWriteSharesItsBatch checks that writes that arrive while one lingers join
// its batch.
func TestALingeringWriteSharesItsBatch(t *testing.T) {
	store := newStore()
	db := openLive(t, store, &LiveOptions{Linger: 500 * time.Millisecond})
	before := len(pathsUnder(t, store, batchlog.Prefix))
	var work sync.WaitGroup
	for i := range 10 {
		begun := make(chan struct{})
		work.Go(func() {
			close(begun)
			if _, err := db.Tree().Create(stardust.NewNode{Name: fmt.Sprintf("d%d", i)}); err != nil {
				t.Error(err)
			}
		})
		<-begun
	}
	work.Wait()
	if batches := len(pathsUnder(t, store, batchlog.Prefix)) - before; batches != 1 {
		t.Errorf("ten writes took %d batches", batches)
	}
}

// TestPollingBacksOff checks that polling slows down while idle and reports new changes.
func TestPollingBacksOff(t *testing.T) {
	store := newStore()
	one := openLive(t, store, nil)
	var waits []time.Duration
	var came []int64
	done := make(chan struct{})
	written := int64(0)
	two := openLive(t, store, &LiveOptions{
		Every:   time.Second,
		Changed: func(revision int64) { came = append(came, revision) },
		Sleep: func(ctx context.Context, d time.Duration) error {
			if waits = append(waits, d); len(waits) == 7 {
				written = put(t, one.DB, "new", []byte("n")).Revision
			}
			if len(waits) == 9 {
				close(done)
				return never(ctx, d)
			}
			return nil
		},
	})
	<-done
	if want := "[1s 2s 4s 8s 10s 10s 10s 1s 2s]"; fmt.Sprint(waits) != want {
		t.Errorf("waits %v, want %s", waits, want)
	}
	if fmt.Sprint(came) != fmt.Sprint([]int64{written}) {
		t.Errorf("told of %v, want %d", came, written)
	}
	mustEqual(t, one.DB, two.DB)
}

// TestOpenSaysWhatHinders checks the errors for diverged histories, a different database
// and a read-only file.
func TestOpenSaysWhatHinders(t *testing.T) {
	store := newStore()
	db := newDB(t)
	put(t, db, "a", []byte("a"))
	mustPush(t, db, store)
	path := filepath.Join(need.FastDir(t), "db")
	stranger := openDB(t, path)
	put(t, stranger, "b", []byte("b"))
	stranger.Close()
	if _, err := Open(t.Context(), store, path, nil); !errors.Is(err, ErrDiverged) {
		t.Errorf("%v", err)
	}
	if _, err := Open(t.Context(), store, path, &LiveOptions{Database: &stardust.Options{ReadOnly: true}}); err == nil {
		t.Error("opened read-only")
	}
	openDB(t, path) // it is not locked
}

// TestUploadsThatHoldAllMemoryAreWritten checks that writes finish when the database's
// whole memory budget is held by uploads waiting for the bucket, or by followers fetching
// multi-chunk content.
func TestUploadsThatHoldAllMemoryAreWritten(t *testing.T) {
	store := newStore()
	small := func() *LiveOptions {
		return &LiveOptions{Database: &stardust.Options{MemoryBudget: 16 << 20}}
	}
	one, two := openLive(t, store, small()), openLive(t, store, small())
	var work sync.WaitGroup
	for i, db := range []*DB{one, two} {
		for w := range 2 {
			work.Go(func() {
				if _, err := db.Tree().Put(fmt.Sprintf("%d-%d", i, w), bytes.NewReader(noise.Bytes(uint64(10*i+w), 3<<20)), nil); err != nil {
					t.Error(err)
				}
			})
		}
	}
	work.Wait()
	mustSync(t, one)
	mustSync(t, two)
	mustEqual(t, one.DB, two.DB)
}

// A hold keeps one replica's file still. Others write on, and it catches up afterwards.
func TestAHoldStopsOnlyItsOwnReplica(t *testing.T) {
	store := newStore()
	held, other := openLive(t, store, nil), openLive(t, store, nil)
	release, err := held.HoldWrites(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	put(t, other.DB, "during", []byte("by the other"))
	if _, err := held.Tree().Put("refused", strings.NewReader("x"), nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a write during the hold: %v", err)
	}
	if err := held.Sync(t.Context()); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a sync during the hold: %v", err)
	}
	release()
	put(t, held.DB, "after", []byte("by the holder"))
	mustSync(t, other)
	mustEqual(t, held.DB, other.DB)
	if _, err := nodes.Resolve(other.Tree(), "refused"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the refused write reached the bucket: %v", err)
	}
}

// besideABusyWriter runs a write on one live database, whose every attempt takes three seconds,
// while another commits five times a second. It returns the write's error, and the longest that the
// other had to wait. With deaf, the other sees no claim, like an earlier release.
func besideABusyWriter(t *testing.T, deaf bool, write func(*stardust.DB) error) (worst time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		store := &distant{Store: memory.New(nil), put: 20 * time.Millisecond, get: 20 * time.Millisecond}
		busy := openLive(t, store, nil)
		put(t, busy.DB, "hot", nil)
		var slow atomic.Bool
		other := openLive(t, store, &LiveOptions{Database: &stardust.Options{
			Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
			Now: func() time.Time { // which each attempt asks for
				if slow.Load() {
					wait(3 * time.Second)
				}
				return time.Now()
			},
		}})
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		var work sync.WaitGroup
		work.Go(func() {
			for i := 0; clock.Sleep(ctx, 200*time.Millisecond) == nil; i++ {
				began := time.Now()
				if deaf {
					pushEmpty(t, store)
				} else {
					put(t, busy.DB, "hot", fmt.Append(nil, i))
				}
				worst = max(worst, time.Since(began))
			}
		})
		wait(time.Second)
		slow.Store(true)
		err = write(other.DB)
		slow.Store(false)
		if ctx.Err() != nil {
			t.Error("the write ended only after the other had stopped")
		}
		wait(time.Minute)
		stop()
		work.Wait()
	})
	return worst, err
}

// pushEmpty appends a batch without rows, unless another is first.
func pushEmpty(t *testing.T, store objectstore.Store) {
	b, err := bucket.Open(t.Context(), store)
	if err != nil {
		t.Error(err)
		return
	}
	w := b.NewWriter(time.Now, cryptorand.Reader)
	if w.Last, err = b.Head(t.Context()); err == nil {
		err = w.Append(t.Context(), w.Next())
	}
	if err != nil && !errors.Is(err, bucket.ErrNumberTaken) {
		t.Error(err)
	}
}

func TestASlowWriteGetsItsTurnBesideABusyWriter(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for name, write := range map[string]func(*stardust.DB) error{
		"a forget": func(db *stardust.DB) error {
			_, err := db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 2})
			return err
		},
		"a forget that finds nothing": func(db *stardust.DB) error {
			_, err := db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1 << 20})
			return err
		},
	} {
		if worst, err := besideABusyWriter(t, false, write); err != nil || worst > 10*time.Second {
			t.Errorf("%s: %v; the other waited %v", name, err, worst)
		}
	}
}

func TestASlowWriteFailsIfNobodyWaitsForIt(t *testing.T) {
	need.NoRace(t)
	_, err := besideABusyWriter(t, true, func(db *stardust.DB) error {
		_, err := db.Tree().Create(stardust.NewNode{Name: "slow"})
		return err
	})
	if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != CodeNotWritten || !errors.Is(err, lease.ErrIgnored) {
		t.Errorf("got %v", err)
	}
}

// TestAnotherMachinesForgetFailsNoWrite forgets content between its upload and its naming elsewhere.
func TestAnotherMachinesForgetFailsNoWrite(t *testing.T) {
	need.SlowUnderWine(t)
	for _, data := range [][]byte{nil, noise.Bytes(1, 50_000), noise.Bytes(2, 3<<20)} {
		for _, syncs := range []bool{false, true} {
			store := newStore()
			one := openLive(t, store, &LiveOptions{Every: time.Hour})
			old := put(t, one.DB, "old", data)
			other := openLive(t, store, &LiveOptions{Every: time.Hour})
			uploadUnnamed(t, other.DB, string(data))
			if err := one.Tree().Remove(old.Entity, 0); err != nil {
				t.Fatal(err)
			}
			forget(t, one.DB, 1)
			collectAll(t, store)
			if syncs {
				_, compacted := other.Compact(t.Context(), nil)
				if err := errors.Join(other.Sync(t.Context()), compacted); err != nil {
					t.Fatal(err)
				}
				if _, err := other.Compact(t.Context(), nil); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := other.Tree().PutPublished("new", old.Digest, nil); err != nil {
				t.Fatalf("%d bytes: %v", len(data), err)
			}
			if got := content(t, mustClone(t, store), "new"); !bytes.Equal(got, data) {
				t.Errorf("the bucket has %d bytes, want %d", len(got), len(data))
			}
			mustBeWhole(t, other.DB)
		}
	}
}

func TestContentThatGotItsNameIsNotPublishedAgain(t *testing.T) {
	store, secret := memory.New(nil), noise.Bytes(1, 100)
	other := openLive(t, store, &LiveOptions{Every: time.Hour})
	put(t, other.DB, "stays", nil)
	uploadUnnamed(t, other.DB, string(secret))
	if _, err := other.Tree().PutPublished("secret", digest.Of(secret), nil); err != nil {
		t.Fatal(err)
	}
	one := openLive(t, store, &LiveOptions{Every: time.Hour})
	if _, err := one.Purge(t.Context(), []string{"/secret"}, nil); err != nil {
		t.Fatal(err)
	}
	put(t, other.DB, "later", []byte("later"))
	collectAll(t, store)
	if hasBytes(t, store, secret) {
		t.Error("the purged content is back")
	}
}

// distant is a store with latency: half before a call takes effect, half after.
type distant struct {
	objectstore.Store
	put, get time.Duration

	mu          sync.Mutex
	puts, reads int // of the log
}

func (s *distant) count(path objectstore.Path, n *int) {
	if strings.HasPrefix(string(path), batchlog.Prefix) {
		s.mu.Lock()
		*n++
		s.mu.Unlock()
	}
}

// trip waits for half of a call, with up to 20% jitter.
func trip(d time.Duration) {
	wait(d/2 + time.Duration((rand.Float64()-0.5)*0.2*float64(d)))
}

// wait lets time pass in a bubble.
func wait(d time.Duration) { _ = clock.Sleep(context.Background(), d) }

func (s *distant) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	s.count(path, &s.puts)
	trip(s.put)
	defer trip(s.put)
	return s.Store.Put(ctx, path, body, o)
}

func (s *distant) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	s.count(path, &s.reads)
	trip(s.get)
	defer trip(s.get)
	return s.Store.Get(ctx, path, o)
}

// contention records how busy writers affected each other.
type contention struct {
	batches  int
	writes   int
	worst    time.Duration // slowest write
	least    int           // fewest writes by any writer
	puts     int
	requests int
}

// contend runs writers for a period, each with several callers that write back to back,
// against a store where a PUT takes 50 ms and a GET 25 ms.
func contend(t *testing.T, writers, callers int, period time.Duration, options *LiveOptions) (c contention) {
	synctest.Test(t, func(t *testing.T) {
		store := &distant{Store: memory.New(nil), put: 50 * time.Millisecond, get: 25 * time.Millisecond}
		data := map[digest.Digest][]byte{digest.Of([]byte("content")): []byte("content")}
		var mu sync.Mutex
		var work, sessions sync.WaitGroup
		made := make([]int, writers)
		all := make([]*session, writers)
		for i := range writers {
			o := options.normalize()
			s := newSession(&memoryDB{data: data, gate: func(context.Context, string) error { return nil }}, &o)
			sessions.Go(s.serve)
			if err := s.live.attach(t.Context(), store); err != nil {
				t.Fatal(err)
			}
			all[i] = s
		}
		for i, s := range all {
			mine := &made[i]
			for j := range callers {
				work.Go(func() {
					for n, began := 0, time.Now(); time.Since(began) < period; n++ {
						a := &ask{s: s, label: fmt.Sprintf("%d-%d-%d", i, j, n), chunks: [][]byte{[]byte("content")}, expect: -1, done: make(chan struct{})}
						asked := time.Now()
						s.asks <- a
						<-a.done
						if a.err != nil {
							t.Error(a.err)
							return
						}
						mu.Lock()
						c.worst, c.writes, *mine = max(c.worst, time.Since(asked)), c.writes+1, *mine+1
						mu.Unlock()
					}
				})
			}
		}
		work.Wait()
		for _, s := range all {
			close(s.stop)
		}
		sessions.Wait()
		for _, s := range all {
			s.live.endShortBundles()
		}
		c.least = slices.Min(made)
		for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
			if err != nil || meta.Path == "" {
				t.Fatal(err)
			}
			c.batches++
		}
		c.puts, c.requests = store.puts, store.puts+store.reads
	})
	return c
}

// TestWritersThatAreAlwaysBusyTakeTurns checks that no writer starves, and logs the
// figures. STARDUST_LONG=1 runs more writers for longer.
func TestWritersThatAreAlwaysBusyTakeTurns(t *testing.T) {
	period, sizes := 10*time.Second, []int{2, 4}
	if os.Getenv("STARDUST_LONG") != "" {
		period, sizes = time.Minute, []int{1, 2, 4, 16}
	}
	for _, writers := range sizes {
		c := contend(t, writers, 1, period, nil)
		t.Logf("%2d writers: %.1f batches/s, worst wait %v, %d writes, %d of the writer with the fewest; a batch took %.2f PUTs and %.1f GETs",
			writers, float64(c.batches)/period.Seconds(), c.worst.Round(time.Millisecond), c.writes, c.least,
			float64(c.puts)/float64(c.batches), float64(c.requests-c.puts)/float64(c.batches))
		if c.least < c.writes/writers/4 {
			t.Errorf("%d writers: one made %d of %d writes", writers, c.least, c.writes)
		}
	}
}

package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// liveMachine is a deployment with Live, whose workers the test opens.
type liveMachine struct {
	*deployment
	end func() error
}

func newLiveMachine(t *testing.T, store objectstore.Store) *liveMachine {
	need.NotOnWindows(t, need.NoGuests)
	m := &liveMachine{deployment: newDeployment(t, store)}
	m.options.Live, m.options.Follow.Every = true, 5*time.Millisecond
	return m
}

// hold returns once the service could start. That runs until end is called, or it is stopped.
func (m *liveMachine) hold() *liveMachine {
	m.t.Helper()
	connect := func(context.Context, *stardust.DB, bool) (objectstore.Store, func() error, error) {
		return m.store, func() error { return nil }, nil
	}
	ctx, stop := context.WithCancel(m.t.Context())
	up, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- Replicate(ctx, m.path, connect, func(ctx context.Context) error {
			close(up)
			<-ctx.Done()
			return nil
		}, &m.options)
	}()
	end := sync.OnceValue(func() error {
		stop()
		return <-ended
	})
	select {
	case <-up:
	case err := <-ended:
		m.t.Fatal(err)
	}
	m.end = end
	m.t.Cleanup(func() { _ = end() })
	return m
}

func (m *liveMachine) open(options stardust.Options) *stardust.DB {
	m.t.Helper()
	db, _, err := stardust.OpenTree(m.path, &options)
	kit.Must(m.t, err)
	m.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (m *liveMachine) worker() *stardust.DB {
	m.t.Helper()
	return m.open(stardust.Options{Shared: true})
}

func write(db *stardust.DB, name string) error {
	_, err := db.Tree().WriteFile(name, []byte(name), nil)
	return err
}

func awaitFile(t *testing.T, db *stardust.DB, name string) {
	t.Helper()
	kit.Eventually(t, name, func() bool {
		_, err := db.Tree().Stat(name)
		return err == nil
	})
}

func TestALiveServiceStartsWithoutContentAndItsHolderFetches(t *testing.T) {
	store, large := newCreatedStore(t), noise.Bytes(1, 9<<20)
	first := newLiveMachine(t, store).hold().worker()
	put(t, first, "large", large)
	put(t, first, "other", large[:1<<20])
	if got := content(t, mustClone(t, store), "large"); !bytes.Equal(got, large) {
		t.Error("a write has returned, and is not in the bucket")
	}
	billed := newBill(store)
	next := newLiveMachine(t, billed).hold()
	if items, _ := billed.takeRequests(); items["get packs"] > 0 {
		t.Errorf("the start has read content: %v", items)
	}
	if got := content(t, next.open(stardust.Options{ReadOnly: true}), "other"); !bytes.Equal(got, large[:1<<20]) {
		t.Error("a read-only process got other bytes")
	}
	if got := content(t, next.worker(), "large"); !bytes.Equal(got, large) {
		t.Error("a worker got other bytes")
	}
}

func TestAWorkerNeverTakesOverALiveFile(t *testing.T) {
	store := newCreatedStore(t)
	put(t, newLiveMachine(t, store).hold().worker(), "far", noise.Bytes(1, 1<<20))
	m := newLiveMachine(t, store)
	m.options.StaleReads = true
	m.hold()
	policy := &stardust.ForgetOptions{KeepLast: 100}
	outliving := m.worker()
	kit.Must(t, write(outliving, "near"), outliving.SetRetention(t.Context(), policy), m.end())
	early, alone := m.worker(), m.open(stardust.Options{})
	for name, db := range map[string]*stardust.DB{"outliving": outliving, "early": early, "not shared": alone} {
		mustHaveCode(t, name+" write", write(db, "lost"), stardust.CodeNoHolder)
		_, err := db.Tree().Publish(bytes.NewReader([]byte("lost")))
		mustHaveCode(t, name+" upload", err, stardust.CodeNoHolder)
		mustHaveCode(t, name+" removal", db.Tree().Delete("unseen", &stardust.DeleteOptions{IfExists: true}), stardust.CodeNoHolder)
		_, err = db.Erase(t.Context(), "near", nil)
		mustHaveCode(t, name+" erase", err, stardust.CodeNoHolder)
		_, err = db.Tree().ReadFile("far")
		mustHaveCode(t, name+" read", err, stardust.CodeNotLocal)
		if got := content(t, db, "near"); string(got) != "near" {
			t.Errorf("%s reads %q", name, got)
		}
		kit.Must(t, db.SetRetention(t.Context(), policy))
	}
	kit.Must(t, alone.Close())
	m.hold()
	kit.Must(t, write(outliving, "outliving"), write(early, "early"))
	content(t, early, "far")
	newDeployment(t, store).mustServe("near", "outliving", "early")
}

func TestAWriteWhoseLiveHolderEndsIsNotSentAgain(t *testing.T) {
	var armed atomic.Bool
	reached, proceed := make(chan struct{}), make(chan struct{})
	store := newCreatedStore(t)
	m := newLiveMachine(t, beforeEachCall(store, func(op string, _ objectstore.Path) error {
		if op == "put" && armed.Swap(false) {
			close(reached)
			<-proceed
		}
		return nil
	})).hold()
	db := m.worker()
	kit.Must(t, write(db, "first"))
	armed.Store(true)
	var work sync.WaitGroup
	work.Go(func() {
		<-reached
		kit.Must(t, m.end())
	})
	mustHaveCode(t, "the write", write(db, "unknown"), CodeUnknownOutcome)
	close(proceed)
	work.Wait()
	newDeployment(t, store).mustServe("first", "unknown")
}

func TestALiveServiceStartsInAnOutageAndWritesAfterIt(t *testing.T) {
	store := newCreatedStore(t)
	var down atomic.Bool
	m := newLiveMachine(t, beforeEachCall(store, func(string, objectstore.Path) error {
		if down.Load() {
			return errors.New("no route")
		}
		return nil
	}))
	m.options.StaleReads = true
	db := m.hold().worker()
	kit.Must(t, write(db, "before"))
	down.Store(true)
	if err := write(db, "during"); !errors.Is(err, stardust.StatusIO) {
		t.Errorf("a write in an outage: %v", err)
	}
	kit.Must(t, m.end(), write(newLiveMachine(t, store).hold().worker(), "elsewhere"))
	if m.hold().start.Offline == nil {
		t.Errorf("it started as %+v", m.start)
	}
	mustHaveCode(t, "a write", write(db, "lost"), stardust.CodeNoHolder)
	content(t, m.worker(), "before")
	down.Store(false)
	awaitFile(t, db, "elsewhere")
	kit.Eventually(t, "a write", func() bool { return write(db, "after") == nil })
	newDeployment(t, store).mustServe("before", "elsewhere", "after")
}

func TestALiveServiceWritesNothingToABucketThatWentBack(t *testing.T) {
	store := newCreatedStore(t)
	m := newLiveMachine(t, store)
	var told atomic.Bool
	m.options.Follow.Problem = func(err error) { told.Store(errors.Is(err, ErrDamaged)) }
	db := m.hold().worker()
	kit.Must(t, write(db, "old"))
	restore := backUp(t, store)
	kit.Must(t, write(db, "a"), write(db, "b"))
	restore()
	kit.Eventually(t, "a warning", told.Load)
	mustHaveCode(t, "a write", write(db, "c"), CodeNotWritten)
	if err := m.end(); !errors.Is(err, ErrNotPushed) {
		t.Errorf("it ended with %v", err)
	}
	m.hold()
	newDeployment(t, store).mustServe("old", "a", "b")
}

func TestAFileChangesBetweenPlainAndLive(t *testing.T) {
	store := newCreatedStore(t)
	m := newLiveMachine(t, store)
	m.options.Live = false
	m.write("pushed")
	unpushed := openDB(t, m.path)
	kit.Must(t, write(unpushed, "unpushed"), unpushed.Close())
	m.options.Live = true
	db := m.hold().worker()
	put(t, newLiveMachine(t, store).hold().worker(), "large", noise.Bytes(1, 1<<20))
	kit.Must(t, write(db, "live"), db.Close(), m.end())
	m.options.Live = false
	m.write("plain")
	mustEqual(t, mustClone(t, store), openDB(t, m.path))
	newDeployment(t, store).mustServe("pushed", "unpushed", "live", "plain")
}

func increment(b *stardust.Batch) error {
	text, err := b.ReadFile("counter")
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	n, _ := strconv.Atoi(string(text))
	return b.WriteFile("counter", []byte(strconv.Itoa(n+1)), nil)
}

func TestATransactionGetsThroughBesideMachinesThatNeverPause(t *testing.T) {
	t.Run("with the write lock", func(t *testing.T) { countBesideBusyMachines(t, stardust.Tree.Atomically) })
	t.Run("by retries", func(t *testing.T) {
		countBesideBusyMachines(t, func(tree stardust.Tree, fn func(*stardust.Batch) error) (stardust.BatchResult, error) {
			return nodes.RetryBatch(tree, fn)
		})
	})
}

func countBesideBusyMachines(t *testing.T, transact func(stardust.Tree, func(*stardust.Batch) error) (stardust.BatchResult, error)) {
	store := delayed(newCreatedStore(t), func() time.Duration { return 2 * time.Millisecond })
	ctx, stop := context.WithCancel(t.Context())
	var busy sync.WaitGroup
	var counted atomic.Int64
	for range 2 {
		db := newLiveMachine(t, store).hold().worker()
		busy.Go(func() {
			for ctx.Err() == nil {
				if _, err := transact(db.Tree(), increment); err != nil {
					t.Error(err)
					return
				}
				counted.Add(1)
			}
		})
	}
	db := newLiveMachine(t, store).hold().worker().Tree()
	const slow = 10
	for range slow {
		_, err := transact(db, func(b *stardust.Batch) error {
			defer wait(30 * time.Millisecond)
			_, errRead := db.Stat("/") // neither a read nor an upload waits for the lock
			return cmp.Or(errRead, errOf(db.Publish(strings.NewReader("an upload"))), increment(b))
		})
		if err != nil {
			t.Error(err)
			break
		}
	}
	stop()
	busy.Wait()
	if got, want := string(content(t, mustClone(t, store), "counter")), fmt.Sprint(counted.Load()+slow); got != want {
		t.Errorf("the counter is %s, want %s", got, want)
	}
}

// lateTrim is a store in which gc can delete no tombstone until that is allowed. A gc that keeps tombstones for no time
// could overtake a write in progress, whose outcome is then rightly unknown.
type lateTrim struct {
	objectstore.Store
	isAllowed atomic.Bool
}

func (s *lateTrim) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if path == batchlog.TrimPath && options.Mode == objectstore.Update && !s.isAllowed.Load() {
		return nil, objectstore.Transient(errors.New("try again later"), 0)
	}
	return s.Store.Put(ctx, path, body, options)
}

func TestPolicyEraseAndGCWorkOnSeveralLiveMachines(t *testing.T) {
	store, secret := &lateTrim{Store: newCreatedStore(t)}, noise.Bytes(1, 200<<10)
	var machines []*liveMachine
	var workers []*stardust.DB
	for range 2 {
		m := newLiveMachine(t, store)
		m.options.GCEvery, m.options.GC = 20*time.Millisecond, &GCOptions{Grace: -1, KeepTombstones: -1}
		db := m.hold().open(stardust.Options{Shared: true, Maintain: true})
		kit.Must(t, db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Millisecond}))
		put(t, db, "webcam", noise.Bytes(2, 100<<10))
		machines, workers = append(machines, m), append(workers, db)
	}
	put(t, workers[0], "secret", secret)
	awaitFile(t, workers[1], "secret")
	content(t, workers[1], "secret")
	var work sync.WaitGroup
	for i, db := range workers {
		work.Go(func() {
			for n := range 10 {
				_, err := db.Tree().WriteFile("webcam", noise.Bytes(uint64(10+10*i+n), 100<<10), nil)
				if err = errors.Join(err, write(db, fmt.Sprint(i, "-", n))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	_, err := workers[0].Erase(t.Context(), "secret", nil)
	work.Wait()
	kit.Must(t, err)
	store.isAllowed.Store(true)
	kit.Eventually(t, "a bucket with one picture", func() bool {
		return bytesIn(t, store, "packs/") < 150<<10
	})
	for _, m := range machines {
		kit.Eventually(t, "a file without the secret", func() bool {
			file, err := os.ReadFile(m.path)
			return err == nil && !bytes.Contains(file, secret[:64])
		})
		kit.Must(t, m.end())
	}
	mustBeSound(t, store)
	newDeployment(t, store).mustServe("0-0", "0-9", "1-0", "1-9")
}

func TestALiveWorkerRemovesWhatItsFileHasNotSeenYet(t *testing.T) {
	store := newCreatedStore(t)
	other := newLiveMachine(t, store).hold().worker()
	m := newLiveMachine(t, store)
	m.options.Follow.Every = time.Hour
	db := m.hold().worker()
	for name, remove := range map[string]func(string) error{
		"delete": func(path string) error { return db.Tree().Delete(path, &stardust.DeleteOptions{IfExists: true}) },
		"erase": func(path string) error {
			_, err := db.Erase(t.Context(), path, &stardust.EraseOptions{IfExists: true})
			return err
		},
	} {
		kit.Must(t, write(other, name), remove(name))
		if _, err := mustClone(t, store).Tree().Stat(name); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("after %s: %v", name, err)
		}
	}
}

func TestAWorkerThatHasMadeTheFileDoesNotBlockALiveStart(t *testing.T) {
	store := newCreatedStore(t)
	for _, name := range []string{"first", "second"} {
		m := newLiveMachine(t, store)
		kit.Must(t, os.MkdirAll(filepath.Dir(m.path), 0o700))
		early := m.worker()
		kit.Must(t, write(m.hold().worker(), name))
		kit.Must(t, write(early, "early "+name))
	}
	newDeployment(t, store).mustServe("first", "second", "early first", "early second")
}

func TestATransactionThatWritesNothingEndsItsLease(t *testing.T) {
	store := newCreatedStore(t)
	m := newLiveMachine(t, store)
	m.options.Follow.Every = time.Hour
	db := m.hold().worker()
	kit.Must(t, write(newLiveMachine(t, store).hold().worker(), "other"))
	b, err := bucket.Open(t.Context(), store)
	kit.Must(t, err)
	claimed := func() bool {
		head, err := b.Head(t.Context())
		kit.Must(t, err)
		return head.LeaseTerm() > 0
	}
	batch := db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	_, err = batch.Stat("other")
	if !claimed() {
		t.Error("it has not asked the other machine to wait")
	}
	kit.Must(t, err, batch.Close())
	kit.Eventually(t, "the end of the claim", func() bool { return !claimed() })
}

func TestEveryProcessOfAConsistentServiceSeesOtherMachinesWrites(t *testing.T) {
	store := newCreatedStore(t)
	other, m := newLiveMachine(t, store).hold().worker(), newLiveMachine(t, store)
	m.options.Follow.Every, m.options.StaleReads = time.Hour, true
	readers := []*stardust.DB{m.hold().worker(), m.open(stardust.Options{ReadOnly: true})}
	kit.Must(t, write(other, "first"))
	if errOf(readers[0].Tree().Stat("first")) == nil {
		t.Error("a stale read has asked the bucket")
	}
	kit.Must(t, m.end())
	m.options.StaleReads = false
	m.hold()
	for i, db := range readers {
		name := fmt.Sprint(i)
		kit.Must(t, write(other, name), errOf(db.Tree().ReadFile(name)), errOf(db.Tree().Stat(name)))
		if errOf(db.Tree().WithContext(catalog.WithMemoryOnly(t.Context())).Stat(name)) == nil {
			t.Error("a read was answered from memory")
		}
	}
	kit.Must(t, m.end())
	for _, db := range append(readers, m.worker(), m.open(stardust.Options{ReadOnly: true})) {
		mustHaveCode(t, "a read without replicate", errOf(db.Tree().Stat("first")), stardust.CodeNoHolder)
	}
	m.hold()
	kit.Must(t, errOf(readers[0].Tree().Stat("first")))
}

func TestWorkersThatOpenedFirstGetTheRestoredDatabase(t *testing.T) {
	for _, live := range []bool{true, false} {
		store := newCreatedStore(t)
		kit.Must(t, write(newLiveMachine(t, store).hold().worker(), "photo"))
		m := newLiveMachine(t, store)
		m.options.Live = live
		kit.Must(t, os.MkdirAll(filepath.Dir(m.path), 0o755))
		holder, guest, reader := m.worker(), m.worker(), m.open(stardust.Options{ReadOnly: true})
		kit.Must(t, holder.SetRetention(t.Context(), &stardust.ForgetOptions{KeepLast: 9}))
		begun := holder.Tree().NewBatch(nil)
		kit.Must(t, begun.WriteFile("begun", noise.Bytes(1, 1<<20), nil))
		m.hold()
		for _, db := range []*stardust.DB{reader, guest, holder} {
			kit.Must(t, errOf(db.Tree().ReadFile("photo")))
		}
		mustHaveCode(t, "a write across the restore", errOf(begun.Commit()), CodeNotWritten)
		kit.Must(t, write(guest, "guest"), guest.Close(), write(holder, "holder"), holder.Close(), m.end())
		newDeployment(t, store).mustServe("photo", "guest", "holder")
	}
}

func TestALiveFileKeepsItsBoundAlsoInAnExclusiveTransaction(t *testing.T) {
	const keep = 4 << 20
	m := newLiveMachine(t, newCreatedStore(t))
	m.options.Keep = keep
	db, large := m.hold().worker(), noise.Bytes(1, 5*keep)
	b := db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	kit.Must(t, b.WriteFile("large", large, nil), errOf(b.Commit()))
	uploadUnnamed(t, db, string(noise.Bytes(2, 2*keep)))
	if !bytes.Equal(content(t, db, "large"), large) {
		t.Error("wrong content")
	}
	kit.Eventually(t, "content is evicted", func() bool {
		info, err := db.Info()
		return err == nil && info.ChunkBytes-info.MissingBytes <= keep
	})
}

func TestAStartAfterAGCReadsSmallContentAtMostOnce(t *testing.T) {
	const pushes = 60
	store := newBill(newCreatedStore(t))
	db := pushedOneByOne(t, store, pushes, PushOptions{})
	kit.Must(t, errOf(GC(t.Context(), store, nil)), write(db, "later"))
	mustPush(t, db, store)
	for live, most := range map[bool]int{true: 10, false: pushes + 10} {
		m := newLiveMachine(t, store)
		m.options.Live, m.options.Follow.Every = live, time.Hour
		store.takeRequests()
		m.hold()
		if !live {
			kit.Must(t, m.end())
		}
		if items, _ := store.takeRequests(); items["get log"] > most {
			t.Errorf("live %v: %v", live, items)
		}
		mustEqual(t, db, m.open(stardust.Options{ReadOnly: true}))
		kit.Must(t, m.end())
	}
}

package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// machine is a deployment that runs beside the test.
type machine struct {
	*deployment
	db      *stardust.DB
	stopped <-chan struct{} // by Replicate
	pushes  atomic.Int64    // that have succeeded
	end     func() error
}

// background starts the deployment, and waits for its first push. Its service runs until end is called.
func (d *deployment) background() *machine {
	m := &machine{deployment: d}
	d.options.Follow.Status = func(s Status) {
		if s.Report != nil && s.Err == nil {
			m.pushes.Add(1)
		}
	}
	up, down, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- d.run(func(ctx context.Context, db *stardust.DB) {
			m.db, m.stopped = db, ctx.Done()
			close(up)
			<-down
		})
	}()
	m.end = sync.OnceValue(func() error {
		close(down)
		return <-ended
	})
	select {
	case <-up:
	case err := <-ended:
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = m.end() })
	kit.Eventually(d.t, "the first push", func() bool { return m.pushes.Load() > 0 })
	return m
}

// do makes a change, and waits for its push.
func (m *machine) do(change func()) {
	m.t.Helper()
	before := m.pushes.Load()
	change()
	kit.Eventually(m.t, "a push", func() bool {
		select {
		case <-m.stopped:
			m.t.Fatal("the service was stopped")
		default:
		}
		return m.pushes.Load() > before
	})
}

func (d *deployment) mustLeaveOnlyItsFile() {
	d.t.Helper()
	names, _ := filepath.Glob(d.path + ".*")
	if len(names) > 0 {
		d.t.Errorf("it has left %q", names)
	}
}

func TestARollingDeploymentStrandsNothing(t *testing.T) {
	store := newStore()
	first := newDeployment(t, store)
	kit.Must(t, first.run(func(_ context.Context, db *stardust.DB) { put(t, db, "large", noise.Bytes(1, 1<<20)) }))
	billed := newBill(store)
	var unaware sync.Mutex // keeps the next machine from noticing the old one's push
	old, next := first.background(), newDeployment(t, beforeEachCall(billed, func(string, objectstore.Path) error {
		unaware.Lock()
		defer unaware.Unlock()
		return nil
	})).background()
	unaware.Lock()
	old.do(func() { put(t, old.db, "old", []byte("old")) })
	kit.Must(t, old.end())
	billed.takeRequests()
	put(t, next.db, "new", []byte("new"))
	unaware.Unlock()
	<-next.stopped
	mustHaveCode(t, "a write while it drains", write(next.db, "draining"), CodeNotWritten)
	if err := next.end(); !errors.Is(err, ErrDiverged) || errors.Is(err, ErrNotPushed) {
		t.Errorf("it ended with %v", err)
	}
	if items, _ := billed.takeRequests(); items["get packs"] > 0 {
		t.Errorf("content that the file had was downloaded: %v", items)
	}
	newDeployment(t, store).mustServe("old", "new")
	next.mustLeaveOnlyItsFile()
	db := openDB(t, next.path)
	if keep, err := Kept(t.Context(), db); keep != KeepAll || err != nil {
		t.Errorf("the file keeps %v, %v", keep, err)
	}
	mustEqual(t, mustClone(t, store), db)
}

func TestTheLastCommitsGetInBesideAMachineThatPushesAllTheTime(t *testing.T) {
	store := newStore()
	newDeployment(t, store).write("first")
	busy := newDeployment(t, store).background()
	var written []string
	leaving := newDeployment(t, store)
	leaving.options.Follow.Every = time.Hour
	leaving.options.Replayed = func(*ReplayReport) { // the other comes first, unless it has been asked to wait
		name := fmt.Sprint("busy", len(written))
		written = append(written, name)
		put(t, busy.db, name, []byte(name))
		patient, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		before := busy.pushes.Load()
		_ = kit.Poll(patient, func() bool { return busy.pushes.Load() > before })
	}
	old := leaving.background()
	busy.do(func() { put(t, busy.db, "ahead", []byte("ahead")) })
	put(t, old.db, "last", []byte("last"))
	kit.Must(t, old.end())
	<-busy.stopped
	if err := busy.end(); errors.Is(err, ErrNotPushed) {
		t.Error(err)
	}
	newDeployment(t, store).mustServe(append(written, "first", "ahead", "last")...)
	old.mustLeaveOnlyItsFile()
}

func TestAFileWhoseReplayWasCutShortIsFilledAtTheNextStart(t *testing.T) {
	store := newStore()
	d := newDeployment(t, store)
	large := noise.Bytes(1, 1<<20)
	kit.Must(t, d.run(func(_ context.Context, db *stardust.DB) { put(t, db, "large", large) }))
	var gone atomic.Bool
	d.store = beforeEachCall(store, func(string, objectstore.Path) error {
		if gone.Load() {
			return errKilled
		}
		return nil
	})
	d.options.Replayed = func(*ReplayReport) { gone.Store(true) }
	m := d.background()
	newDeployment(t, store).write("theirs")
	put(t, m.db, "ours", []byte("ours"))
	if err := m.end(); !errors.Is(err, ErrNotPushed) {
		t.Fatal(err)
	}
	d.store = store
	d.mustServe("ours", "theirs")
	if !bytes.Equal(content(t, openDB(t, d.path), "large"), large) {
		t.Error("other content")
	}
	newDeployment(t, store).mustServe("ours", "theirs")
}

// withOldVersions returns a store whose database has a policy, and versions that expire can take.
func withOldVersions(t *testing.T) objectstore.Store {
	t.Helper()
	store := newStore()
	kit.Must(t, newDeployment(t, store).run(func(ctx context.Context, db *stardust.DB) {
		kit.Must(t, db.SetRetention(ctx, &stardust.ForgetOptions{KeepLast: 1}))
		for i := range 5 {
			put(t, db, "a", fmt.Append(nil, "version ", i))
		}
		put(t, db, "a", []byte("a"))
	}))
	return store
}

func (m *machine) expire(keep int) {
	m.t.Helper()
	m.do(func() {
		kit.Eventually(m.t, "a forget", func() bool {
			report, err := m.db.Forget(m.t.Context(), &stardust.ForgetOptions{KeepLast: keep})
			return err == nil && report.Forgotten > 0
		})
	})
}

func forgetsIn(t *testing.T, store objectstore.Store) int {
	t.Helper()
	list, err := Forgets(t.Context(), store, 0)
	kit.Must(t, err)
	return len(list)
}

func TestExpiryAloneMakesNoMachineDiverge(t *testing.T) {
	for writer := range 2 {
		store := withOldVersions(t)
		machines := []*machine{newDeployment(t, store).background(), newDeployment(t, store).background()}
		if _, err := GC(t.Context(), store, &GCOptions{Merge: true, Grace: -1, bundleSizes: []int64{1}}); err != nil {
			t.Fatal(err)
		}
		machines[0].expire(3)
		machines[1].expire(2)
		kit.Must(t, machines[1-writer].end())
		m := machines[writer]
		m.do(func() { put(t, m.db, "b", []byte("b")) })
		kit.Must(t, m.end())
		machines[1-writer].mustServe("a", "b")
		if n := forgetsIn(t, store); n != 1 {
			t.Errorf("the bucket has %d forgets", n)
		}
	}
}

func TestAMachineThatIsAlonePushesItsExpiry(t *testing.T) {
	store := withOldVersions(t)
	m := newDeployment(t, store).background()
	m.expire(3)
	newDeployment(t, store).mustServe("a") // which comes and goes
	m.expire(2)
	if n := forgetsIn(t, store); n != 2 {
		t.Errorf("the bucket has %d forgets", n)
	}
}

func TestAForgetFromElsewhereStopsNoIdleService(t *testing.T) {
	store := withOldVersions(t)
	m := newDeployment(t, store).background()
	other := mustClone(t, store)
	forget(t, other, 2)
	mustPush(t, other, store)
	m.expire(3)
	kit.Must(t, m.end())
}

func TestAFileThatNeverHadANodeCountsAsMissing(t *testing.T) {
	store := newStore()
	newDeployment(t, store).write("a")
	openEarly := func(d *deployment) *stardust.DB {
		kit.Must(t, os.MkdirAll(filepath.Dir(d.path), 0o700))
		db := openDB(t, d.path)
		kit.Must(t, db.SetRetention(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
		return db
	}
	t.Run("before the restore", func(t *testing.T) {
		d := newDeployment(t, failingOn(store, "", objectstore.Transient(errCut, 0)))
		kit.Must(t, openEarly(d).Close())
		d.mustRefuse(errCut)
		d.store = store
		d.mustServe("a")
		d.mustLeaveOnlyItsFile()
	})
	t.Run("during it", func(t *testing.T) {
		d := newDeployment(t, store)
		once := sync.OnceFunc(func() { kit.Must(t, openEarly(d).Close()) })
		d.options.Progress = func(Progress) { once() }
		d.mustServe("a")
		d.mustLeaveOnlyItsFile()
	})
	t.Run("by a process that still runs", func(t *testing.T) {
		need.NotOnWindows(t, need.OpenFilesStay)
		d := newDeployment(t, store)
		var told error
		d.options.Follow.Problem = func(err error) { told = err }
		early := openEarly(d)
		d.mustServe("a")
		if _, err := early.Tree().WriteFile("/lost", nil, nil); err == nil || !strings.Contains(fmt.Sprint(told), "start that process again") {
			t.Errorf("its write: %v; told: %v", err, told)
		}
		_ = early.Close()
		d.mustServe("a")
	})
	t.Run("beside an empty bucket it keeps its policy", func(t *testing.T) {
		d := newDeployment(t, newStore())
		kit.Must(t, openEarly(d).Close())
		d.mustServe()
		if !hasRetentionPolicy(mustClone(t, d.store)) {
			t.Error("the policy is gone")
		}
	})
	t.Run("one that had a directory has diverged", func(t *testing.T) {
		d := newDeployment(t, store)
		db := openEarly(d)
		made, err := db.Tree().Mkdir("d", nil)
		kit.Must(t, err, db.Tree().Remove(made.Entity, 0), db.Close())
		d.mustRefuse(ErrDiverged)
	})
}

func TestAReplicaThatStaysOpenGivesUpErasedBytes(t *testing.T) {
	secret := noise.Bytes(7, 300)
	for name, follow := range map[string]func(*testing.T, objectstore.Store, string){
		"a reader": func(t *testing.T, store objectstore.Store, path string) {
			db := openDB(t, path)
			var work sync.WaitGroup
			t.Cleanup(work.Wait)
			work.Go(func() {
				_ = Track(t.Context(), db, func(context.Context) (objectstore.Store, error) { return store, nil }, &TrackOptions{Every: time.Millisecond})
			})
		},
		"a writer": func(t *testing.T, store objectstore.Store, path string) {
			db, err := Open(t.Context(), store, path, &LiveOptions{Every: time.Millisecond})
			kit.Must(t, err)
			t.Cleanup(func() { _ = db.Close() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			db, store, path := newDB(t), newStore(), filepath.Join(need.FastDir(t), "replica")
			put(t, db, "passport", secret)
			put(t, db, "other", noise.Bytes(8, 300))
			mustPush(t, db, store)
			_, err := Clone(t.Context(), store, path, nil)
			kit.Must(t, err)
			follow(t, store, path)
			has := func() bool {
				file, _ := os.ReadFile(path)
				log, _ := os.ReadFile(path + "-wal")
				return bytes.Contains(append(file, log...), secret[50:90]) || bytes.Contains(append(file, log...), []byte("passport"))
			}
			if !has() {
				t.Fatal("the replica never had it")
			}
			_, err = db.Purge(t.Context(), []string{"/passport"}, nil)
			kit.Must(t, err)
			mustPush(t, db, store)
			kit.Eventually(t, "the bytes to go", func() bool { return !has() })
		})
	}
}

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
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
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

func TestCommitsBesideAnotherWriterAreReplayed(t *testing.T) {
	if need.Short(t) {
		t.Skip("it waits for many seconds of real time")
	}
	store := newCreatedStore(t)
	first := newDeployment(t, store)
	kit.Must(t, first.run(func(_ context.Context, db *stardust.DB) { put(t, db, "large", noise.Bytes(1, 1<<20)) }))
	billed := newBill(store)
	var unaware sync.Mutex // keeps the machine from noticing the other's push
	next := newDeployment(t, beforeEachCall(billed, func(string, objectstore.Path) error {
		unaware.Lock()
		defer unaware.Unlock()
		return nil
	})).background()
	unaware.Lock()
	pushFromElsewhere(t, store, "old")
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
	if need.Short(t) {
		t.Skip("it waits for many seconds of real time")
	}
	store := newCreatedStore(t)
	newDeployment(t, store).write("first")
	busy := newDeployment(t, store).background()
	var written []string
	var isCutOff atomic.Bool // so that it starts without a handover
	leaving := newDeployment(t, beforeEachCall(store, func(string, objectstore.Path) error {
		if isCutOff.Load() {
			return objectstore.Transient(errCut, 0)
		}
		return nil
	}))
	kit.Must(t, os.MkdirAll(filepath.Dir(leaving.path), 0o700), errOf(Clone(t.Context(), store, leaving.path, nil)))
	isCutOff.Store(true)
	leaving.options.Ready = func(Start) { isCutOff.Store(false) }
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
	store := newCreatedStore(t)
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
	pushFromElsewhere(t, store, "theirs")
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
	store := newCreatedStore(t)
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

func TestTheExpiryOfAReplacedMachineDoesNotReachItsSuccessor(t *testing.T) {
	store := withOldVersions(t)
	old := newDeployment(t, store).background()
	old.expire(3)
	next := newDeployment(t, store).background()
	old.expire(2)
	kit.Must(t, old.end())
	next.do(func() { put(t, next.db, "b", []byte("b")) })
	kit.Must(t, next.end())
	old.mustServe("a", "b")
	if n := forgetsIn(t, store); n != 1 {
		t.Errorf("the bucket has %d forgets", n)
	}
}

func TestAReplacedMachineWritesNothingAndStopsOnceItIsOutdated(t *testing.T) {
	if need.Short(t) {
		t.Skip("it waits for many seconds of real time")
	}
	store := newCreatedStore(t)
	old := newDeployment(t, store).background()
	put(t, old.db, "a", []byte("a"))
	next := newDeployment(t, store).background()
	if string(content(t, next.db, "a")) != "a" || string(content(t, old.db, "a")) != "a" {
		t.Error("a machine lacks the last write")
	}
	put(t, next.db, "b", []byte("b"))
	<-old.stopped
	_, err := old.db.Tree().Publish(bytes.NewReader(noise.Bytes(1, 3<<20)))
	mustHaveCode(t, "content without a name", err, CodeNotWritten)
	if err := old.end(); !errors.Is(err, ErrReplaced) || errors.Is(err, ErrNotPushed) {
		t.Errorf("it ended with %v", err)
	}
	old.mustRefuse(ErrReplaced)
	next.do(func() { put(t, next.db, "c", []byte("c")) })

	worker := openDB(t, old.path)
	_, err = worker.Tree().WriteFile("/late", []byte("late"), nil)
	mustHaveCode(t, "a write after replicate has exited", err, CodeNotWritten)
	mustPull(t, worker, store)
	kit.Must(t, worker.Close())

	kit.Must(t, os.Remove(old.path+"-service"))
	old.mustServe("a", "b", "c")
}

func TestAReplacedFileCanBePurgedAndReleased(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openDB(t, path)
	put(t, db, "secret", []byte("secret"))
	record, err := loadServiceRecord(path)
	kit.Must(t, errors.Join(err, record.save(stateReplaced)))
	_, err = db.Tree().WriteFile("/late", nil, nil)
	if mustHaveCode(t, "a write", err, CodeNotWritten); !strings.Contains(err.Error(), record.path) {
		t.Errorf("%v does not say how to release the file", err)
	}
	kit.Must(t, errOf(db.Erase(t.Context(), "/secret", nil)))
	kit.Must(t, record.save(stateServing))
	put(t, db, "late", nil)
}

func TestAWriteWaitsForThePusherThatWasPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := newDB(t)
		file := (*core.DB)(db).Replica()
		defer file.PinHeartbeat()()
		for _, step := range []struct {
			name      string
			onWaking  func()
			isRefused bool
		}{
			{"it stays suspended", func() {}, true},
			{"it is still the holder", func() { file.PinHeartbeat() }, false},
			{"it was replaced", func() { file.Fence() }, true},
		} {
			kit.Must(t, clock.Sleep(t.Context(), silenceLimit))
			began := time.Now()
			time.AfterFunc(time.Second, step.onWaking)
			_, err := db.Tree().WriteFile("/number", []byte(step.name), nil)
			if status.HasCode(err, CodeNotWritten) != step.isRefused || time.Since(began) < time.Second {
				t.Errorf("%s: %v after %v", step.name, err, time.Since(began))
			}
		}
	})
}

func TestAHandoverWaitsForACommitThatIsUnderWay(t *testing.T) {
	if need.Short(t) {
		t.Skip("it waits for many seconds of real time")
	}
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	committing, proceed := make(chan struct{}), make(chan struct{})
	var isArmed atomic.Bool
	m := d.background()
	kit.Must(t, m.db.Close())
	db, _, err := stardust.OpenTree(d.path, &stardust.Options{Now: func() time.Time { // a commit reads the clock behind the fence
		if isArmed.Swap(false) {
			close(committing)
			<-proceed
		}
		return time.Now()
	}})
	kit.Must(t, err)
	defer db.Close()
	isArmed.Store(true)
	written := make(chan error, 1)
	go func() { written <- errOf(db.Tree().Mkdir("slow", nil)) }()
	<-committing
	next := newDeployment(t, store)
	next.options.Waiting = func() { time.AfterFunc(3*time.Second, func() { close(proceed) }) }
	_, err = next.background().db.Tree().Stat("slow")
	kit.Must(t, <-written, err)
}

func TestTwoProcessesOnOneFileAreOneMachine(t *testing.T) {
	store := newCreatedStore(t)
	first := newDeployment(t, store).background()
	second := newDeployment(t, store)
	second.path = first.path
	connect := func(context.Context, *stardust.DB, bool) (objectstore.Store, func() error, error) {
		return store, func() error { return nil }, nil
	}
	kit.Must(t, Replicate(t.Context(), first.path, connect, func(context.Context) error { return write(first.db, "a") }, &second.options))
	first.do(func() { put(t, first.db, "b", []byte("b")) })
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
	store := newCreatedStore(t)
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
		d := newDeployment(t, newCreatedStore(t))
		kit.Must(t, openEarly(d).Close())
		d.mustServe()
		if policies, err := mustClone(t, d.store).Retentions(); len(policies) != 1 {
			t.Errorf("the policy is gone: %v", err)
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
	for name, open := range map[string]func(*testing.T, objectstore.Store, string){
		"a reader": func(t *testing.T, store objectstore.Store, path string) { follow(t, path, store) },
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
			open(t, store, path)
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

package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// deployment is the file of a service, with its store.
type deployment struct {
	t       *testing.T
	path    string
	store   objectstore.Store
	options ReplicateOptions
	start   *Start // of the last run; nil if that did not start the service
}

// createIn creates an empty database in a store, as the command create does, and returns the store.
func createIn(t *testing.T, store objectstore.Store) objectstore.Store {
	t.Helper()
	kit.Must(t, errOf(bucket.OpenOrCreate(t.Context(), store)))
	return store
}

func newCreatedStore(t *testing.T) objectstore.Store {
	t.Helper()
	return createIn(t, newStore())
}

func newDeployment(t *testing.T, store objectstore.Store) *deployment {
	d := &deployment{t: t, path: filepath.Join(need.FastDir(t), "data", "db"), store: store}
	d.options.Follow = FollowOptions{Every: time.Millisecond, StopTimeout: time.Hour, Backoff: objectstore.Backoff{Max: time.Millisecond}}
	d.options.Ready = func(s Start) { d.start = &s }
	return d
}

// run replicates a service that has the file open. It may be nil.
func (d *deployment) run(service func(context.Context, *stardust.DB)) error {
	d.start = nil
	connect := func(context.Context, *stardust.DB, bool) (objectstore.Store, func() error, error) {
		return d.store, func() error { return nil }, nil
	}
	return Replicate(d.t.Context(), d.path, connect, func(ctx context.Context) error {
		db := openDB(d.t, d.path)
		if service != nil {
			service(ctx, db)
		}
		return db.Close()
	}, &d.options)
}

// write runs a service that stores a file.
func (d *deployment) write(name string) {
	d.t.Helper()
	err := d.run(func(_ context.Context, db *stardust.DB) { put(d.t, db, name, []byte(name)) })
	if err != nil {
		d.t.Fatal(err)
	}
}

// mustServe runs a service that needs files of write.
func (d *deployment) mustServe(names ...string) {
	d.t.Helper()
	err := d.run(func(_ context.Context, db *stardust.DB) {
		for _, name := range names {
			if got := content(d.t, db, name); string(got) != name {
				d.t.Errorf("%s has %q", name, got)
			}
		}
	})
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *deployment) mustRefuse(want error) {
	d.t.Helper()
	err := d.run(nil)
	if !errors.Is(err, want) || d.start != nil {
		d.t.Fatalf("%v, want %v; it started as %+v", err, want, d.start)
	}
}

func (d *deployment) mustHaveNoFile() {
	d.t.Helper()
	_, err := os.Lstat(d.path)
	if !errors.Is(err, fs.ErrNotExist) {
		d.t.Fatalf("there is a file: %v", err)
	}
}

// pushFromElsewhere stores a file as a writer does that takes no claim.
func pushFromElsewhere(t *testing.T, store objectstore.Store, name string) {
	t.Helper()
	other := mustClone(t, store)
	put(t, other, name, []byte(name))
	kit.Must(t, errOf(Push(t.Context(), other, store, nil)))
}

// failingOn returns a store that fails the calls whose operation and path begin with a text.
func failingOn(inner objectstore.Store, call string, err error) objectstore.Store {
	return beforeEachCall(inner, func(op string, path objectstore.Path) error {
		if strings.HasPrefix(op+" "+path.String(), call) {
			return err
		}
		return nil
	})
}

func TestReplicateBeginsRestoresAndCatchesUp(t *testing.T) {
	store := newCreatedStore(t)
	old, next := newDeployment(t, store), newDeployment(t, store)
	old.options.Follow.Every = time.Hour // so only the last push can send the commit
	old.write("a")
	next.mustServe("a")
	if next.start.Cloned == nil {
		t.Errorf("the restore: %+v", next.start)
	}
	next.write("b")
	old.mustServe("a", "b")
	if old.start.Pulled == nil {
		t.Errorf("the file that was behind: %+v", old.start)
	}

	// A replica moves to another bucket only once that has a database.
	old.store = newStore()
	old.mustRefuse(ErrNoDatabase)
	if left := pathsUnder(t, old.store, ""); len(left) > 0 {
		t.Errorf("the refusal has left %q", left)
	}
	createIn(t, old.store)
	old.write("c")
	old.write("d")
	newDeployment(t, old.store).mustServe("a", "b", "c", "d")
}

func TestReplicateNeverStartsEmptyByMistake(t *testing.T) {
	outage := objectstore.Transient(errCut, 0)
	full := newCreatedStore(t)
	pushedWith(t, full, -1)
	for name, test := range map[string]struct {
		store objectstore.Store
		call  string
		err   error
	}{
		"wrong keys":               {full, "", objectstore.ErrUnauthenticated},
		"no bucket":                {full, "", objectstore.ErrNoBucket},
		"an outage":                {full, "", outage},
		"an outage in the restore": {full, "get packs/", outage},
		"no right to list":         {newStore(), "list", objectstore.ErrPermissionDenied},
		"no database":              {newStore(), "none", ErrNoDatabase},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t, failingOn(test.store, test.call, test.err))
			d.mustRefuse(test.err)
			d.mustHaveNoFile()
		})
	}
	t.Run("an outage, and a file without commits", func(t *testing.T) {
		d := newDeployment(t, newCreatedStore(t))
		d.mustServe()
		d.store = failingOn(full, "", outage)
		d.mustRefuse(errCut)
	})
	for _, left := range []string{"log/", "packs/"} {
		t.Run("only "+left+" is left", func(t *testing.T) {
			store := newCreatedStore(t)
			pushedWith(t, store, -1)
			for meta, err := range store.List(t.Context(), nil) {
				if err == nil && !strings.HasPrefix(meta.Path.String(), left) && !strings.HasPrefix(meta.Path.String(), bucket.KeyPrefix) {
					err = store.Delete(t.Context(), meta.Path)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			d := newDeployment(t, store)
			d.mustRefuse(ErrDamaged)
			d.mustHaveNoFile()
		})
	}
}

func TestReplicateLeavesADivergedFileAlone(t *testing.T) {
	store := newCreatedStore(t)
	ours, theirs := newDeployment(t, store), newDeployment(t, store)
	ours.write("shared")
	theirs.write("theirs")
	db := openDB(t, ours.path)
	put(t, db, "ours", nil)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	before, errBefore := os.ReadFile(ours.path)
	ours.mustRefuse(ErrDiverged)
	after, errAfter := os.ReadFile(ours.path)
	if errBefore != nil || errAfter != nil || !bytes.Equal(before, after) {
		t.Errorf("the file has changed: %v, %v", errBefore, errAfter)
	}
}

func TestAFileThatIsKnownToBeBehindDoesNotStart(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	d.write("a")
	other := mustClone(t, store)
	put(t, other, "b", []byte("b"))
	mustPush(t, other, store)
	d.store = failingOn(store, "get packs/", objectstore.Transient(errCut, 0))
	d.mustRefuse(errCut)

	// An outage of writes alone does not hide that it is behind.
	d.store = failingOn(store, "put", objectstore.Transient(errCut, 0))
	d.options.Follow.StopTimeout = time.Millisecond
	err := d.run(nil)
	if !errors.Is(err, ErrNotPushed) || d.start == nil || d.start.Pulled == nil {
		t.Errorf("%v, %+v", err, d.start)
	}
}

func TestAFileDoesNotStartWithWrongSettings(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	d.write("a")
	for call, err := range map[string]error{"": objectstore.ErrUnauthenticated, "get": objectstore.ErrNoBucket, "put": objectstore.ErrPermissionDenied} {
		d.store = failingOn(store, call, err)
		d.mustRefuse(err)
	}
}

func TestAServiceOutlastsAnOutageAndARefusal(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	d.write("a")
	// The bucket is away for three pushes, refuses three, and then works.
	var failures atomic.Int64
	d.store = beforeEachCall(store, func(string, objectstore.Path) error {
		switch failures.Load() / 3 {
		case 0:
			return objectstore.Transient(errCut, 0)
		case 1:
			return objectstore.ErrUnauthenticated
		}
		return nil
	})
	recovered, tell := context.WithCancel(t.Context())
	defer tell()
	d.options.Follow.Status = func(s Status) {
		switch {
		case s.Err != nil && s.Again && !s.Since.IsZero():
			failures.Add(1)
		case s.Report != nil:
			tell()
		}
	}
	err := d.run(func(ctx context.Context, db *stardust.DB) {
		put(t, db, "b", []byte("b"))
		<-recovered.Done()
		if ctx.Err() != nil || failures.Load() != 6 {
			t.Errorf("after %d failures: %v", failures.Load(), context.Cause(ctx))
		}
	})
	if err != nil || d.start.Offline == nil {
		t.Fatalf("%v, %+v", err, d.start)
	}
	newDeployment(t, store).mustServe("a", "b")
}

func TestReplicateDoesNotEndWellWithABucketThatHasLostAPack(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	err := d.run(func(_ context.Context, db *stardust.DB) { put(t, db, "large", noise.Bytes(1, 1<<20)) })
	if err != nil {
		t.Fatal(err)
	}
	pushed, tell := context.WithCancel(t.Context())
	defer tell()
	d.options.Follow.Status = func(s Status) {
		if s.Report != nil {
			tell()
		}
	}
	err = d.run(func(ctx context.Context, _ *stardust.DB) {
		<-pushed.Done()
		err := store.Delete(ctx, pathsUnder(t, store, "packs/")[0])
		if err != nil {
			t.Error(err)
		}
	})
	if !errors.Is(err, ErrNotPushed) || !errors.Is(err, ErrDamaged) {
		t.Errorf("it ended with %v", err)
	}
}

func TestReplicateFollowsADirectoryThatIsReplaced(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	for _, names := range [][]string{{"before", "after"}, {"before"}} {
		writesAfter := len(names) > 1 // to a copy; otherwise the new directory is empty
		directory := filepath.Join(need.FastDir(t), "bucket")
		connect := func(context.Context, *stardust.DB, bool) (objectstore.Store, func() error, error) {
			store, err := file.Open(directory, nil)
			if err != nil {
				return nil, nil, err
			}
			return store, store.Close, nil
		}
		first, end, err := connect(t.Context(), nil, false)
		kit.Must(t, err)
		createIn(t, first)
		kit.Must(t, end())
		d := newDeployment(t, nil)
		pushed := make(chan int64, 100)
		d.options.Follow.Status = func(s Status) {
			if s.Report != nil && s.Err == nil {
				pushed <- s.Pushed
			}
		}
		err = Replicate(t.Context(), d.path, connect, func(context.Context) error {
			db := openDB(t, d.path)
			put(t, db, "before", []byte("before"))
			for <-pushed == 0 {
				continue
			}
			err := errors.Join(os.Rename(directory, directory+".old"), os.Mkdir(directory, 0o700))
			if writesAfter {
				err = errors.Join(err, os.CopyFS(directory, os.DirFS(directory+".old")))
				put(t, db, "after", []byte("after"))
			}
			return errors.Join(err, db.Close())
		}, &d.options)
		if errors.Is(err, ErrNotPushed) && !writesAfter {
			continue
		}
		store, end, errConnect := connect(t.Context(), nil, false)
		if err != nil || errConnect != nil {
			t.Fatal(err, errConnect)
		}
		newDeployment(t, store).mustServe(names...)
		_ = end()
	}
}

func TestAServiceIsStoppedIfItsFileTurnsOutToBeBehind(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	d.write("a")
	newDeployment(t, store).write("b")
	var back atomic.Bool
	d.store = beforeEachCall(store, func(string, objectstore.Path) error {
		if back.Load() {
			return nil
		}
		return objectstore.Transient(errCut, 0)
	})
	err := d.run(func(ctx context.Context, _ *stardust.DB) {
		back.Store(true)
		<-ctx.Done()
	})
	if !errors.Is(err, ErrBehind) {
		t.Fatal(err)
	}
	d.mustServe("a", "b")
}

func TestAServiceWritesBesideTheLogOfALostFile(t *testing.T) {
	d := newDeployment(t, newCreatedStore(t))
	var log []byte
	err := d.run(func(_ context.Context, db *stardust.DB) {
		put(t, db, "a", []byte("a"))
		log, _ = os.ReadFile(d.path + "-wal")
	})
	if err != nil || len(log) == 0 {
		t.Fatalf("%v, and a log of %d bytes", err, len(log))
	}
	if err := errors.Join(os.Remove(d.path), os.WriteFile(d.path+"-wal", log, 0o600)); err != nil {
		t.Fatal(err)
	}
	d.write("b")
	newDeployment(t, d.store).mustServe("a", "b")
}

func TestReplicateCollectsGarbageAgainAndAgain(t *testing.T) {
	d := newDeployment(t, newCreatedStore(t))
	var freed atomic.Int64
	collected := make(chan struct{}, 1)
	d.options.GCEvery, d.options.GC = time.Millisecond, &GCOptions{Grace: -1}
	d.options.Collected = func(report *GCReport, err error) {
		if err != nil {
			t.Error(err)
		}
		freed.Add(report.Batches)
		select {
		case collected <- struct{}{}:
		default:
		}
	}
	err := d.run(func(ctx context.Context, db *stardust.DB) {
		<-collected
		put(t, db, "a", []byte("old"))
		put(t, db, "a", []byte("a"))
		if _, err := db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1}); err != nil {
			t.Fatal(err)
		}
		// A push under way may have kept the old revision.
		for freed.Load() == 0 && !t.Failed() {
			<-collected
			_, _ = db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1})
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	newDeployment(t, d.store).mustServe("a")
}

// With no grace, a GC would take the packs of a long push, again and again.
func TestNoGCOfReplicateBeginsDuringItsPush(t *testing.T) {
	var slow atomic.Bool
	var collections, during atomic.Int64
	pushed, collected := make(chan struct{}), make(chan struct{}, 1)
	d := newDeployment(t, beforeEachCall(newCreatedStore(t), func(op string, path objectstore.Path) error {
		_, isPack := bucket.ParsePackPath(path)
		if isPack && op == "put" && slow.Swap(false) {
			before := collections.Load()
			_ = clock.Sleep(t.Context(), 300*time.Millisecond)
			during.Store(collections.Load() - before)
			close(pushed)
		}
		return nil
	}))
	d.options.GCEvery, d.options.GC = time.Millisecond, &GCOptions{Grace: -1}
	d.options.Collected = func(*GCReport, error) {
		if collections.Add(1) == 1 {
			collected <- struct{}{}
		}
	}
	err := d.run(func(_ context.Context, db *stardust.DB) {
		<-collected
		slow.Store(true)
		put(t, db, "large", noise.Bytes(1, 2<<20))
		<-pushed
	})
	if err != nil || during.Load() > 1 {
		t.Errorf("%d collections ended during one push: %v", during.Load(), err)
	}
}

func TestTheWorkersOfAServiceHaveFastCommitsAndMayAskForReadsByChecksum(t *testing.T) {
	options := stardust.Options{Shared: true, ChecksumReads: true}
	for _, live := range []bool{false, true} {
		store, files := newCreatedStore(t), make(map[string][]byte)
		for machine := range 2 { // the second begins with what the bucket has
			m := newLiveMachine(t, store)
			m.options.Live = live
			if live {
				m.options.Keep = 1 << 20
			}
			db := m.hold().open(options)
			for i, size := range []int{10, 5000, 3 << 20, 1000} {
				name := fmt.Sprint(machine, "-", i)
				files[name] = noise.Bytes(uint64(len(files)), size)
				put(t, db, name, files[name])
			}
			for name, want := range files {
				file, err := db.Tree().OpenFile(name)
				got := make([]byte, len(want))
				kit.Must(t, err, errOf(file.ReadAt(got, 0)), file.Close())
				if !bytes.Equal(got, want) {
					t.Errorf("live %v: %s differs", live, name)
				}
			}
			own, err := db.Info()
			kit.Must(t, err, db.Close(), m.end())
			cloned, err := mustClone(t, store).Info()
			if err != nil || !own.FastCommits || !cloned.FastCommits || cloned.Files != own.Files {
				t.Errorf("live %v: the file is %+v, and its clone %+v: %v", live, own, cloned, err)
			}
		}
	}
}

func TestReplicateFailsIfItsReplayLeavesAChangeOut(t *testing.T) {
	store := newCreatedStore(t)
	d := newDeployment(t, store)
	d.write("a")
	d.options.Follow.Every = time.Hour
	m := d.background()
	other := mustClone(t, store)
	put(t, other, "a", []byte("theirs"))
	mustPush(t, other, store)
	kit.Must(t, m.db.Tree().Delete("a", nil))
	err := m.end()
	if !errors.Is(err, ErrLeftOut) || !errors.Is(err, ErrNotPushed) || !strings.Contains(err.Error(), "db.diverged") {
		t.Errorf("it ended with %v", err)
	}
}

func TestAnIdleServiceIsCheapAndIsWarnedOfAnotherWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := createIn(t, memory.New(nil))
		billed := newBill(store)
		d := newDeployment(t, billed)
		d.write("a")
		d.options.Follow.Every = time.Second
		var warnings atomic.Int32
		d.options.Follow.Problem = func(err error) {
			if strings.Contains(err.Error(), "reads an old state") {
				warnings.Add(1)
			}
		}
		err := d.run(func(ctx context.Context, db *stardust.DB) {
			pushEmpty(t, store)
			wait(time.Minute + time.Second/2)
			billed.takeRequests()
			wait(time.Minute)
			items, _ := billed.takeRequests()
			if warnings.Load() != 0 || !maps.Equal(items, map[string]int{"head log": 6}) {
				t.Errorf("an idle minute took %v, and gave %d warnings", items, warnings.Load())
			}
			other := mustClone(t, store)
			put(t, other, "b", []byte("b"))
			mustPush(t, other, store)
			for _, pause := range []time.Duration{12 * time.Second, time.Hour} {
				wait(pause)
				if warnings.Load() != 1 || ctx.Err() != nil {
					t.Errorf("after %v: %d warnings; stopped by %v", pause, warnings.Load(), context.Cause(ctx))
				}
			}
			mustHaveCode(t, "a write on the old state", write(db, "c"), CodeNotWritten)
			<-ctx.Done()
		})
		if !errors.Is(err, ErrBehind) || errors.Is(err, ErrNotPushed) {
			t.Errorf("it ended with %v", err)
		}
		d.write("c")
		d.mustServe("a", "b", "c")
	})
}

// hangingWrites is a store whose writes get no answer once hangs is set.
type hangingWrites struct {
	objectstore.Store
	hangs atomic.Bool
}

func (h *hangingWrites) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if h.hangs.Load() {
		<-ctx.Done()
	}
	return h.Store.Put(ctx, path, body, options)
}

func TestAReplayGivesUpOnABucketThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &hangingWrites{Store: createIn(t, memory.New(nil))}
		d := newDeployment(t, store)
		d.write("a")
		d.options.Follow.Every, d.options.Follow.StopTimeout = time.Hour, time.Minute
		d.options.Replayed = func(*ReplayReport) { store.hangs.Store(true) }
		err := d.run(func(_ context.Context, db *stardust.DB) {
			synctest.Wait() // for the first push
			pushFromElsewhere(t, store, "theirs")
			put(t, db, "ours", nil)
		})
		if !errors.Is(err, ErrNotPushed) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it ended with %v", err)
		}
	})
}

func TestALiveWriteThatLosesARaceSendsItsPackAgainOnlyAfterAGC(t *testing.T) {
	for collects, want := range map[bool]int{false: 1, true: 2} {
		store, data := memory.New(nil), noise.Bytes(1, 100<<10)
		other := openLive(t, store, &LiveOptions{Every: time.Hour})
		put(t, other.DB, "first", nil)
		var packs, losses atomic.Int64
		db := openLive(t, beforeEachCall(store, func(op string, path objectstore.Path) error {
			switch call := op + " " + path.String(); {
			case strings.HasPrefix(call, "put packs/"):
				packs.Add(1)
			case strings.HasPrefix(call, "put log/") && packs.Load() > 0 && losses.Add(1) <= 2:
				put(t, other.DB, fmt.Sprint(losses.Load()), []byte("small"))
				if collects && losses.Load() == 1 {
					collectAll(t, store)
				}
			}
			return nil
		}), &LiveOptions{Every: time.Hour})
		put(t, db.DB, "large", data)
		if packs.Load() != int64(want) {
			t.Errorf("with a gc %v: the pack was sent %d times", collects, packs.Load())
		}
		mustBeSound(t, store)
		mustEqual(t, db.DB, mustClone(t, store))
	}
}

func TestReplicateWarnsOfCommitsThatItBringsBack(t *testing.T) {
	store, elsewhere := newCreatedStore(t), newStore()
	d := newDeployment(t, store)
	d.write("good")
	mustPush(t, mustClone(t, store), elsewhere)
	restore := backUp(t, store)
	var told error
	d.options.Follow.Problem = func(err error) { told = err }
	for _, step := range []struct {
		name  string
		do    func()
		warns bool
	}{
		{"a commit that was not pushed", func() {
			db := openDB(t, d.path)
			kit.Must(t, write(db, "bad"), db.Close())
		}, false},
		{"a restored bucket", restore, true},
	} {
		told = nil
		step.do()
		d.mustServe("good", "bad")
		if strings.Contains(fmt.Sprint(told), "an older state") != step.warns {
			t.Errorf("%s: it told %v", step.name, told)
		}
	}

	d.store = elsewhere // an older state at a new URL
	for _, d.options.Live = range []bool{false, !system.Windows} {
		d.mustRefuse(ErrOtherDatabase)
	}
	if _, err := mustClone(t, elsewhere).Tree().Stat("bad"); err == nil {
		t.Error("the rollback was undone")
	}
}

func TestAServiceThatStartsInAnOutageJoinsNoWrongBucketAfterIt(t *testing.T) {
	for name, want := range map[string]error{"empty": ErrNoDatabase, "older": ErrOtherDatabase} {
		store, wrong := newCreatedStore(t), newStore()
		d := newDeployment(t, store)
		d.write("good")
		if name == "older" {
			mustPush(t, mustClone(t, store), wrong)
		}
		d.write("bad")
		before := pathsUnder(t, wrong, "log/")
		var isBack atomic.Bool
		d.store = beforeEachCall(wrong, func(string, objectstore.Path) error {
			if isBack.Load() {
				return nil
			}
			return objectstore.Transient(errCut, 0)
		})
		d.options.Follow.StopTimeout = time.Second
		err := d.run(func(context.Context, *stardust.DB) { isBack.Store(true) })
		if after := pathsUnder(t, wrong, "log/"); !errors.Is(err, want) || len(after) != len(before) {
			t.Errorf("%s: the log has grown from %q to %q: %v", name, before, after, err)
		}
	}
}

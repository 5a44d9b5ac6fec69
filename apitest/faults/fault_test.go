package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// faultyDisk fails the nth operation on the file or its log. A full disk keeps failing
// until there is room again; a device error happens once.
type faultyDisk struct {
	err   syscall.Errno
	n     int
	lying bool // the failed operation took effect anyway

	mu      sync.Mutex
	count   int
	failing bool
	fired   bool
	kind    container.OpKind // of the first that failed
}

func (d *faultyDisk) hook(op container.Op, do func() error) error {
	if d.fails(op) {
		if d.lying {
			_ = do() // the disk reports failure regardless
		}
		return &fs.PathError{Op: op.Kind.String(), Path: "db", Err: d.err}
	}
	return do()
}

func (d *faultyDisk) fails(op container.Op) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.count++
	if d.count == d.n {
		d.fired, d.kind = true, op.Kind
		d.failing = full(d.err)
		return true
	}
	return d.failing && op.Kind == container.OpWrite
}

// full reports whether this kind of disk failure persists.
func full(err error) bool { return err == syscall.ENOSPC || err == syscall.EDQUOT }

// repair makes the disk work again and reports whether it had failed.
func (d *faultyDisk) repair() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failing = false
	return d.fired
}

// faultScript is a script of all kinds of writes, after which everything that
// failed is tried once more.
func faultScript() []step {
	small, large := []byte("hello"), halves(1, 1800<<10)
	return []step{
		stepOpen(),
		stepUpload(small),
		stepUpload(large),
		stepCreate(`[{name dir} {name a digest {#sha256 "` + digestOf(small).String() + `"}}]`),
		stepUpdate(2, digestOf(large)),
		stepAbandon(noise.Bytes(3, 5<<20)),
		stepImport(fstest.MapFS{"dir/x": {Data: []byte("x")}, "y": {Data: noise.Bytes(4, 300<<10)}}),
		stepMove(2, 1, "moved", false),
		stepClose(),
		stepOpen(),
		stepUpload(noise.Bytes(5, 500)),
		stepRemove(2),
		stepClose(),
	}
}

// runFaulty runs the script on a disk that fails once, and checks after every failure
// that the database carries on without the failed call. It reports whether the fault
// was triggered.
func runFaulty(t *testing.T, steps []step, states []string, disk *faultyDisk) bool {
	t.Helper()
	dir := need.FastDir(t)
	s := newSession(filepath.Join(dir, "db"))
	access.SetHook(&s.options, disk.hook)
	where := func(i int) string {
		return fmt.Sprintf("%v at operation %d, a %v, in step %d (%s)", disk.err, disk.n, disk.kind, i, steps[i].name)
	}
	for i, step := range steps {
		err := step.run(s)
		if err == nil {
			continue
		}
		if !disk.repair() {
			t.Fatalf("step %d (%s) failed without a fault: %v", i, step.name, err)
		}
		if !errors.Is(err, stardust.StatusIO) {
			t.Errorf("%s: %v, want io_error", where(i), err)
		}
		var e *stardust.Error
		if full(disk.err) && (!errors.As(err, &e) || e.Code != stardust.CodeNoSpace) {
			t.Errorf("%s: %v, want the code no_space", where(i), err)
		}
		if s.db != nil {
			if state, err := stateOf(s.db, s.payloads); err != nil || i > 0 && state != states[i-1] {
				t.Fatalf("%s: afterwards the database holds\n%s\n%v, want\n%s", where(i), state, err, states[i-1])
			}
		}
		if err := crashNow(dir, s, states[max(i-1, 0)], states[i]); err != nil {
			t.Fatalf("%s: a crash right after: %v", where(i), err)
		}
		if err := step.run(s); err != nil {
			t.Fatalf("%s: tried again: %v", where(i), err)
		}
		if s.db != nil {
			if state, err := stateOf(s.db, s.payloads); err != nil || state != states[i] {
				t.Fatalf("%s: tried again the database holds\n%s\n%v, want\n%s", where(i), state, err, states[i])
			}
		}
	}
	if !disk.repair() {
		return false
	}
	if err := s.open(); err != nil {
		t.Fatalf("%s: opened again: %v", where(len(steps)-1), err)
	}
	state, err := stateOf(s.db, s.payloads)
	if err = errors.Join(err, checkClean(s.db), s.close(), alone(s.path)); err != nil || state != states[len(states)-1] {
		t.Fatalf("%s: opened again it holds\n%s\n%v, want\n%s", where(len(steps)-1), state, err, states[len(states)-1])
	}
	return true
}

// crashNow copies the file and its log as they are, and checks that the copy
// holds the state before or after the failed step.
func crashNow(dir string, s *session, before, after string) error {
	c := newSession(filepath.Join(dir, "copy"))
	if err := copyFile(s.path, c.path); err != nil {
		if errors.Is(err, fs.ErrNotExist) && s.db == nil {
			return nil // it could not be created
		}
		return err
	}
	if err := copyFile(s.path+"-wal", c.path+"-wal"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.open(); err != nil {
		return err
	}
	state, err := stateOf(c.db, s.payloads)
	err = errors.Join(err, checkClean(c.db), c.close())
	if err == nil && state != before && state != after {
		err = fmt.Errorf("it holds\n%s\nwant\n%s\nor\n%s", state, before, after)
	}
	return err
}

// TestAfterAFailedOperationTheDatabaseGoesOn fails the nth disk operation, for all n (a
// sample unless STARDUST_LONG is set): the call reports io_error and has no effect,
// later calls work, and acknowledged writes survive reopening.
func TestAfterAFailedOperationTheDatabaseGoesOn(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.SlowUnderWine(t)
	steps := faultScript()
	states, operations := faultlessStates(t, steps)
	stride := max(1, operations/9)
	if longTests() {
		stride = 1
	}
	for _, fault := range []struct {
		err   syscall.Errno
		lying bool
	}{
		{syscall.EIO, false},
		{syscall.EIO, true},
		{syscall.ENOSPC, false},
	} {
		t.Run(fmt.Sprintf("%v lying %v", fault.err, fault.lying), func(t *testing.T) {
			failed := 0
			offset := int(fault.err) % stride
			if fault.lying {
				offset = stride / 2
			}
			for n := 1 + offset; n <= operations+stride; n += stride {
				err := fault.err
				if full(err) && failed%2 == 1 {
					err = syscall.EDQUOT // an exhausted quota counts as a full disk
				}
				if runFaulty(t, steps, states, &faultyDisk{err: err, lying: fault.lying, n: n}) {
					failed++
				}
			}
			// A close writes and removes so much that a sample would miss some of it.
			for n := operations - 12; n <= operations && full(fault.err); n++ {
				runFaulty(t, steps, states, &faultyDisk{err: fault.err, n: n})
			}
			if failed < 6 {
				t.Errorf("only %d of %d operations failed", failed, operations)
			}
			t.Logf("%d of about %d operations failed", failed, operations)
		})
	}
}

// faultlessStates runs the script on a good disk.
func faultlessStates(t *testing.T, steps []step) (states []string, operations int) {
	t.Helper()
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	disk := &faultyDisk{}
	access.SetHook(&s.options, disk.hook)
	state := ""
	for _, step := range steps {
		err := step.run(s)
		if err == nil && s.db != nil {
			state, err = stateOf(s.db, s.payloads)
		}
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		states = append(states, state)
	}
	return states, disk.count
}

func TestATrailerThatMovedDespiteAnErrorOverwritesNothing(t *testing.T) {
	u := newUser(t, nil)
	u.atRest()
	var slots atomic.Int32
	u.open(func(op container.Op, do func() error) error {
		if !op.WAL && op.Kind == container.OpWrite && op.Offset < 2*container.PageSize && slots.Add(1) == 2 {
			return syscall.EIO // the copy of the new superblock
		}
		return do()
	})
	for i := uint64(0); slots.Load() < 2; i++ { // until the tables grow
		u.must(u.Tree().Put(fmt.Sprintf("%x", noise.Bytes(i, 1000)), strings.NewReader(""), nil))
	}
	u.put("f", noise.Bytes(1, 7000))
	u.atRest()
	u.open(nil)
	u.must(nil, checkClean(u.DB))
}

func TestAWriteAfterAFailedFinishIsRefusedOrCounts(t *testing.T) {
	need.Also32Bit(t)
	var full atomic.Bool
	u := newUser(t, func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && full.Load() {
			return syscall.ENOSPC
		}
		return do()
	})
	for _, size := range []int{100, 4<<20 + 1000} {
		data := noise.Bytes(1, size+4)
		upload, err := u.Tree().Upload()
		u.must(nil, err)
		u.must(upload.Write(data[:size]))
		full.Store(true)
		if _, err := upload.Finish(); err == nil {
			t.Fatal("it finished on a full disk")
		}
		full.Store(false)
		n, _ := upload.Write(data[size:])
		published, err := upload.Finish()
		u.must(nil, errors.Join(err, upload.Close()))
		if got, err := load(u.DB, published.Digest); err != nil || !bytes.Equal(got, data[:size+n]) {
			t.Errorf("%d and %d bytes were written, %d are read: %v", size, n, len(got), err)
		}
	}
}

// The directory has the damaged content under an earlier name, so heal can still use it.
func TestAnExportThatFailsRemovesNoLastCopy(t *testing.T) {
	u, data := newUser(t, nil), noise.Bytes(1, 5000)
	u.put("new", data)
	file := u.atRest()
	file[bytes.Index(file, data)] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	for _, name := range []string{"old", "new/old"} {
		dir := need.FastDir(t)
		u.must(nil, os.CopyFS(dir, fstest.MapFS{name: {Data: data}}))
		if report, err := u.Tree().Export(t.Context(), "/", dir, &stardust.ExportOptions{Delete: true}); !status.HasCode(err, stardust.CodeIncomplete) || report.Failed != 1 {
			t.Errorf("%+v, %v", report, err)
		}
		u.read(filepath.Join(dir, name))
	}
}

// failingLog fails the operations of some kinds on the log, while it has any.
type failingLog struct {
	kinds atomic.Pointer[[]container.OpKind]
	err   error
}

func (l *failingLog) fail(kinds ...container.OpKind) { l.kinds.Store(&kinds) }

func (l *failingLog) hook(op container.Op, do func() error) error {
	if kinds := l.kinds.Load(); kinds != nil && op.WAL && slices.Contains(*kinds, op.Kind) {
		return l.err
	}
	return do()
}

func TestACommitThatMeetsAFullDiskGivesItsSpaceBack(t *testing.T) {
	log := failingLog{err: syscall.ENOSPC}
	u := newUser(t, log.hook)
	before := len(u.read(u.path))
	log.fail(container.OpWrite)
	_, err := u.Tree().Transact(func(b *stardust.Batch) error { return b.WriteFile("f", noise.Bytes(1, 2<<20), nil) })
	if e, _ := errors.AsType[*stardust.Error](err); e == nil || e.Code != stardust.CodeNoSpace {
		t.Fatal(err)
	}
	if after := len(u.read(u.path)); after != before {
		t.Errorf("the file has grown from %d to %d bytes", before, after)
	}
}

func TestAFailedCommitThatCannotBeErasedKeepsItsContentUntilItIs(t *testing.T) {
	log := failingLog{err: syscall.EIO}
	u, data := newUser(t, log.hook), noise.Bytes(1, 5000)
	afterCrash := func() ([]byte, error) {
		crashed := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
		u.must(nil, image{u.read(u.path), u.read(u.path + "-wal")}.write(crashed.path))
		crashed.open(nil)
		defer crashed.Close()
		u.must(nil, checkClean(crashed.DB))
		return crashed.Tree().ReadFile("doubtful")
	}
	log.fail(container.OpSync, container.OpTruncate)
	for _, name := range []string{"doubtful", "refused"} {
		_, err := u.Tree().WriteFile(name, append(data, name[0]), nil)
		if e, _ := errors.AsType[*stardust.Error](err); e == nil || e.Status != stardust.StatusIO || e.Code != stardust.CodeUnknownOutcome {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if got, err := afterCrash(); err != nil || !bytes.Equal(got, append(data, 'd')) {
		t.Errorf("a crash leaves %d bytes: %v", len(got), err)
	}
	log.fail()
	u.put("later", noise.Bytes(2, 5000))
	if _, err := afterCrash(); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("after a later write: %v", err)
	}
}

// TestClosingOnAFullDiskSaysSo fills the disk before the last pages are written
// back. Nothing is lost: they are in the log.
func TestClosingOnAFullDiskSaysSo(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	var full atomic.Bool
	options := withObjects()
	access.SetHook(options, func(op container.Op, do func() error) error {
		if full.Load() && op.Kind == container.OpWrite && !op.WAL {
			return syscall.ENOSPC
		}
		return do()
	})
	db, err := stardust.Open(path, options)
	if err != nil {
		t.Fatal(err)
	}
	made, err := db.Tree().Create(stardust.NewNode{Name: "kept"})
	if err != nil {
		t.Fatal(err)
	}
	full.Store(true)
	var e *stardust.Error
	if err := db.Close(); !errors.As(err, &e) || e.Code != stardust.CodeNoSpace {
		t.Errorf("close: %v", err)
	}
	access.SetHook(options, nil)
	db, err = stardust.Open(path, options)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := db.Tree().Get(made[0].Entity); err != nil || got.Name != "kept" {
		t.Errorf("%+v, %v", got, err)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}

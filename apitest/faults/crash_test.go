package faults

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func digestOf(data []byte) stardust.Digest { return sha256.Sum256(data) }

// diskOp is one operation that a recorder saw.
type diskOp struct {
	kind   container.OpKind
	wal    bool
	offset int64
	size   int64 // of a hole
	data   []byte
}

// recorder records every operation on the file and its log. It serializes them so that
// the recorded order matches the disk's.
type recorder struct {
	mu  sync.Mutex
	ops []diskOp
}

func (r *recorder) hook(op container.Op, do func() error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := do(); err != nil {
		return err
	}
	o := diskOp{kind: op.Kind, wal: op.WAL, offset: op.Offset, size: op.Size}
	for _, piece := range op.Data {
		o.data = append(o.data, piece...)
	}
	r.ops = append(r.ops, o)
	return nil
}

func (r *recorder) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ops)
}

// recording is a script's run: its operations on the disk, and what the database
// held after each step.
type recording struct {
	ops        []diskOp
	steps      []step
	begin, end []int // of each step, as positions in ops
	states     []string
	payloads   map[stardust.Digest][]byte
}

// recordCrashScript runs a script that does a little of everything and grows the space
// for SQLite's pages more than once.
func recordCrashScript(t *testing.T) *recording {
	t.Helper()
	small, large, other := []byte("hello"), noise.Bytes(1, 2800<<10), halves(2, 300<<10)
	file := func(name string, data []byte) string {
		return `{name ` + name + ` digest {#sha256 "` + digestOf(data).String() + `"}}`
	}
	var many strings.Builder
	for i := range 500 {
		fmt.Fprintf(&many, "{name %q}", fmt.Sprintf("%03d-%s", i, strings.Repeat("n", 600)))
	}
	return record(t, []step{
		stepOpen(),
		stepUpload(small),
		stepCreate(`[{name dir} ` + file("a", small) + file("b", small) + `]`), // 1 to 3
		stepUpload(large),
		stepUpdate(2, digestOf(large)),
		stepAbandon(noise.Bytes(3, 5<<20)),
		stepMove(3, 1, "moved", false),
		stepCreate("[" + many.String() + "]"),
		stepRemove(3),
		stepClose(),
		stepOpen(),
		stepUpload(other),
		stepCreate(`[` + file("c", other) + `]`),
		stepUpload(append(noise.Bytes(4, 10), large...)), // shares chunks with large
		stepLeave(noise.Bytes(5, 5<<20)),
		stepPatch(1, `{color red}`),
		stepClose(),
		stepOpen(),
		stepUpload(nil),
		stepUpdate(2, digestOf(nil)),
		stepForget(1), // frees large's chunks
		stepUpload(halves(6, 300<<10)),
		stepClose(),
		stepOpen(),
		stepUpload(halves(7, 1<<20)), // where large was
		stepForget(1),
		stepCompact(),
		stepUpload(noise.Bytes(8, 1<<20)),
		stepClose(),
		stepOpen(),
		stepCompact(),
		stepUpload(noise.Bytes(9, 300<<10)),
		stepClose(),
	})
}

func record(t *testing.T, steps []step) *recording {
	r := &recording{steps: steps}
	var tape recorder
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	access.SetHook(&s.options, tape.hook)
	state := ""
	for _, step := range r.steps {
		r.begin = append(r.begin, tape.count())
		if err := step.run(s); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		r.end = append(r.end, tape.count())
		if s.db != nil {
			var err error
			if state, err = stateOf(s.db, s.payloads); err != nil {
				t.Fatal(err)
			}
		}
		r.states = append(r.states, state)
	}
	r.ops, r.payloads = tape.ops, s.payloads
	return r
}

// allowed returns the states that a crash after the first n operations may leave:
// those after the last step that was acknowledged and after the one under way.
// first is negative before the file's creation was acknowledged.
func (r *recording) allowed(n int) (first, last int) {
	first, last = -1, 0
	for i := range r.steps {
		if r.end[i] <= n {
			first = i
		}
		if r.begin[i] < n {
			last = i
		}
	}
	return first, max(first, last)
}

// verify opens a crash image and checks that it holds what it must.
func (r *recording) verify(dir string, im image, first, last int) error {
	if im.main == nil {
		if first >= 0 {
			return errors.New("the file is gone")
		}
		return nil
	}
	s := newSession(filepath.Join(dir, "image"))
	defer os.Remove(s.path)
	if err := im.write(s.path); err != nil {
		return err
	}
	if err := s.open(); err != nil {
		return err
	}
	state, err := stateOf(s.db, r.payloads)
	err = errors.Join(err, checkClean(s.db), s.close())
	if err != nil {
		return err
	}
	for i := max(first, 0); i <= last; i++ {
		if r.states[i] == state {
			return alone(s.path)
		}
	}
	return fmt.Errorf("it holds neither what was acknowledged after step %d (%s) nor what step %d (%s) leaves",
		first, r.steps[max(first, 0)].name, last, r.steps[last].name)
}

// image is what a crash left on the disk; nil stands for no such file.
type image struct{ main, wal []byte }

func (im image) write(path string) error {
	if err := os.WriteFile(path, im.main, 0o666); err != nil {
		return err
	}
	if im.wal == nil {
		if err := os.Remove(path + "-wal"); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return os.WriteFile(path+"-wal", im.wal, 0o666)
}

// crashFile models a file during a power cut: the synced contents, plus later
// operations that may or may not have reached the disk.
type crashFile struct {
	durable []byte
	pending []diskOp
}

// sectorSize is the unit that a disk writes atomically.
const sectorSize = 512

// apply applies the operation to the sectors of a file that keep selects.
func (op *diskOp) apply(file []byte, keep func() bool) []byte {
	if op.kind == container.OpTruncate {
		if !keep() {
			return file
		}
		if op.offset <= int64(len(file)) {
			return file[:op.offset]
		}
		return append(file, make([]byte, op.offset-int64(len(file)))...)
	}
	at, data := op.offset, op.data
	if op.kind == container.OpPunch {
		data = make([]byte, max(0, min(op.size, int64(len(file))-at)))
	}
	for len(data) > 0 {
		n := min(int64(len(data)), sectorSize-at%sectorSize)
		if keep() {
			if grow := at + n - int64(len(file)); grow > 0 {
				file = append(file, make([]byte, grow)...)
			}
			copy(file[at:], data[:n])
		}
		at += n
		data = data[n:]
	}
	return file
}

func always() bool { return true }

func (f *crashFile) sync() {
	for i := range f.pending {
		f.durable = f.pending[i].apply(f.durable, always)
	}
	f.pending = nil
}

// content returns the file with the pending operations that keep selects, or nil if it
// was never written.
func (f *crashFile) content(keep func() bool) []byte {
	if f == nil || f.durable == nil && f.pending == nil {
		return nil
	}
	file := append([]byte{}, f.durable...)
	for i := range f.pending {
		file = f.pending[i].apply(file, keep)
	}
	return file
}

// crashDisk tracks operations to compute what a power cut may leave.
type crashDisk struct {
	main           crashFile
	created, named bool // the file has its name; the name is durable
	wal            *crashFile
	removed        *crashFile // an earlier log whose removal is not durable yet
}

func (d *crashDisk) run(op diskOp) {
	switch {
	case op.kind == container.OpCreate:
		d.created = true
	case op.kind == container.OpSyncDir:
		d.named, d.removed = d.created, nil
	case op.kind == container.OpRemove:
		if d.removed == nil {
			d.removed = d.wal
		}
		d.wal = nil
	case op.wal && op.kind == container.OpSync:
		if d.wal != nil {
			d.wal.sync()
		}
		d.removed = nil // the log's first sync makes names durable, too
	case op.kind == container.OpSync:
		d.main.sync()
	case op.wal:
		if d.wal == nil {
			d.wal = new(crashFile)
		}
		d.wal.pending = append(d.wal.pending, op)
	default:
		d.main.pending = append(d.main.pending, op)
	}
}

// cut returns the disk's contents after a power cut; keep selects which unsynced
// changes survive.
func (d *crashDisk) cut(keep func() bool) image {
	named := d.named || d.created && keep()
	if !named {
		return image{}
	}
	im := image{main: d.main.content(keep)}
	if d.removed != nil && !keep() {
		im.wal = d.removed.content(keep)
	} else {
		im.wal = d.wal.content(keep)
	}
	return im
}

// crashKinds are the possible outcomes of unsynced operations.
func crashKinds(random *rand.Rand) map[string]func() bool {
	return map[string]func() bool{
		"all applied":      always,
		"unsynced dropped": func() bool { return false },
		"random sectors":   func() bool { return random.IntN(2) == 0 },
	}
}

// TestEveryCrashImageHoldsWhatWasAcknowledged cuts the power after every operation of a
// script (a sample unless STARDUST_LONG is set), with unsynced writes applied, dropped,
// or torn. Each image must open, check clean, and hold exactly the commits up to the
// last acknowledged one or the one in progress.
func TestEveryCrashImageHoldsWhatWasAcknowledged(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.SlowUnderWine(t)
	r := recordCrashScript(t)
	const sample = 20 // images of each kind
	random := rand.New(rand.NewPCG(1, 2))
	dir := need.FastDir(t)
	for kind, keep := range crashKinds(random) {
		t.Run(kind, func(t *testing.T) {
			var disk crashDisk
			images := 0
			for n := 1; n <= len(r.ops); n++ {
				disk.run(r.ops[n-1])
				if !longTests() && random.IntN(len(r.ops)) >= sample && n < len(r.ops) {
					continue
				}
				images++
				first, last := r.allowed(n)
				if err := r.verify(dir, disk.cut(keep), first, last); err != nil {
					t.Fatalf("after operation %d of %d, a %v (log: %v), within step %d (%s): %v",
						n, len(r.ops), r.ops[n-1].kind, r.ops[n-1].wal, last, r.steps[last].name, err)
				}
			}
			t.Logf("%d images of %d operations", images, len(r.ops))
		})
	}
}

// TestCrashImagesCatchAMissingSync proves that the test above can fail: a disk
// that skips one sync of an upload's commit loses the upload.
func TestCrashImagesCatchAMissingSync(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	r := recordCrashScript(t)
	dir := need.FastDir(t)
	for i, step := range r.steps {
		if !strings.HasPrefix(step.name, "upload") || r.states[i] == r.states[i-1] {
			continue
		}
		for _, wal := range []bool{false, true} {
			var disk crashDisk
			skipped := 0
			for n := range r.end[i] {
				op := r.ops[n]
				if n >= r.begin[i] && op.kind == container.OpSync && op.wal == wal {
					skipped++
					continue
				}
				disk.run(op)
			}
			if !wal && step.name == "upload of 0 bytes" {
				continue // there are no chunks to make durable
			}
			if !wal && step.name == "upload of 5 bytes" {
				continue // the log carries its content
			}
			if skipped == 0 {
				t.Errorf("%s: no sync of its commit was recorded (log: %v)", step.name, wal)
				continue
			}
			im := disk.cut(func() bool { return false })
			if err := r.verify(dir, im, i, i); err == nil {
				t.Errorf("%s: without %d syncs (log: %v) nothing is missing", step.name, skipped, wal)
			}
		}
	}
}

// mishap is something that a person does to a database's file while a process has it open.
// The file is dir/db, and ../backup is a backup of it.
type mishap struct {
	name string
	do   func(dir string) error
	// old is where the open file is afterwards, relative to dir; empty when it is gone.
	old string
	// restored says that the backup has its name afterwards.
	restored bool
}

func mishaps() []mishap {
	rename := func(dir string, names ...string) (err error) {
		for i := 0; i < len(names) && err == nil; i += 2 {
			err = os.Rename(filepath.Join(dir, names[i]), filepath.Join(dir, names[i+1]))
		}
		return err
	}
	removeAuxiliaryFiles := func(dir string) {
		_ = os.Remove(filepath.Join(dir, "db-wal"))
		_ = os.Remove(filepath.Join(dir, "db-shm"))
	}
	return []mishap{
		{"renamed", func(dir string) error { return rename(dir, "db", "old") }, "old", false},
		{"removed", func(dir string) error { return os.Remove(filepath.Join(dir, "db")) }, "", false},
		{"replaced", func(dir string) error { return rename(dir, "db", "old", "../backup", "db") }, "old", true},
		{"replaced with its side files", func(dir string) error {
			removeAuxiliaryFiles(dir)
			return rename(dir, "db", "old", "../backup", "db")
		}, "old", true},
		{"its directory replaced", func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700), rename(dir, "../backup", "db"))
		}, "../dir.old/db", true},
		{"copied over", func(dir string) error {
			data, err := os.ReadFile(filepath.Join(dir, "../backup"))
			return errors.Join(err, os.WriteFile(filepath.Join(dir, "db"), data, 0o600))
		}, "", true},
	}
}

// ledger writes files, and remembers those that were acknowledged.
type ledger struct {
	prefix  string
	padding []byte // follows the name in each file
	tried   int
	acked   []string
}

func (l *ledger) put(db *stardust.DB) error {
	l.tried++
	name := fmt.Sprint(l.prefix, l.tried)
	_, err := db.Tree().Put(name, strings.NewReader(name+string(l.padding)), nil)
	if err == nil {
		l.acked = append(l.acked, name)
	}
	return err
}

// verify checks that the file at path is whole, with all of one ledger's files and none of another's.
func (l *ledger) verify(path string, stranger *ledger) error {
	s := newSession(path)
	s.options.MustExist = true
	if err := s.open(); err != nil {
		return err
	}
	errs := []error{checkClean(s.db)}
	for _, name := range l.acked {
		record, err := s.db.Tree().Lookup(0, name)
		if err == nil {
			_, err = load(s.db, record.Digest)
		}
		errs = append(errs, err)
	}
	for _, name := range stranger.acked {
		if _, err := s.db.Tree().Lookup(0, name); !errors.Is(err, stardust.StatusNotFound) {
			errs = append(errs, fmt.Errorf("it has %s of the other file: %w", name, err))
		}
	}
	return errors.Join(append(errs, s.close())...)
}

// TestAFileMayBeMovedAtAnyStep renames, replaces or removes the file before each operation on
// the disk. A second writer then takes the name, if it may. Each file ends up whole, with
// all that was acknowledged to its own writer.
func TestAFileMayBeMovedAtAnyStep(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.AlsoEncrypted(t)
	need.NotOnWindows(t, need.OpenFilesStay)
	seed := newSession(filepath.Join(need.FastDir(t), "db"))
	err := seed.open()
	if err == nil {
		err = errors.Join((&ledger{prefix: "seed"}).put(seed.db), seed.db.Backup(t.Context(), seed.path+".backup", nil), seed.close())
	}
	file, errFile := os.ReadFile(seed.path)
	backup, errBackup := os.ReadFile(seed.path + ".backup")
	if err := errors.Join(err, errFile, errBackup); err != nil {
		t.Fatal(err)
	}
	stride := len(mishaps()) // between them, they meet every step
	if longTests() {
		stride = 1
	}
	for i, m := range mishaps() {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			// The first operation writes the note by which later ones know the file. A copy
			// between its check and its write is not noticed.
			first := 1 + i%stride
			if m.name == "copied over" {
				first = 2
			}
			for step, happened := first, true; happened; step += stride {
				dir := filepath.Join(need.FastDir(t), "dir")
				err := errors.Join(os.Mkdir(dir, 0o700),
					os.WriteFile(filepath.Join(dir, "db"), file, 0o600), os.WriteFile(filepath.Join(dir, "../backup"), backup, 0o600))
				if err == nil {
					happened, err = m.happenAt(dir, step)
				}
				if err != nil {
					t.Fatalf("before operation %d: %v", step, err)
				}
			}
		})
	}
}

// happenAt reports whether the old writer made as many operations.
func (m mishap) happenAt(dir string, step int) (happened bool, err error) {
	path := filepath.Join(dir, "db")
	old, young := newSession(path), newSession(path)
	olds, youngs := &ledger{prefix: "old"}, &ledger{prefix: "young"}
	takeOver := func() error {
		if err := young.open(); err != nil {
			return err
		}
		return youngs.put(young.db)
	}
	var mu sync.Mutex
	ops := 0
	access.SetHook(&old.options, func(_ container.Op, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if ops++; ops == step {
			happened, err = true, m.do(dir)
			if err == nil && m.restored {
				if err = takeOver(); errors.Is(err, container.ErrLocked) {
					err = nil
				}
			}
		}
		return do()
	})
	refusal := old.open()
	for i := 0; i < 2 && refusal == nil; i++ {
		refusal = olds.put(old.db)
	}
	if refusal != nil && !errors.Is(refusal, container.ErrMoved) {
		return happened, errors.Join(fmt.Errorf("the old writer is not told why: %w", refusal), old.close(), young.close())
	}
	if closed := old.close(); m.old != "" {
		err = errors.Join(err, closed)
	}
	if !happened {
		return false, err
	}
	if m.restored {
		err = errors.Join(err, takeOver(), young.close(), youngs.verify(path, olds))
	}
	if m.old != "" {
		err = errors.Join(err, olds.verify(filepath.Join(dir, m.old), youngs))
	}
	return true, err
}

// A backup that was moved into place can be read at once, and written when the process that
// has the old file open has ended.
func TestARestoredFileBesideAnOldProcess(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	for _, readOnly := range []bool{false, true} {
		path := filepath.Join(need.FastDir(t), "db")
		old, olds := newSession(path), &ledger{prefix: "old"}
		if err := old.open(); err != nil {
			t.Fatal(err)
		}
		err := errors.Join(old.db.Backup(t.Context(), path+".backup", nil), olds.put(old.db))
		if old.options.ReadOnly = readOnly; readOnly {
			err = errors.Join(err, old.close(), old.open())
		}
		if err := errors.Join(err, os.Rename(path, path+".old"), os.Rename(path+".backup", path)); err != nil {
			t.Fatal(err)
		}
		log, _ := os.ReadFile(path + "-wal")
		young := newSession(path)
		if err := young.open(); !errors.Is(err, stardust.StatusConflict) || !strings.Contains(err.Error(), "stop that process") {
			t.Fatalf("a writer beside the old process: %v", err)
		}
		young.options.ReadOnly = true
		if err := young.open(); err != nil {
			t.Fatal(err)
		}
		if _, err := young.db.Tree().Lookup(0, olds.acked[0]); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("a reader sees the old file's commit: %v", err)
		}
		if err := young.close(); err != nil {
			t.Fatal(err)
		}
		if now, _ := os.ReadFile(path + "-wal"); !bytes.Equal(now, log) || !exists(path+"-shm") {
			t.Error("the old file's side files were touched")
		}
		none := new(ledger)
		if err := errors.Join(old.close(), olds.verify(path+".old", none), none.verify(path, olds)); err != nil {
			t.Error(err)
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}

func TestNoWriteIsAcknowledgedWithoutTheLogsIndex(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	s, files := newSession(filepath.Join(t.TempDir(), "db")), &ledger{prefix: "f"}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(files.put(s.db), os.Remove(s.path+"-shm")); err != nil {
		t.Fatal(err)
	}
	if err := files.put(s.db); !errors.Is(err, container.ErrMoved) {
		t.Errorf("a write that other processes cannot see: %v, want ErrMoved", err)
	}
	if err := errors.Join(s.close(), files.verify(s.path, new(ledger))); err != nil {
		t.Error(err)
	}
}

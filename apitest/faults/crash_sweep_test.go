package faults

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// sweepJob is what the first writer does as it dies.
type sweepJob struct {
	name  string
	lines []string
	// byGuest says that the guest sends the lines, and the first writer dies as it serves them.
	byGuest bool
}

var sweepJobs = []sweepJob{
	{name: "a small put", lines: []string{"write small"}},
	{name: "a large put", lines: []string{"write large"}},
	{name: "a batch", lines: []string{"write batch"}},
	{name: "an exclusive batch", lines: []string{"form exclusive", "write batch"}},
	{name: "a guest's exclusive batch", lines: []string{"form exclusive", "write batch"}, byGuest: true},
	{name: "a guest's second try", lines: []string{"form retrying", "write batch"}, byGuest: true},
	{name: "a guest's put", lines: []string{"write large"}, byGuest: true},
	{name: "a guest's small put", lines: []string{"write small"}, byGuest: true},
	{name: "a checkpoint", lines: []string{"checkpoint", "write small"}},
	{name: "a forget", lines: []string{"forget"}},
	{name: "a close", lines: []string{"close"}},
	{name: "a compaction", lines: []string{"compact"}},
}

// Who else has the file open.
const (
	nobody         = "nobody"
	idleReader     = "an idle reader"
	snapshotReader = "a reader in a snapshot"
	batchGuest     = "a guest with an open batch" // it becomes the successor
	lateReader     = "a reader that comes after the death"
)

// What the successor does before everybody is killed.
const (
	stayAway       = "stays away"
	idle           = "idles"
	commitOnly     = "commits"
	closeOnly      = "closes"
	commitAndClose = "commits and closes"
)

// scene is the part of a case that does not depend on when anybody dies.
type scene struct {
	job       sweepJob
	company   string
	encrypted bool
	file      []byte // at rest, before the first writer opens it
	// How many moments and operations the job has if nothing goes wrong.
	moments, operations int
}

// sweepCase is one order of kills.
type sweepCase struct {
	*scene
	failAt, firstDies int // see worker
	successor         string
	successorDies     int
}

func (c sweepCase) String() string {
	return fmt.Sprintf("%s beside %s (encrypted: %v); operation %d fails, the writer dies at %d; its successor %s, and dies at %d",
		c.job.name, c.company, c.encrypted, c.failAt, c.firstDies, c.successor, c.successorDies)
}

// agedFile returns a database with a history, and with free space in it. For a compaction it also
// has tables that can shrink by an extent.
func agedFile(t *testing.T, encrypted, bloated bool) []byte {
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	db, err := stardust.Open(u.path, sweepOptions(encrypted))
	u.must(nil, err)
	u.DB = db
	u.put("doc", content{3, 8000}.bytes())
	u.put("gone", content{4, 100_000}.bytes())
	u.put("doc", sweepWrites["large"][0].before.bytes())
	u.put("old", sweepWrites["batch"][2].before.bytes())
	u.must(u.Tree().Mkdir("dir", nil))
	u.must(nil, u.Tree().Delete("gone", nil))
	if bloated {
		u.must(u.Tree().Mkdir("many"+strings.Repeat("/"+strings.Repeat("n", 2000), 40), &stardust.MkdirOptions{Parents: true}))
		u.atRest()
		u.DB, err = stardust.Open(u.path, sweepOptions(encrypted))
		u.must(nil, err)
		u.must(nil, u.Tree().Delete("many", &stardust.DeleteOptions{Recursive: true}))
		u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	} else {
		u.must(u.Purge(t.Context(), []string{"/gone"}, nil))
	}
	return u.atRest()
}

// trial is a case under way.
type trial struct {
	sweepCase
	test      *testing.T
	path      string
	processes []*process
	// fates says of each write whether it was made, once anybody has been told or has seen that.
	fates map[string]bool
	err   error // the first violation

	firstCounts   string // the first writer's moments and operations, if it survived its job
	successorDied bool
}

func (t *trial) start() *process {
	p := startWorker(t.test, t.path, t.encrypted)
	t.processes = append(t.processes, p)
	return p
}

// tell has a process obey lines, notes what it says of its writes, and reports whether it obeyed all.
// Only a process whose disk fails may refuse one.
func (t *trial) tell(p *process, mayFail bool, lines ...string) bool {
	for _, line := range lines {
		answer, text := p.ask(line)
		write := map[string]string{"commit": "open", "forget": "forget"}[line]
		if name, ok := strings.CutPrefix(line, "write "); ok {
			write = name
		}
		switch {
		case answer == answerDied:
			return false
		case answer != answerOK && !mayFail:
			t.err = cmp.Or(t.err, fmt.Errorf("%s: %s", line, text))
		case line == "look":
			t.saw("a reader", strings.Fields(text))
		case write != "" && answer != answerUnknown:
			t.fates[write] = answer == answerOK
		}
		if answer != answerOK {
			return false
		}
	}
	return true
}

// saw compares the writes that somebody has found with their fates, and adds them to those.
func (t *trial) saw(who string, made []string) {
	t.err = cmp.Or(t.err, t.compare(who, made))
	for _, name := range made {
		t.fates[name] = true
	}
}

func (t *trial) compare(who string, made []string) error {
	for name, fate := range t.fates {
		if slices.Contains(made, name) != fate {
			return fmt.Errorf("%s finds %q, but the write %q was known as made: %v", who, made, name, fate)
		}
	}
	return nil
}

// play runs the processes of the case, and kills them all.
func (t *trial) play() {
	defer func() {
		for _, p := range t.processes {
			p.kill()
		}
	}()
	first, other := t.gather()
	sender := first
	if t.job.byGuest {
		sender = other
	}
	arm := fmt.Sprintf("arm %d 0", t.successorDies)
	if t.company == batchGuest {
		t.tell(other, false, arm)
	}
	t.tell(first, false, fmt.Sprintf("arm %d %d", t.firstDies, t.failAt))
	t.tell(sender, t.failAt > 0, t.job.lines...)
	_, t.firstCounts = first.ask("arm 0 0")
	first.kill()

	if t.company == batchGuest {
		t.succeed(other, "await", "commit")
		return
	}
	if t.company == lateReader {
		other = t.start()
		t.tell(other, false, "open reader")
	}
	if other != nil {
		t.tell(other, false, "look")
	}
	if t.successor == stayAway {
		return
	}
	next := t.start()
	t.tell(next, false, arm)
	t.succeed(next, "open writer", "write next")
	if other != nil {
		t.tell(other, false, "look")
	}
}

// gather starts the first writer, which makes one commit, and its company.
func (t *trial) gather() (first, other *process) {
	first = t.start()
	if t.company == batchGuest {
		t.tell(first, false, "open shared", "write first")
	} else {
		t.tell(first, false, "open writer", "write first")
	}
	t.tell(first, false, "write second") // a log's first commit flushes its records too
	lines := map[string][]string{
		idleReader:     {"open reader", "look"},
		snapshotReader: {"open reader", "pin"},
		batchGuest:     {"open shared", "begin open"},
	}[t.company]
	if lines != nil {
		other = t.start()
		t.tell(other, false, lines...)
	}
	return first, other
}

// succeed has a process take the file over, and do what the case says.
func (t *trial) succeed(p *process, open, commit string) {
	t.successorDied = !t.tell(p, false, open, "look")
	if t.successorDied {
		return
	}
	// What the successor does not have, it has erased.
	for _, name := range []string{"small", "large", "batch", "forget"} {
		if _, seen := t.fates[name]; !seen {
			t.fates[name] = false
		}
	}
	lines := map[string][]string{commitOnly: {commit}, closeOnly: {"close"}, commitAndClose: {commit, "close"}}
	t.successorDied = !t.tell(p, false, lines[t.successor]...)
}

// judge opens what the kills have left, and what a power cut at that moment may leave.
func (t *trial) judge(seed uint64) error {
	journal, err := os.ReadFile(t.path + ".journal")
	if err != nil {
		return err
	}
	ops, err := decodeOps(journal)
	if err != nil {
		return err
	}
	if err := t.verify("after the kills"); err != nil {
		return err
	}
	disk := crashDisk{main: crashFile{durable: slices.Clone(t.file)}, created: true, named: true}
	for _, op := range ops {
		disk.run(op)
	}
	cuts := crashKinds(rand.New(rand.NewPCG(seed, 0)))
	for _, kind := range []string{"unsynced dropped", "random sectors"} {
		if err := disk.cut(cuts[kind]).write(t.path); err != nil {
			return err
		}
		if err := t.verify("after a power cut (" + kind + ")"); err != nil {
			return err
		}
	}
	// A file system may make a file shorter before it has written anything else.
	disk.main.pending = slices.DeleteFunc(disk.main.pending, func(op diskOp) bool { return op.kind == container.OpWrite })
	if err := disk.cut(always).write(t.path); err != nil {
		return err
	}
	return t.verify("after a power cut (the file's unsynced writes dropped, all else applied)")
}

func (t *trial) verify(when string) error {
	db, err := stardust.Open(t.path, sweepOptions(t.encrypted))
	if err != nil {
		return fmt.Errorf("%s: %w", when, err)
	}
	made, err := madeWrites(db)
	err = errors.Join(err, checkClean(db), db.Close())
	if err != nil {
		return fmt.Errorf("%s: %w", when, err)
	}
	return t.compare("the open "+when, made)
}

// sweep runs cases, several at a time.
type sweep struct {
	*errgroup.Group
	test  *testing.T
	ctx   context.Context //nolint:containedctx // ends with the first violation
	dir   string
	cases atomic.Int64
}

// run runs one case, which the seed names in an error.
func (s *sweep) run(c sweepCase, seed uint64) (*trial, error) {
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	dir := filepath.Join(s.dir, strconv.FormatInt(s.cases.Add(1), 10))
	t := &trial{test: s.test, sweepCase: c, path: filepath.Join(dir, "db"), fates: make(map[string]bool)}
	defer os.RemoveAll(dir)
	err := errors.Join(os.Mkdir(dir, fs.ModePerm), os.WriteFile(t.path, c.file, 0o600), os.WriteFile(t.path+".journal", nil, 0o600))
	if err != nil {
		return nil, err
	}
	t.play()
	if t.err == nil {
		t.err = t.judge(seed)
	}
	if t.err != nil {
		return nil, fmt.Errorf("seed %d: %v: %w", seed, c, t.err)
	}
	return t, nil
}

func (s *sweep) add(c sweepCase, seed uint64) {
	s.Go(func() error {
		_, err := s.run(c, seed)
		return err
	})
}

// scenes returns all of them, and counts their moments.
func (s *sweep) scenes(t *testing.T) (all []*scene) {
	companies := []string{idleReader, batchGuest, nobody, snapshotReader, lateReader}
	for _, job := range sweepJobs {
		for _, encrypted := range []bool{false, true} {
			file := agedFile(t, encrypted, job.name == "a compaction")
			for _, company := range companies {
				if job.byGuest && company != batchGuest {
					continue
				}
				next := &scene{job: job, company: company, encrypted: encrypted, file: file}
				dry, err := s.run(sweepCase{scene: next, successor: stayAway}, 0)
				if err == nil {
					_, err = fmt.Sscan(dry.firstCounts, &next.moments, &next.operations)
				}
				if err != nil {
					t.Fatal(err)
				}
				all = append(all, next)
			}
		}
	}
	return all
}

// A writer whose disk has failed dies at one of so many next moments, or after it has answered.
const momentsAfterFailure = 4

// all adds every case of a scene.
func (s *sweep) all(in *scene) {
	for dies := 1; dies <= in.moments+1; dies++ { // the last one is after the job
		c := sweepCase{scene: in, firstDies: dies}
		for _, c.successor = range in.successors() {
			s.add(c, uint64(dies))
		}
		if in.company != lateReader {
			s.Go(func() error { return s.killSuccessorAtEachMoment(c) })
		}
	}
	for fails := 1; fails <= in.operations; fails++ {
		for dies := range momentsAfterFailure + 1 {
			s.add(sweepCase{scene: in, failAt: fails, firstDies: dies, successor: in.successors()[0]}, uint64(fails))
		}
	}
}

// successors returns what a successor may do in a scene without dying.
func (in *scene) successors() []string {
	if in.company == lateReader { // once it has let a writer in, it is an idle reader
		return []string{stayAway, commitOnly}
	}
	if in.company == batchGuest {
		return []string{idle, commitOnly, closeOnly}
	}
	return []string{stayAway, idle, commitOnly, closeOnly}
}

func (s *sweep) killSuccessorAtEachMoment(c sweepCase) error {
	c.successor = commitAndClose
	for c.successorDies = 1; ; c.successorDies++ {
		t, err := s.run(c, uint64(c.successorDies))
		if err != nil || !t.successorDied {
			return err
		}
	}
}

// sample returns the case of a seed.
func sample(scenes []*scene, seed uint64) sweepCase {
	random := rand.New(rand.NewPCG(seed, 1))
	in := scenes[random.IntN(len(scenes))]
	successors := in.successors()
	c := sweepCase{scene: in, firstDies: 1 + random.IntN(in.moments+1), successor: successors[random.IntN(len(successors))]}
	switch kind := random.IntN(4); {
	case kind == 0:
		c.failAt, c.firstDies = 1+random.IntN(in.operations), random.IntN(momentsAfterFailure+1)
	case kind > 1 && in.company != lateReader:
		const usualMoments = 45 // of a successor; a greater number lets it finish
		c.successor, c.successorDies = commitAndClose, 1+random.IntN(usualMoments)
	}
	return c
}

// addFixedCases adds the cases that a sample seldom meets, and in a long run all others too.
func (s *sweep) addFixedCases(t *testing.T, scenes []*scene) {
	for _, in := range scenes {
		// The log has ended, and the superblock is changing.
		const lastMoments = 8
		for dies := in.moments - lastMoments; in.job.name == "a compaction" && in.company == nobody && dies <= in.moments; dies++ {
			s.add(sweepCase{scene: in, firstDies: dies, successor: idle}, 0)
		}
		// The log has ended, and is still there.
		for dies := 1; in.job.name == "a close" && in.company == lateReader && dies <= in.moments; dies++ {
			s.add(sweepCase{scene: in, firstDies: dies, successor: commitOnly}, 0)
		}
		if longTests() && s.ctx.Err() == nil {
			s.all(in)
			t.Logf("%s beside %s (encrypted: %v) has %d moments; %d cases so far", in.job.name, in.company, in.encrypted, in.moments, s.cases.Load())
		}
	}
}

// TestNoOrderOfKillsDamagesADatabase kills a writer at each write, flush and truncation of a job, or
// fails that operation. It then kills the successor at each of its own, and at last everybody. The file
// must open and pass its check, also after a power cut. A write that was acknowledged or read must be
// there, and one that has failed must not. Without STARDUST_LONG it runs a sample.
func TestNoOrderOfKillsDamagesADatabase(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	runSweep(t, need.Seeds(t, 400, 4000))
}

func runSweep(t *testing.T, seeds iter.Seq[uint64]) {
	need.NotOnWindows(t, "it needs guests")
	s := &sweep{test: t, dir: need.FastDir(t)}
	s.Group, s.ctx = errgroup.WithContext(t.Context())
	s.SetLimit(3 * runtime.GOMAXPROCS(0)) // a compaction waits for a reader in a snapshot
	scenes := s.scenes(t)
	// The sample comes first, so that a violation shows early.
	for seed := range seeds {
		if s.ctx.Err() != nil {
			break
		}
		s.add(sample(scenes, seed), seed)
	}
	if os.Getenv(need.SeedVariable) == "" {
		s.addFixedCases(t, scenes)
	}
	if err := s.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d cases", s.cases.Load())
}

func TestTheSweepCatchesPlantedBugs(t *testing.T) {
	need.Long(t)
	const reconcile = "../../internal/storage/container/reconcile.go"
	for name, bug := range map[string]plant.Bug{
		"the control records count what the index lacks": {File: reconcile, Right: "return c.positionAt(f, indexed)\n}", Wrong: "return c.control.wal, nil\n}"},
		"a failed commit stays in the log":               {File: reconcile, Right: "erase = func() error { return c.eraseFramesAfter(indexed) }", Wrong: "erase, _ = func() error { return nil }, indexed"},
		"a file without a log is not flushed":            {File: reconcile, Right: "c.aux.hadUnclosedWriter || !c.aux.hasNoWAL", Wrong: "!c.aux.hasNoWAL"},
		"recovery trusts the kernel's cache":             {File: reconcile, Right: "_ = c.syncWAL(f.file)", Wrong: "_ = f.file"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestNoOrderOfKillsDamagesADatabase") })
	}
}

// The processes of the crash sweep. Each obeys one line at a time, answers with one, and adds
// what it does to the disk to a journal that all of them share.

// content is what a path holds: so many bytes of noise. The zero value stands for no file.
type content struct {
	seed uint64
	size int
}

func (c content) bytes() []byte { return noise.Bytes(c.seed, c.size) }

// fileChange is what a write does to one path.
type fileChange struct {
	path          string
	before, after content
}

// sweepWrites are the commits of the sweep, by name. Each is refused if it is made twice.
var sweepWrites = map[string][]fileChange{
	"first":  {{path: "/first", after: content{10, 500}}},
	"second": {{path: "/second", after: content{18, 700}}},
	"small":  {{path: "/small", after: content{11, 2000}}},
	"large":  {{"/doc", content{1, 9000}, content{12, 1500 << 10}}},
	"batch":  {{path: "/a", after: content{13, 70_000}}, {path: "/b", after: content{14, 10}}, {path: "/old", before: content{2, 300}}},
	"next":   {{path: "/next", after: content{15, 20_000}}},
	"open":   {{path: "/g", after: content{16, 30_000}}, {path: "/h", after: content{17, 100}}},
}

// addWrite adds a write of the sweep to a batch.
func addWrite(tree stardust.Tree, b *stardust.Batch, name string) error {
	for _, change := range sweepWrites[name] {
		if change.after == (content{}) {
			_ = b.Delete(change.path, nil) // the batch keeps its error
			continue
		}
		_ = b.WriteFile(change.path, change.after.bytes(), onlyOnce(tree, change))
	}
	return b.Err()
}

// onlyOnce returns the condition under which a change cannot be repeated.
func onlyOnce(tree stardust.Tree, change fileChange) *stardust.PutOptions {
	if change.before == (content{}) {
		return &stardust.PutOptions{New: true}
	}
	_, record, _ := tree.ReadVersion(change.path) // the verdict finds a file that is missing
	return &stardust.PutOptions{ExpectedRevision: record.Revision}
}

// madeWrites returns the writes that a tree has. It fails if it has a part of one.
func madeWrites(db *stardust.DB) (names []string, err error) {
	for name, changes := range sweepWrites {
		made := 0
		for _, change := range changes {
			data, err := db.Tree().ReadFile(change.path)
			switch {
			case err != nil && !errors.Is(err, fs.ErrNotExist):
				return nil, err
			case len(data) == change.after.size && bytes.Equal(data, change.after.bytes()):
				made++
			case !bytes.Equal(data, change.before.bytes()):
				return nil, fmt.Errorf("%s has %d bytes that nobody wrote", change.path, len(data))
			}
		}
		if made == len(changes) {
			names = append(names, name)
		} else if made > 0 {
			return nil, fmt.Errorf("only a part of the write %q is there", name)
		}
	}
	_, err = db.AsOf(2) // the first revision
	if errors.Is(err, stardust.StatusNotFound) {
		return append(names, "forget"), nil
	}
	return names, err
}

// worker is one process of the sweep.
type worker struct {
	path      string
	encrypted bool
	db        *stardust.DB
	batch     *stardust.Batch
	form      string // of its transactions
	pinned    *stardust.Snapshot
	journal   *os.File
	// lacksHoles makes the file system one that punches no holes.
	lacksHoles atomic.Bool

	mu sync.Mutex
	// The worker counts the moments at which it could die, and the operations that could fail.
	moments, operations int
	dieAt, failAt       int // zero means never
}

// moment ends the process if this is the one at which it must die.
func (w *worker) moment() {
	if w.operations < w.failAt {
		return // a worker that fails counts its moments from then on
	}
	w.moments++
	if w.moments == w.dieAt {
		self, _ := os.FindProcess(os.Getpid()) // it exists
		_ = self.Kill()
		select {}
	}
}

// hook has a moment before each operation. It has another after a flush and after a note of the head,
// since SQLite changes its index between those and the next operation.
func (w *worker) hook(op container.Op, do func() error) error {
	if op.Kind == container.OpPunch && w.lacksHoles.Load() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moment()
	w.operations++
	if w.operations == w.failAt && op.Kind == container.OpWrite {
		return syscall.ENOSPC
	}
	if w.operations == w.failAt {
		return syscall.EIO
	}
	if err := do(); err != nil {
		return err
	}
	if _, err := w.journal.Write(encodeOp(op)); err != nil {
		return err
	}
	const headControlRecord = 2 * container.PageSize
	if op.Kind == container.OpSync || op.Kind == container.OpWrite && !op.WAL && op.Offset == headControlRecord {
		w.moment()
	}
	return nil
}

// journalEntry precedes the data of an operation in the journal.
type journalEntry struct {
	Kind, Offset, Size, Length int64
	WAL                        bool
}

func encodeOp(op container.Op) []byte {
	data := bytes.Join(op.Data, nil)
	entry, _ := binary.Append(nil, binary.LittleEndian, journalEntry{int64(op.Kind), op.Offset, op.Size, int64(len(data)), op.WAL}) // its size is fixed
	return append(entry, data...)
}

func decodeOps(journal []byte) (ops []diskOp, err error) {
	for len(journal) > 0 {
		var e journalEntry
		n, err := binary.Decode(journal, binary.LittleEndian, &e)
		if err != nil {
			return nil, err
		}
		ops = append(ops, diskOp{container.OpKind(e.Kind), e.WAL, e.Offset, e.Size, journal[n:][:e.Length]})
		journal = journal[n+int(e.Length):]
	}
	return ops, nil
}

func sweepOptions(encrypted bool) *stardust.Options {
	o := withObjects()
	if encrypted {
		o.Encryption = &stardust.Encryption{Identities: []string{need.Identity}}
	}
	return o
}

// obey runs one line.
func (w *worker) obey(ctx context.Context, line string) (answer string, err error) {
	verb, argument, _ := strings.Cut(line, " ")
	switch verb {
	case "open":
		o := sweepOptions(w.encrypted)
		o.ReadOnly, o.Shared = argument == "reader", argument == "shared"
		access.SetHook(o, w.hook)
		w.db, err = stardust.Open(w.path, o)
	case "arm":
		w.mu.Lock()
		defer w.mu.Unlock()
		answer = fmt.Sprint(w.moments, w.operations)
		w.moments, w.operations = 0, 0
		_, err = fmt.Sscan(argument, &w.dieAt, &w.failAt)
	case "form":
		w.form = argument
	case "write":
		err = w.write(argument)
	case "begin":
		w.batch = w.db.Tree().NewBatch(nil)
		err = addWrite(w.db.Tree(), w.batch, argument)
	case "commit":
		_, err = w.batch.Commit()
	case "await": // a write that changes nothing, but needs a holder
		_, err = w.db.Tree().Mkdir("/dir", nil)
	case "checkpoint":
		err = w.checkpoint()
	case "forget":
		_, err = w.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1})
	case "compact":
		_, err = w.db.Compact(ctx, nil)
	case "erase":
		_, err = kit.Purged(w.db.Erase(ctx, "/secret", nil))
	case "heal":
		_, err = w.db.Heal(ctx, &stardust.HealOptions{Directory: filepath.Dir(w.path)})
	case "index": // the first array starts the build
		err = addFolders(w.db.Tree(), "/labelled", 30, "[old new]")
	case "holes":
		w.lacksHoles.Store(argument == "false")
	case "pin":
		err = w.pin(ctx)
	case "look":
		return w.look()
	case "close":
		err = w.db.Close()
	}
	return answer, err
}

func (w *worker) write(name string) error {
	tree := w.db.Tree()
	if changes := sweepWrites[name]; len(changes) == 1 {
		_, err := tree.Put(changes[0].path, bytes.NewReader(changes[0].after.bytes()), onlyOnce(tree, changes[0]))
		return err
	}
	transact := tree.Transact
	switch w.form {
	case "exclusive":
		transact = tree.Exclusively
	case "retrying":
		transact = func(fn func(*stardust.Batch) error) (stardust.BatchResult, error) { return nodes.RetryBatch(tree, fn) }
	}
	tries := 0
	_, err := transact(func(b *stardust.Batch) error {
		tries++
		if w.form == "retrying" && tries == 1 { // so that the write is made in a turn
			_, _ = b.Stat("/rival")
			if _, err := tree.Mkdir("/rival", nil); err != nil {
				return err
			}
		}
		return addWrite(tree, b, name)
	})
	return err
}

// checkpoint is what SQLite does by itself when the log is long. The next commit begins a new log.
func (w *worker) checkpoint() error {
	conn, err := sqlite3.Open(access.Engine(w.db).Container.DSN())
	if err != nil {
		return err
	}
	err = conn.Exec(strings.Join(container.Pragmas(), ";") + "; PRAGMA wal_checkpoint(PASSIVE)")
	return errors.Join(err, conn.Close())
}

// pin keeps the latest revision, and stays in one of SQLite's read transactions.
func (w *worker) pin(ctx context.Context) (err error) {
	w.pinned, err = w.db.Snapshot()
	if err != nil {
		return err
	}
	inside := make(chan error, 1)
	go func() {
		inside <- access.Engine(w.db).Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
			_, err := v.LastRevision()
			inside <- err
			<-ctx.Done()
			return nil
		})
	}()
	return <-inside
}

func (w *worker) look() (string, error) {
	if w.pinned != nil {
		old := sweepWrites["large"][0]
		data, err := w.pinned.Tree().ReadFile(old.path)
		if err != nil || !bytes.Equal(data, old.before.bytes()) {
			return "", errors.Join(errors.New("the snapshot has changed"), err)
		}
	}
	names, err := madeWrites(w.db)
	return strings.Join(names, " "), err
}

// TestSweepWorker is a process of the crash sweep.
func TestSweepWorker(t *testing.T) {
	args := kit.ChildArgs(t)
	path := args[0]
	journal, err := os.OpenFile(path+".journal", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	w := &worker{path: path, encrypted: args[1] == "true", journal: journal}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		answer, err := w.obey(t.Context(), lines.Text())
		failure, _ := errors.AsType[*stardust.Error](err)
		switch {
		case err == nil:
			fmt.Printf("%s %q\n", answerOK, answer)
		case failure != nil && failure.Code == stardust.CodeUnknownOutcome:
			fmt.Printf("%s %q\n", answerUnknown, err)
		default:
			fmt.Printf("%s %q\n", answerFailed, err)
		}
	}
}

// What a worker may answer.
const (
	answerOK      = "ok"
	answerFailed  = "failed"
	answerUnknown = "unknown"
	answerDied    = "died" // it gave none
)

// process is a worker as the sweep sees it.
type process struct {
	command *exec.Cmd
	in      io.Writer
	out     *bufio.Reader
	stderr  bytes.Buffer
}

func startWorker(t *testing.T, path string, encrypted bool) *process {
	p := &process{command: kit.Child(t, "TestSweepWorker", path, fmt.Sprint(encrypted))}
	p.command.Stderr = &p.stderr
	in, noIn := p.command.StdinPipe()
	out, noOut := p.command.StdoutPipe()
	p.in, p.out = in, bufio.NewReader(out)
	if err := cmp.Or(noIn, noOut, p.command.Start()); err != nil {
		panic(err)
	}
	return p
}

// ask sends a line. If the worker dies instead of answering, ask returns once its locks are gone.
func (p *process) ask(line string) (answer, text string) {
	_, _ = fmt.Fprintln(p.in, line) // the answer shows whether it arrived
	reply, _ := p.out.ReadString('\n')
	if _, err := fmt.Sscanf(reply, "%s %q", &answer, &text); err == nil {
		return answer, text
	}
	p.kill()
	if crash := reply + p.stderr.String(); crash != "" {
		return answerFailed, "the worker crashed: " + crash
	}
	return answerDied, ""
}

func (p *process) kill() {
	_ = p.command.Process.Kill() // it may be dead already
	_ = p.command.Wait()
}

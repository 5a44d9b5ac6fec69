package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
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
	if wantsFastCommits() { // a log's first commit flushes its records too
		t.tell(first, false, "write second")
	}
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
		"the notes count what the index lacks": {File: reconcile, Right: "return c.markAt(f, indexed)\n}", Wrong: "return c.log0.log, nil\n}"},
		"a failed commit stays in the log":     {File: reconcile, Right: "erase = func() error { return c.eraseAfter(indexed) }", Wrong: "erase, _ = func() error { return nil }, indexed"},
		"a file without a log is not flushed":  {File: reconcile, Right: "c.side.named || !c.side.closed", Wrong: "!c.side.closed"},
		"recovery trusts the kernel's cache":   {File: reconcile, Right: "_ = c.syncLog(f.file)", Wrong: "_ = f.file"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestNoOrderOfKillsDamagesADatabase") })
	}
}

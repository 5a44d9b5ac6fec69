package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/crypt"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// variant says what the members of a simulation do besides pushing and pulling.
type variant struct {
	live  bool // they open their replicas through the bucket
	trims bool // their GCs delete tombstones
}

// simulate runs the schedule of a seed.
func simulate(t *testing.T, seed int, compressor *bucketformat.Compressor, v variant, keep bool) (w *world) {
	synctest.Test(t, func(t *testing.T) {
		w = newWorld(t, seed, compressor, v)
		t.Cleanup(w.killAll)
		w.keep = keep
		w.run()
	})
	return w
}

// schedules returns how many schedules TestSimulation usually runs.
func schedules(t *testing.T) uint64 {
	if need.Short(t) {
		return 100
	}
	return 1000
}

// TestSimulation runs seeded schedules. One that STARDUST_SEED selects prints its trace when it fails.
func TestSimulation(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	simulateAll(t, need.Seeds(t, schedules(t), 10_000), variant{})
}

func TestRareSchedules(t *testing.T) {
	need.SlowUnderWine(t)
	t.Run("a live file closes after a commit that only the bucket took", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{3372}), variant{live: true})
	})
	t.Run("a pull stops at a revision that was pushed before the file's content", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{11190}), variant{})
	})
	t.Run("a clone of an earlier revision lacks payloads that the log had then", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{1400475133}), variant{trims: true})
	})
	t.Run("a file that is ahead by its commits has not had the log's last forget", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{1048}), variant{})
	})
	t.Run("a gc could begin at a spare that lies after a batch with a snapshot", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{1051}), variant{})
	})
	t.Run("a gc waits out the lease of a stalled writer", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{1363713602}), variant{live: true})
	})
}

// simulateAll runs the schedules of some seeds, and logs what they have reached.
func simulateAll(t *testing.T, seeds iter.Seq[uint64], v variant) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // or GC takes a third of the time
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	totals := make(map[string]int)
	for seed := range seeds {
		totals["schedules"]++
		w := simulate(t, int(seed), compressor, v, os.Getenv(need.SeedVariable) != "")
		if t.Failed() {
			t.Fatalf("seed %d; STARDUST_SEED=%d prints what happened", seed, seed)
		}
		for what, n := range w.totals {
			totals[what] += n
		}
	}
	for _, what := range slices.Sorted(maps.Keys(totals)) {
		t.Logf("%d %s", totals[what], what)
	}
}

// TestASeedRepeats runs schedules twice and compares what happened.
func TestASeedRepeats(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	for seed := 1; seed <= 60; seed++ {
		one := simulate(t, seed, compressor, variant{live: seed%2 == 0}, true)
		two := simulate(t, seed, compressor, variant{live: seed%2 == 0}, true)
		if t.Failed() {
			return
		}
		for i := range min(len(one.trace), len(two.trace)) {
			if one.trace[i] != two.trace[i] {
				t.Fatalf("seed %d, line %d:\n%s\n%s", seed, i, one.trace[i], two.trace[i])
			}
		}
		if one.sum != two.sum {
			t.Fatalf("seed %d: one run was longer", seed)
		}
	}
}

// world is one seeded schedule. Several replicas concurrently write, forget, push, pull, get
// lost and are restored from old copies, over a store that loses requests and responses, repeats
// or delays some, and returns stale listings. Every store call and local commit waits at a
// gate; the seed decides which proceeds and with what outcome. See docs/design/testing.md for
// the properties.
type world struct {
	t        *testing.T
	seed     int
	random   *rand.Rand
	drawing  sync.Mutex // guards draw, which a released Get calls beside the scheduler
	names    *rand.ChaCha8
	raw      objectstore.Store
	inner    objectstore.Store // raw, decrypted
	key      *seal.Key         // nil unless the store is encrypted
	identity bucketformat.Identity

	mu      sync.Mutex // guards what runs between two choices
	waiting []*call
	late    []late
	touched []objectstore.Path // written or deleted, and not yet observed
	totals  map[string]int

	live          bool // some members write through the bucket
	forgets       bool // members forget
	trims         bool // GCs delete tombstones
	asked         []*ask
	members       []*member
	processes     []*process
	oracle        oracle
	compressor    *bucketformat.Compressor
	now           time.Time // the store's
	last          int       // the latest process
	steps, writes int
	rate          float64
	quiet         bool
	listings      [][]objectstore.ObjectMeta
	failed        map[*process]bool
	violation     string // seen by a process

	keep  bool
	trace []string
	sum   uint64
}

// late is a request that was sent and has not arrived.
type late struct {
	p    *process // the sender, or nil for a duplicate
	what string
	run  func() error
}

func (l *late) id() int {
	if l.p == nil {
		return 0
	}
	return l.p.id
}

func newWorld(t *testing.T, seed int, compressor *bucketformat.Compressor, v variant) *world {
	source := uint64(seed)
	if v.trims {
		source += trimmingOffset
	}
	var key [32]byte
	key[0], key[1], key[2] = byte(source), byte(source>>8), byte(source>>16)
	w := &world{
		t: t, seed: seed, random: rand.New(rand.NewPCG(source, 1)), names: rand.NewChaCha8(key),
		now: time.Unix(1_700_000_000, 0), compressor: compressor, failed: make(map[*process]bool), totals: make(map[string]int), live: v.live,
	}
	_, _ = w.names.Read(w.identity[:]) // it never fails
	if w.draw(5) == 0 {
		w.key = (*seal.Key)(&key) // its name is in the trace
		w.count("schedules that were encrypted", 1)
	}
	w.raw = memory.New(&memory.Options{Now: w.clock(0)})
	w.inner, w.oracle = w.decrypted(w.raw), newOracle()
	w.rate, w.forgets = w.random.Float64()*0.3, w.draw(8) > 0
	w.trims = v.trims
	genesis := objectstore.Bytes(bucketformat.Genesis{Identity: w.identity}.Encode())
	if _, err := w.inner.Put(context.Background(), bucket.GenesisPath, genesis, nil); err != nil {
		w.fail("%v", err)
	}
	for range 2 + w.draw(3) {
		m := new(member)
		if m.use(w.empty()); w.draw(3) == 0 {
			m.skew = time.Duration(w.draw(40)-20) * year
		}
		w.members = append(w.members, m)
	}
	return w
}

const year = 365 * 24 * time.Hour

// decrypted returns a store as those see it who have the world's key, if there is one.
func (w *world) decrypted(store objectstore.Store) objectstore.Store {
	if w.key == nil {
		return store
	}
	genesis := bucketformat.Genesis{Identity: w.identity, Key: w.key.Name(w.identity)}
	return &EncryptedStore{store: store, genesis: genesis, key: *w.key, objects: crypt.New(store, w.key.Objects(w.identity))}
}

// empty returns a new file.
func (w *world) empty() *memoryDB {
	return &memoryDB{data: w.oracle.db.data, past: w.oracle.db.past, journalLimit: []int{1, 2, 100, 100}[w.draw(4)]}
}

// count adds to one of the totals that show what the schedules have reached.
func (w *world) count(what string, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.totals[what] += n
}

func (w *world) draw(n int) int {
	w.drawing.Lock()
	defer w.drawing.Unlock()
	return w.random.IntN(n)
}

func (w *world) fail(format string, args ...any) {
	if w.keep {
		w.t.Log(strings.Join(w.trace, "\n"))
	}
	w.t.Fatalf("seed %d: "+format, append([]any{w.seed}, args...)...)
}

// tell appends to the trace, which is the same for every run of a seed.
func (w *world) tell(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if w.keep {
		w.trace = append(w.trace, line)
	}
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%d %s", w.sum, line) // it never fails
	w.sum = h.Sum64()
}

// killAll stops all running processes when a schedule fails.
func (w *world) killAll() {
	for _, p := range w.processes {
		if !p.killed {
			w.kill(p)
		}
	}
	synctest.Wait()
}

// later holds a request for later delivery.
func (w *world) later(p *process, what string, run func() error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.late = append(w.late, late{p, what, run})
}

// touch notes that an object was written or deleted.
func (w *world) touch(path objectstore.Path) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.touched = append(w.touched, path)
}

// listing returns a current listing of the store, or a stale one of all of it.
func (w *world) listing(options *objectstore.ListOptions, stale bool) []objectstore.ObjectMeta {
	if stale && len(w.listings) > 0 {
		return w.listings[w.draw(len(w.listings))]
	}
	var all []objectstore.ObjectMeta
	for meta, err := range w.raw.List(context.Background(), options) {
		if err != nil {
			w.fail("list: %v", err)
		}
		all = append(all, meta)
	}
	return all
}

// run runs a schedule from start to finish.
func (w *world) run() {
	steps := 60 + w.draw(140)
	if w.live {
		steps /= 2 // each step does more
	}
	for range steps {
		w.awaitIdle()
		w.step()
	}
	w.finish()
}

// awaitIdle waits until every goroutine is blocked.
func (w *world) awaitIdle() {
	synctest.Wait()
	w.dropCalls()
	if w.violation != "" {
		w.fail("%s", w.violation)
	}
	w.observe()
	w.observeReplicas()
	w.answered()
	w.reap()
}

// dropCalls drops the calls that no longer wait.
func (w *world) dropCalls() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = slices.DeleteFunc(w.waiting, func(c *call) bool { return c.gone })
}

// sleep advances time. The mutex ensures that goroutines that wake meanwhile see what the
// driver did before.
func (w *world) sleep(d time.Duration) {
	w.dropCalls()
	wait(d)
}

// clock returns a clock offset from the world's by skew.
func (w *world) clock(skew time.Duration) func() time.Time {
	return func() time.Time {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.now.Add(skew)
	}
}

// advance moves the clocks forward.
func (w *world) advance(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(d)
}

// step makes one choice.
func (w *world) step() {
	w.steps++
	w.advance(time.Duration(w.draw(1000)) * time.Millisecond)
	if w.draw(20) == 0 {
		w.advance(time.Duration(w.draw(72)) * time.Hour)
	}
	if w.draw(20) == 0 {
		w.listings = append(w.listings, w.listing(nil, false))
	}
	switch what := w.draw(100); {
	case w.trims && what >= 90:
		w.leaveBehind()
	case what < 40 && w.letGo(nil):
	case what >= 40 && what < 54 && len(w.processes) > 0:
		w.hurry(w.processes[w.draw(len(w.processes))], w.draw(60))
	case what >= 54 && what < 60 && len(w.late) > 0:
		w.arrive()
	case what == 60 && len(w.processes) > 0:
		w.kill(w.processes[w.draw(len(w.processes))])
	case what == 61, what == 62:
		p := w.collect(w.gcOptions())
		if w.hurry(p, w.draw(100)); !p.done && w.draw(4) == 0 {
			w.kill(p)
		}
	case what == 63 && w.draw(2) == 0:
		w.collectAsPlanned()
	case w.live && what >= 64 && what < 70:
		w.pass()
	case w.live:
		w.actLive(w.members[w.draw(len(w.members))])
	default:
		w.act(w.members[w.draw(len(w.members))])
	}
}

// act has a member do something.
func (w *world) act(m *member) {
	// A push can run alongside a writer; a pull is itself a writer.
	switch what := w.draw(24); {
	case what < 7 && (m.worker == nil || m.worker.kind == "push"):
		if m.db.commit.follows(w.oracle.db.commit) || w.draw(3) == 0 { // or little but divergence would happen
			w.writeTo(m)
		}
	case m.worker != nil:
	case what < 12:
		w.push(m)
	case what < 16:
		w.pull(m)
	case what < 20:
		w.backUp(m)
	case what == 20:
		w.tell("saved")
		m.saved = m.db.clone()
	case what == 21 && m.saved != nil:
		w.tell("restored")
		m.use(m.saved.clone())
	case what == 22:
		w.tell("bookmarks lost")
		m.db.bookmarks = nil
	case what == 23 && w.draw(2) == 0:
		w.tell("lost")
		m.use(w.empty())
	}
}

// writeTo changes a member's file.
func (w *world) writeTo(m *member) {
	c := w.newChange(w.now.Add(m.skew))
	if w.draw(8) == 0 {
		c.skips = true
	} else if c.forget == nil {
		c.unnamed = w.draw(7) == 0
	}
	m.db.write(&c)
	m.seen = m.db.tables()
	w.tell("member %d writes %s: %+v", slices.Index(w.members, m), c.label, m.db.at)
}

// backUp has a member pull, write and begin to push, which more often than not extends the log.
func (w *world) backUp(m *member) {
	if w.hurry(w.pull(m), 100); m.worker != nil {
		return
	}
	for range 1 + w.draw(3) {
		w.writeTo(m)
	}
	w.hurry(w.push(m), w.draw(60))
}

// arrive delivers a late request.
func (w *world) arrive() {
	// Several may have been abandoned at the same time.
	slices.SortStableFunc(w.late, func(a, b late) int { return cmp.Or(a.id()-b.id(), strings.Compare(a.what, b.what)) })
	i := w.draw(len(w.late))
	l := w.late[i]
	w.late = slices.Delete(w.late, i, i+1)
	err := l.run()
	w.tell("late %s: %v", l.what, err)
	if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) && !errors.Is(err, objectstore.ErrNotFound) && !errors.Is(err, objectstore.ErrPrecondition) {
		w.fail("late: %v", err)
	}
	n, _ := batchlog.ParsePath(objectstore.Path(strings.TrimPrefix(l.what, "put ")))
	if err == nil && l.p != nil && !w.oracle.trim.Covers(n) && w.failed[l.p] && strings.HasPrefix(l.what, "put "+batchlog.Prefix) {
		w.fail("told: a push failed with %v, and its batch came to the log later", l.p.err)
	}
}

// finish completes pending work without further faults and brings all members into
// agreement.
func (w *world) finish() {
	w.tell("finish")
	w.quiet = true
	w.drain()
	w.closeAll()
	rounds := 2
	if w.live {
		rounds = 1 // sessions do more
	}
	for range rounds {
		for _, m := range w.members {
			w.alone(func() { w.pull(m) })
			w.alone(func() { w.push(m) })
		}
	}
	w.collectAsPlanned()
	w.onlyNeededIsLeft()
	clone := new(member)
	clone.use(w.empty())
	w.members = append(w.members, clone)
	for i, m := range w.members {
		if w.alone(func() { w.pull(m) }); !m.db.equal(w.oracle.head()) {
			w.fail("equal: in the end replica %d is at %+v, the log at %+v", i, m.db.at, w.oracle.db.at)
		}
	}
}

// alone runs a process to completion.
func (w *world) alone(start func()) {
	start()
	w.drain()
}

// drain runs until nothing is in progress or in flight.
func (w *world) drain() {
	for waits, rounds := 0, 0; ; rounds++ {
		w.awaitIdle()
		switch {
		case rounds > 4*mostCalls:
			w.fail("stuck: %d processes do not come to an end", len(w.processes))
		case w.letGo(nil):
		case len(w.late) > 0:
			w.arrive()
		case w.busy() && waits < 1000:
			waits++
			w.sleep(time.Second)
		case w.busy():
			w.fail("stuck: %d processes wait for nothing", len(w.processes))
		default:
			return
		}
	}
}

// A world chooses which waiting call passes, and what becomes of it.

// hurry lets up to n calls of one process pass, while all others wait.
func (w *world) hurry(p *process, n int) {
	for w.awaitIdle(); n > 0 && w.letGo(p); n-- {
		w.awaitIdle()
	}
}

// choose picks a waiting call of a process, or of any if that is nil. It returns nil if there is
// none.
func (w *world) choose(of *process) *call {
	w.mu.Lock()
	defer w.mu.Unlock()
	ready := slices.DeleteFunc(slices.Clone(w.waiting), func(c *call) bool {
		return of != nil && c.p != of || c.p.stalled > w.steps && !w.quiet
	})
	if len(ready) == 0 {
		return nil
	}
	slices.SortStableFunc(ready, func(a, b *call) int {
		return cmp.Or(a.p.id-b.p.id, strings.Compare(a.what, b.what), strings.Compare(a.task, b.task))
	})
	return ready[w.draw(len(ready))]
}

// letGo releases a waiting call, as choose picks it, and reports whether there was one.
func (w *world) letGo(of *process) bool {
	c := w.choose(of)
	if c == nil || w.stalls(c) {
		return false
	}
	w.mu.Lock()
	c.gone = true
	w.mu.Unlock()
	if c.p.stalled > 0 {
		c.p.stalled = -1
		w.advance(year)
		w.count("calls that were a year late", 1)
	}
	f := w.fate(c)
	w.tell("%d: %s: %d", c.p.id, c.what, f)
	c.grant <- f
	if w.live {
		synctest.Wait()
		w.sleep(time.Duration(w.draw(20)) * time.Millisecond)
	}
	return true
}

// stalls decides whether a process stops at a call for a good part of the schedule. That matters
// most at a write.
func (w *world) stalls(c *call) bool {
	odds := 150
	if strings.HasPrefix(c.what, "put ") {
		odds = 15
	}
	if w.quiet || c.p.rate == 0 || c.p.stalled != 0 || w.draw(odds) > 0 {
		return false
	}
	c.p.stalled = w.steps + 20 + w.draw(100)
	w.tell("%d: stalls at %s", c.p.id, c.what)
	return true
}

// fate decides the outcome of a call.
func (w *world) fate(c *call) fate {
	rate := c.p.rate
	op, path, _ := strings.Cut(c.what, " ")
	if rate > 0 && (op == "put" || op == "delete") && path != string(bucket.GenesisPath) {
		rate = w.rate // these are few, and matter most
	}
	if c.p.kind == "live" && c.p.of.session == nil {
		rate /= 10 // any fault ends an Open
	}
	if w.quiet || w.random.Float64() >= rate {
		return goesWell
	}
	switch op {
	case "put":
		return []fate{isLost, loseAnswer, isLate, isLate, isRepeated, arrivesTwice}[w.draw(6)]
	case "delete":
		return []fate{isLost, loseAnswer, isLate, isRepeated}[w.draw(4)]
	case "list":
		return []fate{isLost, isCut, isStale, isStale}[w.draw(4)]
	case storeop.Get, storeop.Head:
		return []fate{isLost, isCut}[w.draw(2)]
	case "bookmark":
		return isFull
	case "commit", "apply":
		if c.p.kind == "live" {
			return isFull
		}
	}
	return goesWell // a local commit
}

// fate is the outcome of a call waiting at its gate.
type fate int

const (
	goesWell   fate = iota
	isLost          // the request never arrives
	loseAnswer      // it takes effect, and the answer is lost
	isLate          // a time-out is reported, and it arrives later, or never
	isRepeated      // the answer is lost, and the driver repeats the request by itself
	arrivesTwice
	isCut   // the body ends early
	isStale // the listing is out of date
	isFull  // the disk is full at commit
)

// call is a call at its gate.
type call struct {
	p     *process
	what  string
	grant chan fate
	task  string // tells equal calls of one process apart
	gone  bool   // it has passed, or its caller has given up
}

type taskKey struct{}

// gate blocks a process's call until the world releases it.
func (w *world) gate(ctx context.Context, p *process, what string) (fate, error) {
	c := &call{p: p, what: what, grant: make(chan fate)}
	c.task, _ = ctx.Value(taskKey{}).(string)
	w.mu.Lock()
	if p.killed {
		w.mu.Unlock()
		return 0, errKilled
	}
	w.waiting = append(w.waiting, c)
	w.mu.Unlock()
	select {
	case f := <-c.grant:
		return f, nil
	case <-p.dead:
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c.gone = true
	if p.killed {
		return 0, errKilled
	}
	return 0, ctx.Err()
}

// gated is the store of a world as one process sees it.
type gated struct {
	objectstore.Store
	w *world
	p *process
}

func (s *gated) fail(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.String(), Path: string(path), Err: err}
}

// doubt records that a call on the log failed.
func (s *gated) doubt(path objectstore.Path, failed bool) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.p.doubtful = s.p.doubtful || failed && (strings.HasPrefix(string(path), batchlog.Prefix) || path == batchlog.TrimPath)
}

// Put implements objectstore.Store.
func (s *gated) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	data, err := body.ReadAll()
	if err != nil {
		return nil, err
	}
	put := func() (*objectstore.PutResult, error) {
		result, err := s.Store.Put(context.Background(), path, objectstore.Bytes(data), options)
		if err == nil {
			s.w.touch(path)
		}
		return result, err
	}
	f, err := s.w.gate(ctx, s.p, "put "+string(path))
	s.doubt(path, f != goesWell || err != nil)
	if err != nil && s.w.live {
		// The request was already sent when its sender gave up or was killed.
		s.w.later(s.p, "put "+string(path), func() error { _, err := put(); return err })
	}
	if err != nil {
		return nil, s.fail(storeop.Put, path, err)
	}
	lost := objectstore.Transient(errCut, 0)
	switch f {
	case isLost:
		return nil, s.fail(storeop.Put, path, lost)
	case isLate:
		s.w.later(s.p, "put "+string(path), func() error { _, err := put(); return err })
		return nil, s.fail(storeop.Put, path, context.DeadlineExceeded)
	case arrivesTwice:
		s.w.later(nil, "put "+string(path), func() error { _, err := put(); return err })
	case isRepeated:
		_, _ = put() // the response is lost
	}
	result, err := put()
	if err == nil && f == loseAnswer {
		return nil, s.fail(storeop.Put, path, lost)
	}
	return result, err
}

// Get implements objectstore.Store.
func (s *gated) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	op := storeop.Get
	if options != nil && options.Head {
		op = storeop.Head
	}
	f, err := s.w.gate(ctx, s.p, op+" "+string(path))
	s.doubt(path, f != goesWell || err != nil)
	if err == nil && f == isLost {
		err = objectstore.Transient(errCut, 0)
	}
	if err != nil {
		return nil, s.fail(op, path, err)
	}
	result, err := s.Store.Get(context.Background(), path, options)
	if err == nil && f == isCut && result.Body != nil {
		inner := result.Body
		result.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(inner, int64(s.w.draw(300))), cutReader{}), inner}
	}
	return result, err
}

// cutReader fails like a broken connection.
type cutReader struct{}

func (cutReader) Read([]byte) (int, error) {
	return 0, objectstore.Transient(fmt.Errorf("%w: %w", errCut, io.ErrUnexpectedEOF), 0)
}

// Delete implements objectstore.Store.
func (s *gated) Delete(ctx context.Context, path objectstore.Path) error {
	f, err := s.w.gate(ctx, s.p, "delete "+string(path))
	if err != nil {
		return s.fail(storeop.Delete, path, err)
	}
	remove := func() error {
		s.w.touch(path)
		return s.Store.Delete(context.Background(), path)
	}
	switch f {
	case isLost:
		return s.fail(storeop.Delete, path, objectstore.Transient(errCut, 0))
	case isLate:
		s.w.later(nil, "delete "+string(path), remove)
		return s.fail(storeop.Delete, path, context.DeadlineExceeded)
	case isRepeated:
		_ = remove() // the response is lost
	}
	err = remove()
	if f == loseAnswer {
		return s.fail(storeop.Delete, path, objectstore.Transient(errCut, 0))
	}
	return err
}

// List implements objectstore.Store.
func (s *gated) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		f, err := s.w.gate(ctx, s.p, "list "+options.Prefix+" "+options.Offset)
		if err == nil && f == isLost {
			err = objectstore.Transient(errCut, 0)
		}
		if err != nil {
			yield(objectstore.ObjectMeta{}, s.fail(storeop.List, objectstore.Path(options.Prefix), err))
			return
		}
		for i, meta := range s.w.listing(options, f == isStale) {
			if f == isCut && i > 1 {
				yield(objectstore.ObjectMeta{}, s.fail(storeop.List, objectstore.Path(options.Prefix), objectstore.Transient(errCut, 0)))
				return
			}
			if strings.HasPrefix(string(meta.Path), options.Prefix) && string(meta.Path) > options.Offset && !yield(meta, nil) {
				return
			}
		}
	}
}

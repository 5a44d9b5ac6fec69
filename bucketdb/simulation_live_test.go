package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// inOrder checks a write that came to the log against its caller's expectation and the reported
// outcome. previous is the commit before it.
func (w *world) inOrder(label string, revision int64, previous *pastCommit) {
	if w.oracle.labels[label] != 0 {
		w.fail("once: the write %q is in the log twice", label)
	}
	w.oracle.labels[label] = revision
	a := w.oracle.asks[label]
	if a == nil {
		return // it was not written to a live database
	}
	if last := previous.latest(a.key); a.expect >= 0 && a.expect != last {
		w.fail("expected: the write %q follows revision %d, and expected %d", label, last, a.expect)
	}
	if a.never {
		w.fail("told: the write %q is in the log, and its caller was told: %v", label, a.err)
	}
}

// actLive picks an action for a member whose database may be open through the bucket.
func (w *world) actLive(m *member) {
	s := m.session
	switch what := w.draw(20); {
	case m.worker == nil && what < 15:
		w.open(m)
	case m.worker == nil:
		w.act(m)
	case s == nil || s.closing:
	case what < 15:
		for range 1 + w.draw(3) {
			w.write(s)
		}
	case what < 18:
		w.ask(&ask{s: s})
	default:
		w.tell("%d: closes", s.p.id)
		w.close(s)
	}
}

func (w *world) close(s *session) {
	s.closing = true
	close(s.closed)
}

// write submits a write to a session. Some are conditional on being the next write of their
// key.
func (w *world) write(s *session) {
	a := &ask{s: s, change: w.newChange(w.now), expect: -1}
	if a.forget == nil {
		a.key = 1 + int64(w.draw(3))
		a.expect = []int64{-1, w.oracle.db.commit.latest(a.key), s.commit.latest(a.key)}[w.draw(3)]
	}
	w.oracle.asks[a.label] = a
	w.ask(a)
}

func (w *world) ask(a *ask) {
	a.done, a.length, a.calm = make(chan struct{}), len(w.oracle.batches), w.quiet
	w.tell("%d: asked for %q, key %d, expects %d", a.s.p.id, a.label, a.key, a.expect)
	w.asked = append(w.asked, a)
	a.s.asks <- a
	synctest.Wait()
}

// pass advances time so that waiters proceed.
func (w *world) pass() {
	d := time.Duration(w.draw(400)) * time.Millisecond
	if w.draw(12) == 0 {
		d *= 300
	}
	w.tell("%v pass", d)
	w.sleep(d)
}

// busy reports whether anything is waiting.
func (w *world) busy() bool {
	open := 0
	for _, m := range w.members {
		if m.session != nil && !m.session.closing {
			open++
		}
	}
	return len(w.processes) > open || len(w.asked) > 0
}

// answered verifies the sessions' answers.
func (w *world) answered() {
	left := w.asked[:0]
	for _, a := range w.asked {
		select {
		case <-a.done:
			w.tell("%d: answered %q: %d, %v", a.s.p.id, a.label, a.revision, a.s.p.outcome(a.err))
			w.judgeAnswer(a)
		default:
			if !a.s.p.done {
				left = append(left, a)
			}
		}
	}
	w.asked = left
}

func (w *world) judgeAnswer(a *ask) {
	killed := a.s.p.killed
	var e *stardust.Error
	errors.As(a.err, &e)
	revision := w.oracle.labels[a.label]
	switch {
	case a.err == nil && a.label == "":
		if then := w.oracle.states[a.length]; !killed && !a.s.includes(then) {
			w.fail("sync: a replica is at %+v, and batch %d at %+v", a.s.at, a.length, then.at)
		}
		w.count("answers: followed", 1)
	case a.idle && !isFalseAlarm(a.err):
	case a.err == nil:
		if revision == 0 || revision != a.revision {
			w.fail("acknowledged: the write %q at %d is in the log at %d", a.label, a.revision, revision)
		}
		if !killed && a.s.at.Transaction < revision {
			w.fail("own: a replica is at %d after a write at %d", a.s.at.Transaction, revision)
		}
		w.count("answers: written", 1)
	case killed:
	case errors.Is(a.err, errStale):
		if w.oracle.states[a.length].commit.latest(a.key) == a.expect && w.oracle.db.commit.latest(a.key) == a.expect {
			w.fail("told: the write %q was refused, and revision %d is the last of key %d", a.label, a.expect, a.key)
		}
		a.never = true
		w.count("answers: refused", 1)
	case e != nil && e.Code == CodeUnknownOutcome && strings.Contains(a.err.Error(), "deleted the tombstone"):
		w.count("answers: unknown after a trim", 1)
	case (a.calm || isFalseAlarm(a.err)) && !w.oracle.mayLackProof(a.s.tables(), a.err):
		w.fail("%q failed for no reason: %v", a.label, a.err)
	case a.label == "":
	case e != nil && e.Code == CodeNotWritten, e == nil && errors.Is(a.err, errFull):
		a.never = true
		w.count("answers: not written", 1)
	case e != nil && e.Code == CodeNotHere:
		if revision == 0 && !a.idle { // a forget that finds nothing leaves no trace
			w.fail("told: the write %q is not in the log: %v", a.label, a.err)
		}
		w.count("answers: not here", 1)
	case e != nil && e.Code == CodeUnknownOutcome && a.s.p.doubtful:
		w.count("answers: unknown", 1)
	default:
		w.fail("%q: %v", a.label, a.err)
	}
	if a.never && revision != 0 {
		w.fail("told: the write %q is in the log, and its caller was told: %v", a.label, a.err)
	}
}

// closeAll has every live database follow the log, and closes it.
func (w *world) closeAll() {
	for _, m := range w.members {
		if s := m.session; s != nil {
			a := &ask{s: s}
			w.alone(func() { w.ask(a) })
			leftBehind := w.oracle.mayLackProof(m.db.tables(), a.err) && w.oracle.endsBatch(m.db.tables())
			if !m.db.equal(w.oracle.head()) && !leftBehind {
				w.fail("equal: in the end a live replica is at %+v, the log at %+v", m.db.at, w.oracle.db.at)
			}
			w.alone(func() { w.close(s) })
		}
	}
}

// TestSimulationOfLiveDatabases runs schedules in which members open their replicas through
// the bucket. Since each does more, it runs a third as many as TestSimulation, or just as
// many with STARDUST_LONG=1.
func TestSimulationOfLiveDatabases(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	simulateAll(t, need.Seeds(t, schedules(t)/3, 10_000), variant{live: true})
}

// TestSimulationOfProgress has machines at different distances read and write through faults, and one die with
// the lease. Then the faults stop, but one machine writes without a pause. Every job must end in time beside it.
func TestSimulationOfProgress(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 4, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var h registerHistory
			synctest.Test(t, func(t *testing.T) { simulateProgress(newCluster(t, seed), &h) })
			if !porcupine.CheckOperations(register(), h.operations) {
				t.Errorf("seed %d: no order explains these reads and writes: %v", seed, h.operations)
			}
			slices.Sort(h.numbers)
			if len(slices.Compact(slices.Clone(h.numbers))) < len(h.numbers) {
				t.Errorf("seed %d: a number was given twice: %v", seed, h.numbers)
			}
		})
	}
}

func simulateProgress(c *cluster, h *registerHistory) {
	anyTrip := func() time.Duration { return s3Trip * time.Duration([]int{1, 1, 2, 5}[c.draw(4)]) }
	options := LiveOptions{}
	busy, doomed := c.start(s3Trip, options), c.start(anyTrip(), options)
	machines := []server{busy, c.start(anyTrip(), options), c.start(anyTrip(), options)}

	c.faulty.Store(true)
	stop := c.repeat(5, func() error { return h.act(machines[c.draw(len(machines))]) })
	wait(10 * time.Second)
	c.faulty.Store(false)
	stop()
	defer doomed.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true}).Close()
	doomed.network.down.Store(true)
	c.within(lease.Term+time.Second, "a write after the death of an owner", func() error { return busy.upload(100) })

	size := []int{100, 40_000, 0}[c.draw(3)]
	defer c.repeat(1+c.draw(4), func() error {
		if size == 0 {
			return errOf(busy.nextNumber(0))
		}
		return busy.upload(size)
	})()
	wait(time.Second)
	trip := anyTrip()
	c.t.Logf("%v from the bucket, beside writes of %d bytes", trip, size)
	c.within(100*trip, "a start", func() error {
		machines = append(machines, c.start(trip, options))
		return nil
	})
	m, bound := machines[3], 2*time.Second+40*trip
	c.within(bound, "a write", func() error { return m.upload(50_000) })
	c.within(bound, "a write that changes nothing", func() error { return m.Tree().Delete("none", &stardust.DeleteOptions{IfExists: true}) })
	c.within(bound+10*time.Second, "an exclusive transaction of ten seconds", func() error { return errOf(m.nextNumber(10 * time.Second)) })
	c.within(2*bound+3*time.Second, "a slow transaction that retries", func() error {
		return errOf(nodes.RetryBatch(m.Tree(), func(b *stardust.Batch) error { return errOf(countUp(b, 1500*time.Millisecond)) }))
	})
	for range 6 {
		m := machines[c.draw(len(machines))]
		c.within(2*time.Second+40*m.network.trip, "a call", func() error { return h.act(m) })
	}
	c.within(2*bound, "an erase", func() error { return errOf(m.Erase(c.t.Context(), "upload1", nil)) })
	perBatch := trip / 2 * time.Duration(m.live.follower.lastBatchNumber()) // it reads and overwrites each, eight at a time
	c.within(3*bound+perBatch, "a gc", func() error { return errOf(GC(c.t.Context(), c.network(trip), &GCOptions{Grace: -1})) })
	c.within(3*bound, "a write after the gc", func() error { return m.upload(50_000) })
}

// registerHistory has what clients have seen of one file, and the numbers that they got.
type registerHistory struct {
	mu         sync.Mutex
	operations []porcupine.Operation
	numbers    []int
}

// register is a file whose operations have what they write as their input, or nil.
func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			if input != nil {
				return true, input
			}
			return output == state, state
		},
	}
}

// act makes one call. It returns an error that no fault explains.
func (h *registerHistory) act(m server) (err error) {
	c := m.network.cluster
	mayFail, number := c.faulty.Load(), 0
	op := porcupine.Operation{Call: time.Now().UnixNano()}
	switch c.draw(6) {
	case 0:
		number, err = m.nextNumber(0)
	case 1, 2:
		value := fmt.Sprint(c.draw(math.MaxInt32))
		op.Input, err = value, errOf(m.Tree().WriteFile("register", []byte(value), nil))
	default:
		data, failed := m.Tree().ReadFile("register")
		op.Output = string(data)
		if !errors.Is(failed, stardust.StatusNotFound) {
			err = failed
		}
	}
	op.Return = time.Now().UnixNano()
	if op.Input != nil && status.HasCode(err, CodeUnknownOutcome) && mayFail {
		op.Return, err = math.MaxInt64, nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err != nil && !mayFail:
		return err
	case err != nil:
	case number > 0:
		h.numbers = append(h.numbers, number)
	default:
		h.operations = append(h.operations, op)
	}
	return nil
}

// trimmingOffset is added to the seed of a schedule that trims, so that it begins unlike the others.
const trimmingOffset = 1_000_000

// TestSimulationOfTrimming is TestSimulation and TestSimulationOfLiveDatabases with GCs that delete tombstones. Its schedules
// are long, so it runs a twentieth as many, or 400 with STARDUST_LONG=1.
func TestSimulationOfTrimming(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	t.Run("pushes", func(t *testing.T) { simulateAll(t, need.Seeds(t, schedules(t)/20, 400), variant{trims: true}) })
	t.Run("live", func(t *testing.T) {
		simulateAll(t, need.Seeds(t, schedules(t)/20, 400), variant{trims: true, live: true})
	})
}

// mayTrim reports whether a GC that starts now deletes tombstones. With an even seed the log first gets a
// base without that, so that some processes have found the trim missing.
func (w *world) mayTrim() bool {
	return w.trims && (w.seed%2 == 1 || w.oracle.trusted().Number > 0)
}

// leaveBehind lets a new member and some GCs move the log on, while all other processes stand still.
func (w *world) leaveBehind() {
	alone := func(p *process) {
		p.rate = 0
		w.hurry(p, mostCalls)
	}
	keep := time.Duration(0)
	if w.mayTrim() {
		keep = -1
	}
	m := new(member)
	m.use(w.empty())
	for range 1 + w.draw(3) {
		alone(w.pull(m))
		w.writeTo(m)
		w.writeTo(m)
		alone(w.push(m))
		o := w.gcOptions()
		o.Grace, o.KeepTombstones, o.bundleSizes = -1, keep, []int64{3}
		alone(w.collect(o))
	}
}

// trimGrows checks a new trim.
func (w *world) trimGrows(data []byte) {
	o := &w.oracle
	trim, err := bucketformat.DecodeTrim(data, w.identity)
	if err != nil || o.trim.After != 0 && trim.After != o.trim.After || trim.UpTo < o.trim.UpTo {
		w.fail("trim: %+v follows %+v: %v", trim, o.trim, err)
	}
	if trim.Covers(trim.UpTo) && trim.UpTo >= o.trusted().Number {
		w.fail("trim: %+v reaches the base", trim)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	o.trim = trim
}

// inTrim counts a change of a number that is trimmed.
func (w *world) inTrim(data []byte) {
	switch {
	case len(data) == 0:
		w.count("tombstones deleted", 1)
	case !bucketformat.IsTombstone(data):
		w.count("strays", 1)
	}
}

// mayLackProof reports whether an error is a refusal for which deleted tombstones may be the reason. The
// error must be inexact or concern a payload without a name, and the replica must have no commit that the log got after the trim.
func (o *oracle) mayLackProof(db *memoryTables, err error) bool {
	diverged, ok := errors.AsType[*DivergedError](err)
	admits := ok && (diverged.isCommonRevisionInexact || strings.Contains(diverged.What, "has no name"))
	if !admits || !o.trim.Covers(o.trim.UpTo) {
		return false
	}
	trimmed := o.states[o.trim.UpTo].commit
	return !slices.ContainsFunc(o.states[o.trim.UpTo:], func(s *memoryTables) bool {
		return s.commit != trimmed && db.commit.follows(s.commit)
	})
}

// delayed returns a store whose requests each take effect after a delay.
func delayed(store objectstore.Store, delay func() time.Duration) objectstore.Store {
	return storetest.Faulty(store, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
		return storetest.Fault{Delay: delay()}
	}})
}

func TestABusyWriterTakesOneRoundTripForACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trip = 20 * time.Millisecond
		db := openLive(t, delayed(newStore(), func() time.Duration { return trip }), &LiveOptions{Every: time.Hour})
		trips := func() int {
			began := time.Now()
			put(t, db.DB, "f", fmt.Append(nil, began))
			return int(time.Since(began) / trip)
		}
		for range 5 {
			trips()
		}
		busy := trips()
		must(t, clock.Sleep(t.Context(), time.Second))
		if afterPause := trips(); busy != 1 || afterPause != 2 {
			t.Errorf("%d round trips while busy, and %d after a pause", busy, afterPause)
		}
	})
}

// liveWriter writes until a write fails.
type liveWriter struct {
	path    string
	answers map[string]error
	late    int // writes that were acknowledged after the bucket went back
}

// TestSimulationOfARollback lets a bucket go back at any moment under a busy writer, beside which another may
// write. The owner then does what the manual says.
func TestSimulationOfARollback(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 40, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulateRollback(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func simulateRollback(t *testing.T, random *rand.Rand) {
	ctx, store, dir := t.Context(), newStore(), need.FastDir(t)
	first := newDB(t)
	put(t, first, "first", nil)
	mustPush(t, first, store)
	var mu sync.Mutex
	draw := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}
	some := func(milliseconds int) time.Duration { return time.Duration(1 + draw(milliseconds*1e6)) }
	far := delayed(store, func() time.Duration { return some(30) })
	copyAt, backAt := some(200), 200*time.Millisecond+some(200)
	var wentBack atomic.Bool
	var all []*liveWriter
	var work sync.WaitGroup
	// The second writer is absent, as busy as the first, or wakes when the bucket goes back.
	for i, pause := range [][]time.Duration{{0}, {0, 0}, {0, backAt}}[draw(3)] {
		w := &liveWriter{path: filepath.Join(dir, fmt.Sprint("writer", i)), answers: make(map[string]error)}
		all = append(all, w)
		db := openLiveAt(t, far, w.path, &LiveOptions{Every: time.Hour})
		work.Go(func() {
			defer db.Close()
			_ = clock.Sleep(ctx, pause) // the test outlasts it
			for n, err := 0, error(nil); err == nil && n < 40; n++ {
				name := fmt.Sprint(i, "-", n)
				size := []int{100, 2 * defaultMaxEmbeddedPack}[draw(8)/7]
				err = errOf(db.Tree().Put(name, strings.NewReader(name+string(noise.Bytes(uint64(n), size))), nil))
				w.answers[name] = err
				if err == nil && wentBack.Load() {
					w.late++
				}
			}
		})
	}
	must(t, clock.Sleep(ctx, copyAt))
	restore, had := backUp(t, store), len(pathsUnder(t, store, batchlog.Prefix))
	must(t, clock.Sleep(ctx, backAt-copyAt))
	lostSome := len(pathsUnder(t, store, batchlog.Prefix)) > had
	restore()
	wentBack.Store(true)
	work.Wait()
	if lostSome && len(all) == 1 && all[0].late > 1 {
		t.Errorf("%d writes were acknowledged after the bucket went back", all[0].late)
	}
	recoverFrom(t, store, all)
	clone := mustClone(t, store)
	for _, w := range all {
		for name, answer := range w.answers {
			there := errOf(readFile(clone, name)) == nil
			if answer == nil && !there || status.HasCode(answer, CodeNotWritten) && there {
				t.Errorf("%s is there: %v; its writer was told: %v", name, there, answer)
			}
		}
	}
}

// recoverFrom repairs the bucket with the first file that can, and then has each file replay and push.
func recoverFrom(t *testing.T, store objectstore.Store, writers []*liveWriter) {
	with := func(w *liveWriter, fn func(context.Context, *stardust.DB) error) error {
		db := openDB(t, w.path)
		defer db.Close()
		return fn(t.Context(), db)
	}
	for _, w := range writers {
		err := with(w, func(ctx context.Context, db *stardust.DB) error { return errOf(Repair(ctx, db, store, nil)) })
		if !errors.Is(err, ErrBehind) {
			must(t, err)
		}
	}
	mustBeSound(t, store)
	for _, w := range writers {
		must(t, errOf(Replay(t.Context(), w.path, store, nil)))
		must(t, with(w, func(ctx context.Context, db *stardust.DB) error { return errOf(Push(ctx, db, store, nil)) }))
	}
}

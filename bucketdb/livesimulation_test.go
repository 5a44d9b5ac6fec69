package bucketdb

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"sort"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/internal/replica"
)

// answers counts the outcomes reported to callers of live databases.
type answers struct{ written, refused, notWritten, notHere, unknown, followed int }

// ordered is a write of a key in the log.
type ordered struct{ key, revision, number int64 }

// latest returns the revision of the last write of a key in the log up to a batch, or
// zero.
func (o *oracle) latest(key, number int64) (revision int64) {
	for _, at := range o.order {
		if at.key == key && at.number <= number {
			revision = at.revision
		}
	}
	return revision
}

// inOrder checks a logged write against its caller's expectation and the reported outcome.
func (w *world) inOrder(label string, revision, number int64) {
	a := w.oracle.asks[label]
	if a == nil {
		return // it was not written to a live database
	}
	if last := w.oracle.latest(a.key, number); a.expect >= 0 && a.expect != last {
		w.fail("expected: the write %q follows revision %d, and expected %d", label, last, a.expect)
	}
	if a.never {
		w.fail("told: the write %q is in the log, and its caller was told: %v", label, a.err)
	}
	w.oracle.order = append(w.oracle.order, ordered{a.key, revision, number})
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
	w.writes++
	a := &ask{s: s, label: fmt.Sprintf("w%d", w.writes), key: 1 + int64(w.draw(3)), expect: -1, time: w.now}
	switch w.draw(3) {
	case 0:
		a.expect = w.oracle.latest(a.key, int64(len(w.oracle.bytes)))
	case 1:
		a.expect = s.latest(a.key)
	}
	for range 1 + w.draw(2) {
		data := fmt.Appendf(nil, "content %d", w.draw(12)) // others may have it
		if w.draw(2) == 0 {
			data = fmt.Appendf(nil, "%s %x", a.label, w.random.Uint64())
		}
		a.chunks = append(a.chunks, data)
	}
	w.know(a.chunks)
	w.oracle.asks[a.label] = a
	w.ask(a)
}

func (w *world) ask(a *ask) {
	a.done, a.length, a.calm = make(chan struct{}), len(w.oracle.bytes), w.quiet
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

// answered verifies the sessions' answers and what their members see.
func (w *world) answered() {
	left := w.asked[:0]
	for _, a := range w.asked {
		select {
		case <-a.done:
			w.tell("%d: answered %q: %d, %v", a.s.p.id, a.label, a.revision, a.err)
			w.judgeAnswer(a)
		default:
			if !a.s.p.done {
				left = append(left, a)
			}
		}
	}
	w.asked = left
	for _, m := range w.members {
		if s := m.session; s != nil && s.seen != m.db.at {
			if !reaches(m.db.at, s.seen) {
				w.fail("monotonic: a replica went from %+v to %+v", s.seen, m.db.at)
			}
			s.seen = m.db.at
			w.follows(m.db)
		}
	}
}

// follows checks that a replica equals the log at some batch boundary.
func (w *world) follows(db *memoryDB) {
	ends := w.oracle.ends
	i := sort.Search(len(ends), func(i int) bool { return reaches(ends[i], db.at) })
	if db.at != (replica.Position{}) && (i == len(ends) || ends[i] != db.at) || !w.agree(db, db.at) {
		w.fail("equal: a live replica is at %+v, where no batch ends, or has something else", db.at)
	}
}

func (w *world) judgeAnswer(a *ask) {
	killed := a.s.p.killed
	var e *stardust.Error
	errors.As(a.err, &e)
	revision := w.oracle.labels[a.label]
	switch {
	case a.err == nil && a.label == "":
		if a.length > 0 && !killed && !reaches(a.s.at, w.oracle.ends[a.length-1]) {
			w.fail("sync: a replica is at %+v, and batch %d at %+v", a.s.at, a.length, w.oracle.ends[a.length-1])
		}
		w.answers.followed++
	case a.err == nil:
		if revision == 0 || revision != a.revision {
			w.fail("acknowledged: the write %q at %d is in the log at %d", a.label, a.revision, revision)
		}
		if !killed && a.s.at.Transaction < revision {
			w.fail("own: a replica is at %d after a write at %d", a.s.at.Transaction, revision)
		}
		w.answers.written++
	case killed:
	case errors.Is(a.err, errStale):
		if w.oracle.latest(a.key, int64(a.length)) == a.expect && w.oracle.latest(a.key, int64(len(w.oracle.bytes))) == a.expect {
			w.fail("told: the write %q was refused, and revision %d is the last of key %d", a.label, a.expect, a.key)
		}
		a.never = true
		w.answers.refused++
	case a.calm:
		w.fail("%q failed for no reason: %v", a.label, a.err)
	case a.label == "":
	case e != nil && e.Code == CodeNotWritten, e == nil && errors.Is(a.err, errFull):
		a.never = true
		w.answers.notWritten++
	case e != nil && e.Code == CodeNotHere:
		if revision == 0 {
			w.fail("told: the write %q is not in the log: %v", a.label, a.err)
		}
		w.answers.notHere++
	case e != nil && e.Code == CodeUnknownOutcome && a.s.p.doubtful:
		w.answers.unknown++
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
			w.alone(func() { w.ask(&ask{s: s}) })
			if !m.db.has(w.oracle.db) || !w.oracle.db.has(m.db) {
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
	need.NoRace(t)
	need.Long(t)
	count, first := schedules()
	switch {
	case os.Getenv("STARDUST_LONG") != "":
		count = 10000
	case count > 1 && os.Getenv("STARDUST_SCHEDULES") == "":
		count /= 3
	}
	compressor, err := batch.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // or GC takes a third of the time
	var total answers
	batches, packs := 0, 0
	for seed := first; seed < first+count; seed++ {
		w := simulate(t, seed, compressor, true, count == 1)
		if t.Failed() {
			t.Fatalf("seed %d; STARDUST_SEED=%d prints what happened", seed, seed)
		}
		total.add(&w.answers)
		batches, packs = batches+len(w.oracle.bytes), packs+w.collected
	}
	t.Logf("%d schedules, %d batches, %d packs collected; of the callers' answers: %+v", count, batches, packs, total)
}

func (a *answers) add(b *answers) {
	a.written += b.written
	a.refused += b.refused
	a.notWritten += b.notWritten
	a.notHere += b.notHere
	a.unknown += b.unknown
	a.followed += b.followed
}

// know stores chunk data where every replica can find it.
func (w *world) know(chunks [][]byte) {
	for _, data := range chunks {
		w.oracle.db.data[digest.Of(data)] = data
	}
}

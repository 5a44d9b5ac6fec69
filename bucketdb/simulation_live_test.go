package bucketdb

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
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
	simulateAll(t, need.Seeds(t, schedules()/3, 10_000), variant{live: true})
}
